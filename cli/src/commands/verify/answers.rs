//! The two answers of `assize verify FILE` other than "equal".

use std::path::Path;

use node::{
    build::BuildError,
    fetch::FetchError,
    machine::{
        Error, ProjectError,
        release::verifying::{Counterpart, Entry, Form},
    },
    realise::{Failed, RealiseError},
};
use report::exit::{CliError, Code, execution_error};

/// The year that the clock of every build shows.
const YEAR_OF_BUILDS: &[u8] = b"2001";

const WHICH_PROJECTS: &str =
    "docs/packaging/bundles.md and modules.md say which projects Assize can rebuild";

/// Describes a failure before the comparison, which says nothing about the file.
pub(super) fn cannot_check(path: &Path, error: Error, json: bool) -> CliError {
    if matches!(error, Error::Interrupted) {
        return error.into();
    }

    let mut error = obstacle(error);
    // A dependency has had another hash, and a script must not conclude that the file differs.
    if error.code == Code::HashMismatch {
        error.code = Code::Failed;
        error = error.hint("a dependency is not what the source has locked; try again later, or tell the source's author");
    }
    if error.summary().1.is_none() {
        error = error.hint(WHICH_PROJECTS);
    }
    error.in_one_sentence(&format!("cannot check `{}`", path.display()), json)
}

/// Replaces the texts that are meant for the author of a project.
fn obstacle(error: Error) -> CliError {
    let hint = match error {
        Error::Eval(error) => return refusal(CliError::refusal(error)),
        Error::Failed(failed) => return failed_build(&failed),
        Error::Project(ProjectError::Unreadable { .. } | ProjectError::OutsideRoot { .. }) => {
            "the source needs a `build.jsonnet`, or a project that `assize init` knows; if that is not at its top, add `--subdirectory DIR`"
        }
        Error::Fetch(ref cause)
            if matches!(
                **cause,
                FetchError::NotUrl { .. } | FetchError::Status { status: 401..=404, .. }
            ) =>
        {
            "a foreign source may name only public repositories; if you trust this one, add `--private-git`"
        }
        _ => return error.into(),
    };
    CliError::from(error).hint(hint)
}

fn refusal(error: CliError) -> CliError {
    match error.summary().1.filter(|advice| advice.contains("set `")).map(String::from) {
        Some(advice) => error.hint(format!(
            "{advice}; that field belongs in `build.jsonnet`, which `assize init` writes"
        )),
        None => error,
    }
}

fn failed_build(failed: &Failed) -> CliError {
    let error = execution_error(failed);
    let RealiseError::Build(BuildError::Failed { tail, .. }) = &failed.error else { return error };

    let mut lines = tail.lines().filter(|line| !line.trim().is_empty());
    let reason = lines
        .clone()
        .rev()
        .find_map(|line| line.strip_prefix("js.bundle: "))
        .or(lines.find(|line| line.contains("error")));
    let reason = reason.map(|line| {
        std::io::Error::other(format!("{:.200}", report::output::without_colours(line)))
    });
    error
        .caused_by(reason.as_ref().map(|reason| reason as _))
        .hint(format!("run `assize log {}` to see why", failed.action))
}

/// Describes a comparison that has found other bytes.
pub(super) fn differs(path: &Path, counterpart: &Counterpart) -> CliError {
    let message = match counterpart.found {
        Form::Digest(_) => "the source gives no file with this SHA-256".into(),
        _ => format!("`{}` differs from what its source gives", path.display()),
    };

    let changed = changed_files(counterpart);
    let hint = if changed.iter().any(|file| file.built.starts_with(b"\0asm")) {
        "check the commit; a module must have been built with Assize, because native compilers give other bytes"
    } else if !changed.is_empty() && changed.iter().all(Changed::may_have_date) {
        "the clock of a build always shows the year 2001, so a script that writes the date gives other bytes; that explains no other difference"
    } else {
        "check the commit, and that the author has rebuilt the file for it"
    };
    CliError::new(Code::HashMismatch, message).hint(hint)
}

struct Changed<'c> {
    built: &'c [u8],
    given: &'c [u8],
}

impl Changed<'_> {
    fn may_have_date(&self) -> bool {
        let [built, given] = [self.built, self.given].map(|text| {
            text.windows(YEAR_OF_BUILDS.len()).filter(|part| *part == YEAR_OF_BUILDS).count()
        });
        built > given && !self.given.is_empty()
    }
}

fn changed_files(Counterpart { expected, found, .. }: &Counterpart) -> Vec<Changed<'_>> {
    match (expected, found) {
        (Form::File(built), Form::File(given)) => vec![Changed { built, given }],
        (Form::File(built), _) => vec![Changed { built, given: &[] }],
        (Form::Files(built), Form::Files(given)) => {
            let changed =
                built.iter().filter_map(|(path, entry)| match (entry, given.get(path)?) {
                    (Entry::File(built), Entry::File(given)) if built != given => {
                        Some(Changed { built, given })
                    }
                    _ => None,
                });
            changed.collect()
        }
        _ => Vec::new(),
    }
}
