//! The exit codes and hints for [`ExtraError`].

use node::{
    machine::error::extra::{ExtraError, Instead},
    mirror::invitation::InvitationError,
    shell::quote,
};
use protocol::plain::escape_line;

use super::{CliError, Code};
use crate::output;

pub(super) const TRY_LATER: &str =
    "run the command again later, or add `--no-substitute` to build everything here";

impl From<InvitationError> for CliError {
    fn from(error: InvitationError) -> Self {
        match error {
            InvitationError::Link(error) => node::machine::Error::Link(error).into(),
            damage => Self::from_error(Code::Usage, &damage).hint("copy the whole link again"),
        }
    }
}

impl From<&ExtraError> for CliError {
    fn from(error: &ExtraError) -> Self {
        let with = |code| Self::new(code, error);
        match error {
            ExtraError::NoPackage { instead, name } => with(Code::NotFound).hint(escape_line(&advice_for_missing(name, instead))),
            ExtraError::NoStep { phases, count, .. } => with(Code::NotFound).hint(format!(
                "write `start`, `failure`, {}or a number up to {count}",
                String::from_iter(phases.iter().map(|phase| format!("`{phase}`, ")))
            )),
            ExtraError::NoSteps(_) => with(Code::Usage).hint("name the package that uses it"),
            ExtraError::NoProject => with(Code::NotFound).hint(
                "run `assize init`, or name a project with `-f PATH`; `assize upgrade` renews installed programs, and `assize use --update` pinned tools",
            ),
            ExtraError::Unreached(_) | ExtraError::NodesUnreached => with(Code::Unreachable).hint(TRY_LATER),
            ExtraError::Doubtful(_) => with(Code::Usage),
            ExtraError::LinkToOwnNode => with(Code::Unreachable).hint("ask the admin to run `assize node start`, and then try again"),
            ExtraError::LinkUnanswered => with(Code::Unreachable).hint("try again if the link is only seconds old, or ask a member for the link from `assize group show --link`, and pass it to `assize join`; a private group needs its current secret, which is not stored with a project's pinned tools"),
            ExtraError::LinkUnreachable(_) => with(Code::Unreachable).hint("check your network, and ask a member to run `assize node start`, or for the current link"),
            ExtraError::RuleNotAgreed => with(Code::Pending).hint(crate::agreement::REVIEW),
            ExtraError::SecondSigner(_) => with(Code::Key).hint("build for this key in a store of its own, with `--home DIR`"),
            ExtraError::RotatesAdmin(key) => with(Code::Key).hint(format!("let the admins sign `assize group draft --remove {key}` first, and add the new key with `--admin` afterwards")),
            ExtraError::RotatesBesideDraft => with(Code::Key).hint("pass that draft to `assize join` first, or run `assize group change` if every copy is gone"),
            ExtraError::BehindWithoutConsent(_) => with(Code::Pending).hint("wait for a new set, or run `assize install NAME --yes` to take the earlier version"),
            ExtraError::NoSource => with(Code::Policy).hint("add `--mirror URL`, `--node TICKET` or `--node self`"),
            ExtraError::NotListening => with(Code::Usage).hint("remove that setting"),
            ExtraError::NoCatalogue(_) => with(Code::Failed).hint("ask an admin or a member to run `assize node start` or `assize push`; an admin can replace a lost catalogue with `assize group change --packages DIR --only ATTR`"),
            ExtraError::FalseCatalogue(_) => with(Code::Failed).hint("do not sign it; make the draft yourself with `assize group draft --packages DIR`"),
            ExtraError::UncheckedCatalogue(_) => with(Code::Failed).hint("join the group, and ask the author of the draft to run `assize push DESTINATION` or `assize node start`; for a new group, make the same draft with `assize group draft` first"),
            ExtraError::OutdatedDraft => with(Code::Failed).hint("make a new draft with `assize group draft`"),
            ExtraError::NoReplacement => with(Code::Usage).hint("add `--packages DIR`"),
            ExtraError::SetUnacknowledged(_) => with(Code::Pending).hint("wait for the members; `assize install NAME --yes` takes the earlier version unless that is withdrawn, and `--no-substitute` builds the new set unchecked"),
            ExtraError::ReservedName(_) => with(Code::Usage).hint("give the package another name"),
            ExtraError::RenamedMember(_) => with(Code::Policy).hint(crate::agreement::REVIEW),
            ExtraError::OpenMirror(_) => with(Code::Usage).hint("let its server demand a login, and run `assize group login URL`"),
            ExtraError::MirrorCharacter(_, character) => with(Code::Policy).hint(format!("write it as `%{:02X}`", u32::from(*character))),
            ExtraError::PushMayLeak => with(Code::Failed).hint("push only to a mirror that `assize group show` lists"),
            ExtraError::SourcesMayLeak(_) => with(Code::Failed).hint("let each mirror demand a login, run `assize group login URL`, and push to each once without `--sources`; if everyone may read the sources, use `--sources=public`"),
            ExtraError::ReleaseTaken { .. } => with(Code::Failed).hint("publish it with another `--version`, from a new store"),
            ExtraError::LfsPointer => with(Code::Failed).hint("run `git lfs pull` to download the file"),
            ExtraError::NotUnpacked => with(Code::Failed).hint("unpack it yourself, and verify the result"),
            ExtraError::NpmPattern(_) => with(Code::Failed).hint("run `assize build -o DIR` in the source, and compare with `npm pack --dry-run` in DIR"),
            ExtraError::PinnedRelease(name) => with(Code::NotFound).hint(escape_line(&format!("run `assize install {}`, or ask an admin to add the package to your group's set", quote(name)))),
            ExtraError::NoCommit(_) => with(Code::NotFound).hint("run `git log` to find the commit, or leave out `--commit`"),
            ExtraError::SharesPointer(_) => with(Code::Failed).hint("run `git lfs pull`; in a workflow for GitHub, give the checkout `lfs: true`"),
            ExtraError::LargeOffer(_) => with(Code::Failed).hint("shorten them in the package set"),
            ExtraError::MemberExists { name, key } => with(Code::Policy).hint(format!("to replace its key, run `assize group change --remove {name} --member {name}={key}`")),
            ExtraError::NotCommitted(_) => with(Code::NotFound).hint("commit that file, or leave out `--commit`"),
            ExtraError::LeavesWhileServing => with(Code::Failed).hint("run `assize node stop` first"),
            ExtraError::NoBill(_) | ExtraError::InactiveTools => with(Code::Failed),
            ExtraError::NothingInstalled => with(Code::NotFound).hint("name a package or a signed release, or a project with `-f PATH`"),
            ExtraError::Crate(error) => (&**error).into(),
            ExtraError::Export(error) => error.into(),
            ExtraError::Advisories(cause) => Self::from_error(Code::Failed, error).hint(cause.hint()),
            ExtraError::NoProducer(_) => with(Code::NotFound).hint("run `assize fetch NAME` if the file is from a package, or `assize verify FILE SOURCE` to get the outputs of its source"),
            ExtraError::PartialHash(_) => with(Code::NotFound).hint("use the whole hash"),
            ExtraError::Declined => with(Code::Failed),
            ExtraError::NotPinned(_) => with(Code::NotFound).hint("run `assize use` to list the tools"),
            ExtraError::NoVersion { name, version, known } => super::pins::no_version(with(Code::NotFound), name, version, known),
            ExtraError::OtherTool { name, .. } => with(Code::HashMismatch).hint(escape_line(&format!(
                "if the files of the pinned tools were edited or merged, restore them or run `assize use --update {}`; otherwise, run `assize audit list`", quote(name)
            ))),
            ExtraError::OtherGroup => with(Code::Failed).hint("run `assize use`, which offers to join it"),
            ExtraError::FurtherGroupShares => with(Code::Failed).hint("to be a member of a second group, give it a store of its own with `--home DIR`"),
            ExtraError::LeftGroup(command) => with(Code::NotFound).hint(format!("join that group again, or run `assize remove {}`", quote(&escape_line(command)))),
            ExtraError::UnknownGroup(_) => with(Code::NotFound).hint("run `assize group show` to list your groups"),
            ExtraError::AmbiguousGroup(_) => with(Code::Usage).hint("write the longer name that `assize group show` lists"),
            ExtraError::MixedGroups => with(Code::Usage).hint("run the command once for each group"),
            ExtraError::Impostor(command) => with(Code::Failed).hint(format!("if its admins have really changed, run `assize remove {command}` first")),
        }
    }
}

fn advice_for_missing(name: &str, instead: &Instead) -> String {
    match instead {
        Instead::Project => {
            format!("to use the project in that directory, add `-f {}`", quote(name))
        }
        Instead::Spelling(Some(similar)) => {
            format!("{similar} Otherwise, run `assize search WORD` to find a package")
        }
        Instead::Spelling(None) => "run `assize search WORD` to find a package".into(),
        Instead::Version { name, version } => format!(
            "a set has one version of each package; write `{}` to get {version}",
            quote(name)
        ),
        Instead::Later(time) => format!(
            "your group's next set has it; run the command again after {}",
            output::time(*time)
        ),
        Instead::Builtin(group) => format!(
            "the set of `{group}` replaces the built-in one, which has it; ask an admin to add it"
        ),
        Instead::Newer => "your group's current set has it; run `assize use --update` first".into(),
    }
}
