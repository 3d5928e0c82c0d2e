//! The exit codes and hints for [`ExportError`].

use node::{machine::inspect::exports::ExportError, shell::quote};
use protocol::plain::escape_line;

use super::{CliError, Code};

impl From<&ExportError> for CliError {
    fn from(error: &ExportError) -> Self {
        let with = |code, hint: String| Self::new(code, error).hint(escape_line(&hint));
        let why = |target| format!("run `assize why {}` to see the votes", quote(target));
        match error {
            ExportError::NoPackage(_) => with(
                Code::NotFound,
                "name the package, or its project with `-f PATH`; for a program from a release file, \
                 hand over that file, which has the votes"
                    .into(),
            ),
            ExportError::NotAccepted { target, is_disputed: true, .. }
            | ExportError::Overruled(target)
            | ExportError::NoVote { target, differs: true, .. } => {
                with(Code::Disputed, why(target))
            }
            ExportError::NotAccepted { target, .. } => with(Code::Pending, why(target)),
            ExportError::NoVote { target, .. } => with(Code::NotFound, why(target)),
            ExportError::NotSigned { builders, .. } if builders.is_empty() => with(
                Code::NotFound,
                "run `assize build --share` to share the package and sign the build".into(),
            ),
            ExportError::NotSigned { builders, .. } => with(
                Code::NotFound,
                format!(
                    "add the name of a builder ({}) to get their envelope, or use `--provenance` \
                     instead of `--in-toto`",
                    crate::output::list(builders)
                ),
            ),
            ExportError::NoEnvelope { builder, target } => with(
                Code::NotFound,
                format!(
                    "use `--package` or `--provenance` instead, or ask {builder} to push to a mirror, \
                     or to run `assize attest export --in-toto {} -o FILE`",
                    quote(target)
                ),
            ),
        }
    }
}
