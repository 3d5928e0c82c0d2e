//! `assize sbom`: print a bill of materials.

use std::process::ExitCode;

use node::internal::{bills, bom};
use report::{
    Context,
    exit::{CliError, Code},
    output,
};

use crate::args::ProjectArgs;

/// Print what a package contains and what has built it, as CycloneDX or SPDX
///
/// Each component has its name, version, package URL, licence and applied fixes. The same inputs
/// give the same document. Builds only what the package's evaluation reads.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize sbom jq", "assize sbom jq --format spdx"))]
pub(crate) struct Sbom {
    /// Package, installed command, release or release file [default: the project's only package]
    #[arg(value_name = "ATTR")]
    attribute: Option<String>,

    /// Format of the document, which is always JSON
    #[arg(long, value_enum, default_value_t = Format::Cyclonedx)]
    format: Format,

    #[command(flatten)]
    project: ProjectArgs,

    /// Run without network access
    #[arg(long)]
    offline: bool,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
enum Format {
    Cyclonedx,
    Spdx,
}

impl Sbom {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let project = self.project.get();
        let unclear = |text| {
            CliError::new(Code::Usage, text).hint("name one; `assize eval --list` lists them")
        };
        // Evaluating the whole built-in set would take long.
        if self.attribute.is_none()
            && project.file.is_none()
            && !std::path::Path::new(node::eval::BUILD_FILE).exists()
        {
            return Err(unclear("no package is named".into()));
        }
        let found = bills::find(&context.call(), &project, self.attribute.as_deref())?;
        let [subject] = &found[..] else {
            return Err(unclear(format!("there are {} packages", found.len())));
        };
        let document = match self.format {
            Format::Cyclonedx => bom::internal::cyclonedx::document(&subject.bill),
            Format::Spdx => {
                let time = std::env::var("SOURCE_DATE_EPOCH")
                    .ok()
                    .and_then(|seconds| seconds.parse::<u32>().ok());
                bom::internal::spdx::document(
                    &subject.bill,
                    &output::time(time.unwrap_or(0).into()),
                )
            }
        };
        match context.json {
            true => output::json("sbom", &document)?,
            false => {
                format!("{document:#}").lines().try_for_each(|line| output::say(&escaped(line)))?
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Leaves only ASCII in a line of JSON, so that a terminal and a file can get the same text.
fn escaped(line: &str) -> String {
    let escape = |unit: u16| {
        if unit < 0x7f { char::from(unit as u8).to_string() } else { format!("\\u{unit:04x}") }
    };
    line.encode_utf16().map(escape).collect()
}
