//! `assize sbom`: print a bill of materials.

use std::process::ExitCode;

use node::machine::purpose::SetChoice;
use node::{
    bom::{cyclonedx, document::Document, spdx},
    machine::inspect::{bills, shipped_files},
};
use report::{
    exit::{CliError, Code},
    output,
};

use crate::{args::ProjectArgs, context::Context};

/// Print what a package contains and what has built it, as CycloneDX or SPDX
///
/// Each component has its name, version, supplier, package URL, licence and applied fixes. The
/// programs in the output have their SHA-256, if the output is built or accepted. Builds only what
/// the package's evaluation reads. With SOURCE_DATE_EPOCH, all machines give the same document.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize sbom jq", "assize sbom jq --format spdx"))]
pub(crate) struct Sbom {
    /// Package, installed command, signed release or release file [default: the project's only package]
    #[arg(value_name = "ATTR")]
    attribute: Option<String>,

    /// Format of the document, which is always JSON
    #[arg(long, value_enum, default_value_t = Format::Cyclonedx)]
    format: Format,

    /// Organisation that supplies the package and issues the document [default: its group, publisher
    /// or authors]
    #[arg(long, value_name = "NAME", value_parser = parse_supplier)]
    supplier: Option<String>,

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
        let call = context.call().with_set_choice(SetChoice::Describing);
        let found = bills::find(&call, &project, self.attribute.as_deref())?;
        let [subject] = &found[..] else {
            return Err(unclear(format!("there are {} packages", found.len())));
        };
        let files = shipped_files::find(&call, subject)?;
        if files.is_none() {
            context.tell(&output::plain(&format!(
                "note: the bill has no hash of `{}`, because its output is not here; build or install it first",
                subject.name
            )));
        }
        let content = Document {
            bill: &subject.bill,
            supplier: self.supplier.clone().or(subject.supplier.clone()),
            author: self.supplier,
            files: files.unwrap_or_default(),
        };
        let fixed =
            std::env::var("SOURCE_DATE_EPOCH").ok().and_then(|text| text.parse::<u32>().ok());
        let time = fixed.map_or_else(|| bills::first_made(&call, &content.urn()), u64::from);
        let document = match self.format {
            Format::Cyclonedx => cyclonedx::document(&content, &output::time(time)),
            Format::Spdx => spdx::document(&content, &output::time(time)),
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

fn parse_supplier(text: &str) -> Result<String, &'static str> {
    let is_name = text.contains(char::is_alphanumeric);
    is_name.then(|| text.trim().into()).ok_or("a name needs a letter or a digit")
}

/// Leaves only ASCII in a line of JSON, so that a terminal and a file can get the same text.
fn escaped(line: &str) -> String {
    let escape = |unit: u16| {
        if unit < 0x7f { char::from(unit as u8).to_string() } else { format!("\\u{unit:04x}") }
    };
    line.encode_utf16().map(escape).collect()
}
