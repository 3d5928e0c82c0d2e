//! Says what a reproduced output rests on.

use node::{
    machine::release::verifying::{Basis, InputKind, OpaqueInput, Uncompiled},
    release::Judged,
};
use protocol::plain::escape_line;

use crate::{output, prebuilt, releases};

/// Maximum number of listed files that are neither code nor an archive. JSON has all.
const DATA_SHOWN_MAX: usize = 20;

/// Returns a line for each input that is not source text, and for each file that is only a copy.
pub fn lines(basis: &Basis) -> Vec<String> {
    let code = basis.inputs.iter().filter(|input| input.kind != InputKind::Data).count();
    let shown = basis.inputs.iter().take(code + DATA_SHOWN_MAX);
    let mut lines = Vec::from_iter(shown.map(input));
    if let hidden @ 1.. = basis.inputs.len() - lines.len() {
        lines.push(format!(
            "input   {} of data, which `--json` lists",
            output::count(hidden, "more file")
        ));
    }
    lines.extend(prebuilt::summary(&basis.prebuilt));
    lines.extend(basis.uncompiled.iter().map(uncompiled));
    lines
}

fn input(input: &OpaqueInput) -> String {
    let kind = match input.kind {
        InputKind::Download => "download",
        InputKind::Module => "module",
        InputKind::Object => "object",
        InputKind::Archive => "archive",
        InputKind::Data => "data",
    };
    format!("input   {kind:8}  {}", escape_line(&input.name))
}

fn uncompiled(Uncompiled { path, download, program }: &Uncompiled) -> String {
    let subject = if path.is_empty() { "the output".into() } else { format!("`{path}`") };
    if download.is_none()
        && let Some(program) = program
    {
        return escape_line(&format!(
            "{subject} is made or copied by a program from the source itself: {program}"
        ));
    }

    let origin =
        download.as_ref().map(|location| format!("; it comes from the download {location}"));
    escape_line(&format!("no compiler has made {subject}{}", origin.unwrap_or_default()))
}

/// Names the builders that got the output, and says from what.
pub fn reproduced_by(judged: &Judged, basis: &Basis) -> String {
    if basis.is_from_source {
        return releases::reproduced_by(judged);
    }
    let builders = releases::reproducers(judged);
    match basis.inputs.len() {
        0 => format!("its steps were repeated by {builders}"),
        count => format!(
            "its steps were repeated by {builders}, with {} besides source text",
            output::count(count, "input")
        ),
    }
}
