//! The exit codes and hints for the errors of groups and mirrors.

use node::{
    fetch::logins::{Delivery, Source},
    machine::MemberError,
    mirror::{Fault, Problem, PushError},
};
use trust::group::GroupError;

use super::{CliError, Code, described};

const BUILD_ANYWAY: &str = "to build the group's last known packages here, add `--no-substitute`";

pub(super) fn mirror_error(fault: &Fault) -> CliError {
    let code = match fault.problem {
        Problem::Invalid(..) => Code::HashMismatch,
        _ => Code::Unreachable,
    };
    CliError::from_error(code, fault).hint(remedy(fault).unwrap_or("check the link, or ask for a link to another mirror; a private one needs `assize group login URL`".into()))
}

impl From<&GroupError> for CliError {
    fn from(error: &GroupError) -> Self {
        let with = described(error);
        match error {
            GroupError::Line | GroupError::Signature(_) => with(Code::Key)
                .hint("get a new copy; after an edit, remove the lines that begin with `key:`"),
            GroupError::Threshold { .. } => {
                with(Code::Key).hint("ask more admins to run `assize group sign FILE`")
            }
            GroupError::Fork(_) => with(Code::Disputed).hint(crate::agreement::END_SPLIT),
            GroupError::Expired(_) => with(Code::Pending)
                .hint("check your clock; if it is right, ask the admins for a new version"),
            GroupError::Field { field: "expires", .. } => with(Code::Policy)
                .hint("check your clock, and that of the admin who has drafted the document"),
            GroupError::Clash { .. } | GroupError::Pool(_) => with(Code::Policy).hint(
                "change your entry with `assize trust remove NAME` or `assize trust group NAME`",
            ),
            GroupError::Field { field: "mirrors", .. } => {
                with(Code::Policy).hint("name the mirrors of a draft with `--mirror URL`")
            }
            GroupError::Policy(_) | GroupError::Field { field: "policy", .. } => with(Code::Policy)
                .hint("set the rule of a draft as in `--policy '2 of alice,bob,carol'`"),
            _ => with(Code::Policy),
        }
    }
}

impl From<MemberError> for CliError {
    fn from(error: MemberError) -> Self {
        let with = described(&error);
        match error {
            MemberError::NoGroup => with(Code::NotFound).hint("run `assize join LINK`"),
            MemberError::OtherGroup { .. } => with(Code::Failed)
                .hint("ask an admin for the current link; to follow this document instead, run `assize group leave` first"),
            MemberError::NoName => with(Code::Usage).hint("run `assize group draft NAME`"),
            MemberError::NoMembers => {
                with(Code::Usage).hint("add `--as NAME` or `--member NAME=KEY`")
            }
            MemberError::NotMember(_) => {
                with(Code::Usage).hint("to build for a key file, add `--as NAME`")
            }
            MemberError::NotAdmin(_) => with(Code::Key)
                .hint("ask an admin from `assize group show` to sign; if the document removes you as an admin, join the group first"),
            MemberError::Unknown { .. } => with(Code::NotFound).hint("run `assize group show`"),
            MemberError::NoQuorum(_) => with(Code::Pending)
                .hint(format!("run `assize group show` to see whose votes are missing: a new member must build and publish first, and the others must have signed recently by your clock; {BUILD_ANYWAY}")),
            MemberError::PartialFeed(_) => {
                with(Code::Unreachable).hint("run `assize group show` to check the mirrors")
            }
            MemberError::Set(_) => {
                with(Code::Unreachable).hint("run `assize group show` to check the mirrors and nodes; if they answer, the admin who drafted the set must push it, start their node, or supply it again with `assize group change --packages`")
            }
            MemberError::PeersOnly => with(Code::Usage)
                .hint("to publish everything that is shared, add `--archives outputs`"),
            MemberError::Offline => {
                with(Code::Unreachable).hint("unset `fetch.offline` in the configuration")
            }
            MemberError::KeyInUse(_) => {
                with(Code::Key).hint("create a key for this builder with `--new`")
            }
            MemberError::KeyInMirror(_) | MemberError::KeyFile(..) => {
                with(Code::Usage).hint("choose a new file outside the mirror")
            }
        }
    }
}

impl From<PushError> for CliError {
    fn from(error: PushError) -> Self {
        let with = described(&error);
        match error {
            PushError::Attest(error) => error.into(),
            PushError::Lookup(error) => error.into(),
            PushError::Get(error) => error.into(),
            PushError::Destination | PushError::Variable(_) => with(Code::Usage).hint("see `assize push --help`"),
            PushError::Damaged(..) => with(Code::Failed).hint("restore the file; you can also remove it, unless a `.home` file is beside it"),
            PushError::Contended(_) => with(Code::Failed).hint("run the command again"),
            PushError::OtherGroup(_) => with(Code::Failed).hint("give each group a mirror of its own"),
            PushError::Unconditional => with(Code::Key).hint("use a directory, or a service that respects `If-Match`"),
            PushError::NotHome(_) => with(Code::Key).hint("push to the place that `--new` has prepared, or create another key"),
            PushError::RolledBack(_) => with(Code::Key).hint("update your checkout; if the entries are lost, replace the builder's key"),
            PushError::Behind(_) => with(Code::Key).hint("stop using other copies of the key, and import the feed with `assize attest import FILE`"),
            PushError::Io(_, ref cause) if let Some(cause) = cause.get_ref().and_then(|inner| inner.downcast_ref::<node::fetch::FetchError>()) => Self { hint: cause.hint(), ..with(Code::Failed) },
            _ => with(Code::Failed),
        }
    }
}

/// Returns the user's next step after the fault of a mirror, if there is a specific one.
pub(crate) fn remedy(fault: &Fault) -> Option<String> {
    let login =
        format!("run `assize group login {}`", node::shell::quote(&fault.mirror.to_string()));
    Some(match &fault.problem {
        Problem::Login => login,
        Problem::Forbidden(_) | Problem::Page(_) | Problem::Redirected(_) => {
            format!("if it is private, {login}")
        }
        Problem::DespiteLogin(_, Delivery::Sent(Source::Store)) => {
            format!("if that has expired, {login} with a new one")
        }
        Problem::DespiteLogin(_, Delivery::Sent(Source::Variable)) => {
            "if that has expired, renew or unset the variable, which overrides a stored login"
                .into()
        }
        Problem::DespiteLogin(_, Delivery::Withheld) => "add its host to NO_PROXY".into(),
        Problem::Empty => "its member has not pushed, or the address is wrong".into(),
        Problem::Silent(error) => error.remedy()?,
        _ => return None,
    })
}
