//! Runs the recipe of a compiler, which writes its progress to stderr.

use std::{io, process::Command};

use node::machine::notice::Recipe;
use report::exit::{CliError, Code};

pub(crate) fn run(recipe: &Recipe) -> Result<(), CliError> {
    std::fs::create_dir_all(&recipe.work)?;
    let directory = recipe.work.with_file_name("");
    let _turn = platform::locks::hold(&directory)?;
    node::fetch::cargo::keep_default_toolchain(&directory).map_err(io::Error::other)?;
    let status = Command::new("bash")
        .args([&recipe.script, &recipe.work])
        // rustup would run the toolchain that a file in a foreign checkout names.
        .current_dir(&directory)
        .env("ASSIZE", &recipe.paths.executable)
        .env("ASSIZE_HOME", &recipe.paths.home)
        .stdout(io::stderr())
        .status();
    let why = match status {
        Ok(status) if status.success() => return Ok(std::fs::remove_dir_all(&recipe.work)?),
        Ok(status) => status.to_string(),
        Err(error) => format!("cannot start bash: {error}"),
    };
    Err(CliError::new(Code::Failed, format!("the recipe for `{}` has failed ({why})", recipe.name))
        .hint(format!(
            "the recipe {}; a group or a published version of Assize can also provide the compiler",
            recipe.needs
        )))
}
