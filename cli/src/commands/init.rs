//! `assize init`: creates a project.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    machine::project::setup::{self, Enclosing, Product, Setup},
    sets::Origin,
    shell::quote,
    template,
};
use platform::paths::{Real as _, with_slashes};
use protocol::{name::Name, plain::escape_line};
use report::{
    exit::{CliError, Code},
    output, setups,
};
use serde_json::json;

use crate::context::Context;

/// Create a project for Cargo, esbuild, make, CMake or Meson, or with a small C program
///
/// The project locks the built-in packages in `assize.lock`, so its compiler changes only when you
/// run `assize update`. Without the files of such a build system, or of Autoconf, the program
/// consists of all C files in `src`, or else in the directory.
///
/// A crate with a `cdylib` becomes the module, component or npm package that its host loads. To find
/// that host, the command downloads the crate's dependencies. If there is no `Cargo.lock`, Cargo
/// writes one. Each choice is printed with its reason.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize init greet"))]
pub(crate) struct Init {
    /// Project directory, created if necessary; the program is named after it
    #[arg(value_name = "DIR", default_value = ".")]
    directory: PathBuf,

    /// Set up only the Cargo package in this directory inside DIR
    #[arg(long, value_name = "DIR")]
    subdirectory: Option<String>,
}

impl Init {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let absolute = std::path::absolute(&self.directory)?;
        let name = setup::project_name(&absolute);
        let call = context.call();
        let packages = call.pin_newest(&name, &Origin::Builtin)?;
        if let Some(enclosing) = setup::enclosing(&absolute) {
            return Err(elsewhere(
                &enclosing,
                &absolute.join(self.subdirectory.unwrap_or_default()),
            ));
        }

        let inside = self
            .subdirectory
            .as_deref()
            .map(|path| path.trim_start_matches("./").trim_end_matches('/'));
        let derived = match setup::existing(&absolute) {
            None => {
                setup::derive(&call, &absolute, inside, &name).map_err(|error| match error {
                    node::machine::Error::Eval(error) => CliError::refusal(error),
                    other => other.into(),
                })?
            }
            Some(_) => None,
        };
        match &derived {
            Some(derived) => setup::write(&self.directory, derived, packages)?,
            None => template::create(&self.directory, &name, packages).map_err(|error| {
                CliError::from_error(Code::Failed, &error)
                    .hint("choose a new directory with `assize init DIR`")
            })?,
        }
        let remarks = derived.as_ref().map_or(&[][..], |derived| &derived.remarks);
        if context.json {
            let directory = absolute.to_string_lossy();
            let data = json!({ "directory": directory, "name": name, "remarks": remarks });
            output::json("init", &data)?;
        } else {
            remarks.iter().for_each(|remark| context.tell(&setups::line(remark)));
            let command = self.first_command(&name, derived.as_ref());
            context.tell(&format!("created a project; try it with `{command}`"));
        }
        Ok(ExitCode::SUCCESS)
    }

    fn first_command(&self, name: &Name, derived: Option<&Setup>) -> String {
        let directory = output::plain(&quote(&self.directory.to_string_lossy()));
        let attribute = derived.and_then(|derived| derived.attribute.as_ref());
        let attribute = attribute.map(|name| format!(" {}", output::plain(&quote(name))));
        let build = format!("assize build -f {directory}{}", attribute.unwrap_or_default());
        match derived.map_or(Product::Program, |derived| derived.product) {
            Product::Program => format!("assize run -f {directory} {name}"),
            Product::Modules => format!("{build} -o pkg"),
            Product::CargoPrograms | Product::Bundle => build,
        }
    }
}

/// Sends the user to the directory that has all files of the package that they have `chosen`.
fn elsewhere(enclosing: &Enclosing, chosen: &Path) -> CliError {
    let (message, top) = match enclosing {
        Enclosing::Workspace(top) => ("the package is part of a larger workspace".into(), top),
        Enclosing::Files { top, path } => (
            format!("the dependency or symlink `{}` leads out of the package", escape_line(path)),
            top,
        ),
    };

    let chosen = chosen.real().unwrap_or(chosen.into());
    let inside = with_slashes(chosen.trim_prefix(top));
    let [top, inside] =
        [top.as_path(), &inside].map(|path| output::plain(&quote(&path.to_string_lossy())));
    CliError::new(Code::Failed, message)
        .hint(format!("run `assize init {top} --subdirectory {inside}`, and build there"))
}
