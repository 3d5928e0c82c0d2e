//! `assize bootstrap`: makes a compiler from its sources.

use std::process::ExitCode;

use node::machine::build::compiler_recipes;
use report::{
    exit::{CliError, Code},
    output,
};

use crate::context::Context;

/// Make a compiler from its sources, if it cannot be downloaded
///
/// Each recipe fails unless its files have their pinned hashes. If it is interrupted, run the
/// command again to continue.
///
/// `rust` and `go` run outside the sandbox, on x86-64 Linux. The recipe for Rust needs rustup, and
/// adds components to it.
///
/// `llvm` builds the clang for native targets, and `prepared` the tools for modules, such as
/// wasm-bindgen. Both build inside the sandbox.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize bootstrap rust --dry-run"))]
pub(crate) struct Bootstrap {
    /// Recipe, or the hash of a missing file, which may be from an earlier version of Assize
    #[arg(value_name = "rust|go|llvm|prepared|nar:…")]
    compiler: String,

    /// Only print the path of the recipe
    #[arg(long)]
    dry_run: bool,
}

impl Bootstrap {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let recipe =
            compiler_recipes::find(&context.machine, &self.compiler)?.ok_or_else(|| {
                CliError::new(Code::NotFound, format!("no recipe makes `{}`", self.compiler))
                    .hint("name `rust`, `go`, `llvm` or `prepared`; a newer compiler needs a newer version of Assize")
            })?;
        context.tell(&format!("the recipe {}", recipe.needs));
        if !self.dry_run {
            crate::recipe::run(&recipe)?;
        }
        let script = recipe.script.to_string_lossy();
        if context.json {
            output::json(
                "bootstrap",
                &serde_json::json!({ "name": recipe.name, "recipe": script }),
            )?;
        } else if self.dry_run {
            output::say(&script)?;
        } else {
            context.tell("the files have their pinned hashes, and are in the store");
        }
        Ok(ExitCode::SUCCESS)
    }
}
