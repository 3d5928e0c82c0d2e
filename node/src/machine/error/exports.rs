//! The errors of exports for other tools.

use protocol::{id::ActionId, name::Name, plain::escape_line};

/// The reason why a document cannot be exported.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error("no known package has the step {0}")]
    NoPackage(ActionId),
    #[error("nothing was signed, because the step `{step}` of `{}` is {}", escape_line(.target), if *.is_disputed { "disputed" } else { "not accepted" })]
    NotAccepted { target: String, step: Name, is_disputed: bool },
    #[error("nothing was signed, because `{}` is not the accepted output", escape_line(.0))]
    Overruled(String),
    #[error("this machine has not signed {action}")]
    NotSigned { action: ActionId, builders: Vec<Name> },
    #[error("`{}` has no valid vote for this output of `{}`", escape_line(.builder), escape_line(.target))]
    NoVote { target: String, builder: String, differs: bool },
    #[error("no mirror has the envelope of `{builder}` for `{}`", escape_line(.target))]
    NoEnvelope { target: String, builder: Name },
}
