//! `assize init`: creates a project.

use std::{path::PathBuf, process::ExitCode};

use node::{internal::cargo_init, sets::Origin, shell::quote, template};
use protocol::name::Name;
use report::{
    Context,
    exit::{CliError, Code},
    output,
};

/// Create a project for Cargo, make, Autoconf, CMake or Meson, or with a small C program
///
/// The project pins the built-in packages in `assize.lock`, so its compiler changes only when you
/// run `assize update`. Without the files of such a build system, the program consists of all C
/// files in `src`, or else in the directory.
///
/// A crate with a `cdylib` becomes a WebAssembly module, and with wasm-bindgen an npm package. If
/// it has no `Cargo.lock`, Cargo writes one.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize init greet"))]
pub(crate) struct Init {
    /// Project directory, created if necessary; the program is named after it
    #[arg(value_name = "DIR", default_value = ".")]
    directory: PathBuf,
}

impl Init {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let absolute = std::path::absolute(&self.directory)?;
        let name = absolute.file_name().unwrap_or_default().to_string_lossy();
        // An attribute name that contains a dot would have to be quoted.
        let name = name
            .replace(|character: char| !character.is_ascii_alphanumeric() && character != '_', "-");
        let name =
            Name::new(name.trim_matches('-')).or(Name::new("main")).expect("`main` is a name");
        let call = context.call();
        let packages = call.pin_newest(&name, &Origin::Builtin)?;
        if let Some(outer) = cargo_init::outer_workspace(&absolute) {
            let outer = quote(&outer.to_string_lossy());
            return Err(CliError::new(Code::Failed, "the package is part of a larger workspace")
                .hint(format!("run `assize init {outer}`, and build there")));
        }
        let has_modules = cargo_init::create_for_modules(&call, &absolute, packages.clone())?;
        if !has_modules {
            template::create(&self.directory, &name, packages).map_err(|error| {
                CliError::from_error(Code::Failed, &error)
                    .hint("choose a new directory with `assize init DIR`")
            })?;
        }
        if context.json {
            let directory = absolute.to_string_lossy();
            output::json("init", &serde_json::json!({ "directory": directory, "name": name }))?;
        } else {
            let directory = output::plain(&quote(&self.directory.to_string_lossy()));
            let command = match template::is_cargo(&self.directory) {
                true if has_modules => format!("assize build -f {directory} -o pkg"),
                true => format!("assize build -f {directory}"),
                false => format!("assize run -f {directory} {name}"),
            };
            context.tell(&format!("created a project; try it with `{command}`"));
        }
        Ok(ExitCode::SUCCESS)
    }
}
