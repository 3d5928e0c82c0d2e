//! `assize verify FILE`: checks a file against its source.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use difference::Difference;
use node::{
    eval::BUILD_FILE,
    fetch::stamp::Stamp,
    machine::{
        Call,
        release::verifying::{
            self, Built, Check, Checked, Counterpart, Entry, Form, Source, Subject,
        },
    },
};
use protocol::plain::escape_line;
use report::{
    bases,
    exit::{CliError, Code},
    output::{self, Style},
    releases,
};
use serde_json::json;
use store::Assembly;

use super::answers::{cannot_check, differs};
use crate::context::Context;

#[derive(clap::Args, Debug, Default, PartialEq)]
pub(super) struct FileArgs {
    /// Source of the file: a directory, or a Git address as URL#COMMIT [default: the project in the
    /// current directory, or else above the file]
    #[arg(value_name = "SOURCE")]
    source: Option<String>,

    /// Directory of the project inside SOURCE
    #[arg(long, value_name = "DIR", requires = "source")]
    subdirectory: Option<PathBuf>,

    /// Build file inside SOURCE [default: `build.jsonnet`]
    #[arg(
        short = 'f',
        long = "file",
        value_name = "PATH",
        requires = "source",
        conflicts_with = "subdirectory"
    )]
    build_file: Option<PathBuf>,

    /// Attribute that has the file [default: all]
    #[arg(long, value_name = "ATTR")]
    attribute: Option<String>,

    /// Build the source even if trusted builders agree on its outputs
    #[arg(long)]
    no_substitute: bool,

    /// Let the source name Git repositories that are local or need your login
    #[arg(long)]
    private_git: bool,
}

impl FileArgs {
    pub(super) fn run(
        &self,
        context: &Context,
        call: &Call,
        path: &Path,
    ) -> Result<ExitCode, CliError> {
        let mut subject =
            Subject::read(path).map_err(|error| CliError::unreadable(path, &error))?;
        subject.unpack(call, path).map_err(|error| cannot_check(path, error, context.json))?;
        let check = Check {
            path,
            subject: &subject,
            source: self.source(path)?,
            inside: self
                .build_file
                .as_deref()
                .or(self.subdirectory.as_deref())
                .unwrap_or(Path::new("")),
            attribute: self.attribute.as_deref(),
            reads_private_git: self.private_git,
        };
        let checked = verifying::check(call, &check)
            .map_err(|error| cannot_check(path, error, context.json))?;
        let counterpart = &checked.built.counterpart;
        let difference = if counterpart.is_equal() { None } else { compare(counterpart)? };
        print(context, &check, &checked, difference.as_ref())?;
        if counterpart.is_equal() && checked.built.is_refused {
            let message = "the votes for this build do not satisfy `--policy`";
            return Err(CliError::new(super::refusal(&checked.built.judged), message).hint(
                "wait for more votes, or leave out `--policy` to rely on the build on this machine",
            ));
        }
        if counterpart.is_equal() {
            return Ok(ExitCode::SUCCESS);
        }
        Err(differs(path, counterpart))
    }

    fn source(&self, file: &Path) -> Result<Source, CliError> {
        let Some(text) = &self.source else {
            let file = std::path::absolute(file)?;
            // The current directory comes first, because a download can bring a build file along.
            let mut places = [Path::new(".")].into_iter().chain(file.ancestors());
            let here = Path::new(".");
            let has_manifest =
                ["Cargo.toml", "package.json"].iter().any(|name| here.join(name).exists());
            let found = places.find(|directory| directory.join(BUILD_FILE).exists());
            let found = found.or(has_manifest.then_some(here)).ok_or_else(|| {
                CliError::new(
                    Code::Failed,
                    "the file is no release file, and its source is unknown",
                )
                .hint("add the source: a directory, or a Git address as URL#COMMIT")
            })?;
            return Ok(Source::Directory(found.into()));
        };
        match text.trim_prefix("git+").rsplit_once('#') {
            _ if Path::new(text).exists() => Ok(Source::Directory(text.into())),
            Some((url, revision)) if !revision.is_empty() => {
                let local = std::path::absolute(url).ok().filter(|path| path.exists());
                let local = local.and_then(|path| url::Url::from_file_path(path).ok());
                Ok(Source::Git {
                    url: local.map_or(url.into(), Into::into),
                    revision: revision.into(),
                })
            }
            _ if text.contains(':') => {
                Err(CliError::new(Code::Usage, "the Git address has no commit")
                    .hint("append `#` and a commit or a tag"))
            }
            _ => Ok(Source::Directory(text.into())),
        }
    }
}

/// Returns `None` if only the hash of the subject is known.
fn compare(
    Counterpart { expected, found, .. }: &Counterpart,
) -> Result<Option<Difference>, CliError> {
    let sides = match [expected, found] {
        [Form::File(left), Form::File(right)] => files_or_sections([left, right]),
        [Form::Files(left), Form::Files(right)] => [tree(left)?, tree(right)?],
        _ => return Ok(None),
    };
    let [left, right] = sides.map(|side| {
        let mut archive = Vec::new();
        side.write(&[], &mut archive).map(|_| archive)
    });
    let difference = difference::compare(&left?, &right?);
    difference.map(Some).map_err(|error| CliError::from_error(Code::Failed, &error))
}

/// Splits two components into their sections, so that the modules inside are compared as such.
fn files_or_sections(files: [&[u8]; 2]) -> [Assembly<'_>; 2] {
    match files.map(difference::component::sections) {
        [Some(left), Some(right)] if left != right => [left, right].map(|sections| {
            Assembly::Directory(
                sections
                    .into_iter()
                    .map(|(name, content)| (name.into(), Assembly::file(content)))
                    .collect(),
            )
        }),
        _ => files.map(Assembly::file),
    }
}

fn tree(files: &verifying::Files) -> std::io::Result<Assembly<'_>> {
    let mut tree = Assembly::default();
    for (path, entry) in files {
        tree.add(
            path,
            match entry {
                Entry::File(content) => Assembly::file(content),
                Entry::Symlink(target) => Assembly::Symlink(target),
            },
        )?;
    }
    Ok(tree)
}

fn print(
    context: &Context,
    check: &Check<'_>,
    checked: &Checked,
    difference: Option<&Difference>,
) -> std::io::Result<()> {
    let Checked { source, derived, built: Built { counterpart, judged, basis, is_refused } } =
        checked;
    let Counterpart { output, path, expected, omitted, .. } = counterpart;
    let file = check.path.to_string_lossy();
    let sum = check.subject.forms[0].sha256();
    let stamp = stamp_of(expected);
    releases::objections(judged).for_each(|line| context.tell(&line));
    if context.json {
        let data = json!({
            "file": file, "sha256": sum, "source": source, "output": output,
            "path": path, "expectedSha256": expected.sha256(), "equal": counterpart.is_equal(),
            "difference": difference, "reproducedBy": Vec::from_iter(judged.reproducers.keys()),
            "inputs": basis.inputs, "uncompiled": basis.uncompiled, "fromSource": basis.is_from_source,
            "prebuiltFiles": basis.prebuilt,
            "accepted": !is_refused, "omitted": omitted, "derivedBuildFile": derived, "stamp": stamp,
        });
        return output::json("verification", &data);
    }
    let mut lines = Vec::from_iter(sum.map(|sum| format!("sha256  {sum}  {}", escape_line(&file))));
    lines.push(format!("source  {}", escape_line(source)));
    lines.push(format!("output  {}  {}", output.nar, escape_line(path)).trim_end().into());
    if let Some(stamp) = &stamp {
        lines.extend(stamp_lines(stamp, stamp_of(&counterpart.found), &check.source));
    }
    if !omitted.is_empty() {
        lines.push(format!("npm leaves out {}", escape_line(&omitted.join(", "))));
    }
    lines.extend(bases::lines(basis));
    lines.push(match judged.reproducers.is_empty() {
        true => "each step was built here, or is accepted by your policy".into(),
        false => bases::reproduced_by(judged, basis),
    });
    lines.extend(verdict(&checked.built, &escape_line(&file)));
    lines.iter().try_for_each(|line| output::say(line))?;
    difference.map(ToString::to_string).unwrap_or_default().lines().try_for_each(output::say)
}

fn stamp_of(form: &Form) -> Option<Stamp> {
    let Form::File(content) = form else { return None };
    Stamp::from_executable(content)
}

/// Shows the part of the file that comes from its publisher instead of the source.
fn stamp_lines(expected: &Stamp, found: Option<Stamp>, source: &Source) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(claimed) = found.and_then(|found| found.commit) {
        let remark = match source {
            Source::Directory(_) => "; to check that, name the source as URL#COMMIT",
            Source::Git { .. } if expected.commit.as_ref() == Some(&claimed) => "",
            Source::Git { .. } => ", which is not that of the source",
        };
        lines.push(format!("stamp   names the commit {claimed}{remark}"));
    }

    for (what, address) in [("compilers", &expected.release), ("crates", &expected.crates)] {
        lines.extend(address.iter().map(|address| format!("stamp   gets {what} from {address}")));
    }
    lines
}

fn verdict(Built { counterpart, basis, .. }: &Built, file: &str) -> Vec<String> {
    let subject = match &counterpart.found {
        Form::File(_) => "this file".into(),
        Form::Files(files) if files.len() == 1 => "this file, and no other".into(),
        Form::Files(files) => format!("these {} files", files.len()),
        Form::Digest(_) => "this hash".into(),
    };
    if counterpart.is_equal() {
        return vec![match basis.is_from_source {
            true => Style::Good.paint(&format!("✔ the source gives {subject}")),
            false => {
                Style::Busy.paint(&format!("✔ the build gives {subject}; review the lines above"))
            }
        }];
    }
    let sum = counterpart.expected.sha256().map(|sum| format!(", with the SHA-256 {sum}"));
    vec![
        Style::Error.paint(&format!("✘ that output differs from {subject}")),
        format!("--- as built{}", sum.unwrap_or_default()),
        format!("+++ {file}"),
    ]
}
