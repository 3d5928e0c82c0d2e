//! The conditions that a running node writes down for other processes.

use std::{io, path::Path};

use node::records::Records;
use serde::{Deserialize, Serialize};

use super::kinds::{Condition, Kind};

/// The beginning of the ids in [`alerts`] that only record the delivery of another condition.
pub const WARNING: &str = "warning ";

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Alert {
    pub text: String,
    /// `true` once the operator's command has succeeded.
    pub is_delivered: bool,
}

/// Returns the file with the open alerts. With this file, a restart repeats none.
pub fn alerts(home: &Path) -> Records {
    Records(home.join("alerts.json"))
}

/// Returns the file with the current failures of the node, by their [`id`].
pub fn troubles(home: &Path) -> Records {
    Records(home.join("troubles.json"))
}

pub fn id(kind: Kind, subject: &str) -> String {
    format!("{} {subject}", kind.name())
}

pub(super) fn read(home: &Path) -> io::Result<Vec<Condition>> {
    let condition = |subject: String, text, default| {
        let named = Kind::ALL.into_iter().find(|kind| subject.starts_with(&id(*kind, "")));
        Condition { kind: named.unwrap_or(default), subject, text }
    };

    let mut all = Vec::new();
    for (id, text) in troubles(home).read_or_discard::<String>()? {
        all.push(condition(id, text, Kind::Duty));
    }
    for (id, alert) in alerts(home).read_or_discard::<Alert>()? {
        if !id.starts_with(WARNING) {
            all.push(condition(id, alert.text, Kind::Dissent));
        }
    }
    Ok(all)
}
