//! `assize eval`: evaluates Jsonnet and prints the result.

use std::process::ExitCode;

use node::eval::Mode;
use node::sync::Depth;
use report::{exit::CliError, output};

use crate::{args::ProjectArgs, context::Context};

/// Evaluate the project and print the result as JSON
///
/// Evaluates only the requested attribute. Nothing is built or fetched, so derivations appear as
/// small objects with their ids.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize eval --list", "assize eval lua"))]
pub(crate) struct Eval {
    /// Attribute to evaluate [default: the whole project]
    #[arg(value_name = "ATTR")]
    attribute: Option<String>,

    #[command(flatten)]
    project: ProjectArgs,

    /// List the attributes, without evaluating their derivations
    #[arg(short, long)]
    list: bool,
}

impl Eval {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        context.call().refresh_for(&self.project.get(), Depth::Reports)?;

        let mode = if self.list { Mode::List } else { Mode::Json };
        let (_, evaluation) =
            context.call().evaluate(&self.project.get(), self.attribute.as_deref(), mode)?;
        if !self.list {
            let json = evaluation.json.unwrap_or_default();
            if context.json {
                let value: serde_json::Value =
                    serde_json::from_str(&json).map_err(std::io::Error::other)?;
                output::json("eval", &value)?;
            } else {
                output::say(&json)?;
            }
        } else if context.json {
            output::json("list", &evaluation.attributes)?;
        } else {
            let width = evaluation
                .attributes
                .iter()
                .map(|attribute| attribute.path.chars().count())
                .max()
                .unwrap_or(0);
            for attribute in &evaluation.attributes {
                let text = attribute.description.as_deref().unwrap_or(&attribute.kind);
                output::say(&output::plain(&format!("{:width$}  {text}", attribute.path)))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
