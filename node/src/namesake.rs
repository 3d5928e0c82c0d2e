//! The differences between a package and another build of its name.

use std::path::PathBuf;

use difference::{Difference, Side};
use protocol::{
    id::{ActionId, NarHash},
    name::Name,
};
use serde::Serialize;

/// Another build with the name of a package, and the causes of the difference.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Namesake {
    pub name: Name,
    pub action: ActionId,
    #[serde(flatten)]
    pub maker: Maker,
    /// There is at least one cause.
    pub causes: Vec<Cause>,
}

#[derive(Serialize)]
#[serde(tag = "by", rename_all = "camelCase")]
pub enum Maker {
    /// A builder has signed the action, and a peer has named it.
    Builder { builder: Name },
    /// A set of the group has the package.
    Group { version: Option<String> },
    /// This machine has built the action at that time.
    #[serde(rename = "self")]
    Own { finished: u64 },
}

/// A difference that no earlier step explains. The left side is the other build.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cause {
    /// The names of the inputs that lead from the last step to the difference.
    pub inputs: Vec<Name>,
    /// The steps that use [`Cause::step`], beginning with the last one.
    pub users: Vec<Name>,
    /// The step that has the difference.
    pub step: Name,
    #[serde(flatten)]
    pub change: Change,
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Change {
    /// The last input has other content.
    Content {
        /// The place of the source in the user's project.
        source: Option<PathBuf>,
        left: NarHash,
        right: NarHash,
        /// `None` if one of the archives is not available.
        difference: Option<Difference>,
    },
    /// Only one side has the last input.
    Only { side: Side },
    /// Each text is the location of a download, or else its hash.
    Download { left: String, right: String },
    /// The commands, the variables or the settings differ.
    Recipe { difference: Difference },
}
