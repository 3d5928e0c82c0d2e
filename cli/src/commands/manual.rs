//! `assize man`: manual pages.

use std::{path::PathBuf, process::ExitCode};

use clap::CommandFactory as _;

use super::Cli;
use crate::{context::Context, exit::CliError, output};

/// Print the manual page, or write the pages of all commands to a directory
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize man ~/.local/share/man/man1"))]
pub(crate) struct Man {
    /// Directory for the manual pages
    #[arg(value_name = "DIR")]
    directory: Option<PathBuf>,
}

impl Man {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self.directory {
            Some(directory) => {
                std::fs::create_dir_all(&directory)?;
                clap_mangen::generate_to(Cli::command(), &directory)?;
                if context.json {
                    output::json(
                        "man",
                        &serde_json::json!({ "directory": directory.display().to_string() }),
                    )?;
                }
            }
            None => {
                let mut text = Vec::new();
                clap_mangen::Man::new(Cli::command()).render(&mut text)?;
                output::raw(&text)?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
