//! The summary of a group that users see, and that their warnings come from.

use std::sync::Arc;

use attest::judgement::TrustState;
use trust::group::Document;

/// The state of the group.
pub struct Standing {
    pub document: Document,
    /// The members under the group's policy, whatever policy the user has.
    pub trust: TrustState,
    /// The first fault of each mirror in the last round, or `None` if they were not asked.
    pub faults: Option<Vec<Arc<mirror::Fault>>>,
}
