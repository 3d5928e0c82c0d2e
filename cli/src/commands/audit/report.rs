//! `assize audit report`: writes all disagreements to one HTML file, without scripts or external
//! resources. Untrusted text is escaped.

use std::path::PathBuf;

use data_encoding::BASE64;
use maud::html;
use node::judgement::displayed_name;
use protocol::{evidence::Evidence, statement::Body};
use report::{
    disputes::equivocation,
    exit::CliError,
    output::{self, Line},
    statements::describe_entry,
};
use store::Store;
use trust::date::Day;
use web::dashboard::page::{self, Plain};

use super::filter::{Filter, Findings};
use crate::context::Context;

/// Write all disagreements to an HTML file, or to a JSON file with --json
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize audit report -o disagreements.html", "assize audit report --package lua -o lua.html"))]
pub(crate) struct Report {
    #[command(flatten)]
    filter: Filter,
    /// File to write, or `-` for stdout
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,
}

impl Report {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let store = context.machine.store()?;
        let found = self.filter.find_matching(context, &store)?;
        let actions = found.disputes.iter().map(|finding| finding.action);
        let keys = found.equivocations.iter().map(|equivocator| equivocator.key);
        let items = node::evidence::collect(&store, actions, keys)?;
        let evidence = node::evidence::encode(&items);
        let report = if context.json {
            let mut report = output::envelope("disagreements", &found);
            report["data"]["evidence"] = BASE64.encode(&evidence).into();
            report.to_string()
        } else {
            html(&found, &describe_equivocations(&store, &found, &items)?, &evidence)
        };
        context.write_file(&self.output, |to| Ok(to.write_all(report.as_bytes())?))
    }
}

/// The command that checks the evidence in a report.
const CHECK_COMMAND: &str =
    "sed -n 's/^evidence //p' report.html | base64 -d | assize attest verify -";

/// Number of evidence bytes per line. It is a multiple of three, so that no line is padded.
const LINE_BYTES: usize = 57;

/// Describes each equivocation with its two statements.
fn describe_equivocations(
    store: &Store,
    found: &Findings,
    items: &[Evidence],
) -> Result<Vec<Line>, CliError> {
    let mut lines = Vec::new();
    for item in items {
        let Evidence::Equivocation(proof) = item else { continue };
        let Some(equivocator) =
            found.equivocations.iter().find(|equivocator| equivocator.key == proof.attester())
        else {
            continue;
        };
        lines.push(equivocation(equivocator));
        for signed in proof.statements() {
            let mut line = Line::new(describe_entry(signed)).indented(1);
            if let Body::Built(built) = &signed.statement().body {
                line = line.and(format!("  package {}", displayed_name(store, &built.action)?));
            }
            lines.push(line);
        }
    }
    Ok(lines)
}

/// Renders the report.
fn html(found: &Findings, equivocations: &[Line], evidence: &[u8]) -> String {
    let n = found.equivocations.len() + found.disputes.len();
    let body = html! {
        p {
            "Written on " (Day::from_time(node::attest::now()).to_string()) ". "
            @match n {
                0 => "No disagreements are known.",
                1 => "One disagreement is known.",
                n => { (n) " disagreements are known, the most serious first." }
            }
        }
        @if !equivocations.is_empty() {
            h2 { "Keys that signed contradicting statements" }
            (page::lines(equivocations))
        }
        @for finding in &found.disputes {
            h2 { (Plain(finding.title())) }
            (page::lines(&finding.lines()))
        }
        @if n > 0 {
            h2 { "Signed statements" }
            p { "The text above is not signed, and its names were chosen by the author. To check the signatures and to read the statements, save this page as " code { "report.html" } " and run:" }
            p { code { (CHECK_COMMAND) } }
            details {
                summary { "The statements with their signatures" }
                pre { @for line in evidence.chunks(LINE_BYTES) { "\nevidence " (BASE64.encode(line)) } "\n" }
            }
        }
    };
    page::standalone("Disagreements", &body).into_string()
}
