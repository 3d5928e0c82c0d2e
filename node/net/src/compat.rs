//! Routes, metrics and JSON fields of release 0.1.0.

use serde_json::Value;

pub(crate) const SETTLED_ROUTE: &str = "/v1/settled";
pub(crate) const SEEK_ROUTE: &str = "/v1/seek";
pub(crate) const WISH_ROUTE: &str = "/v1/wish";
pub(crate) const WISHES_ROUTE: &str = "/v1/wishes";

/// Returns the name of a metric, followed by its earlier name if it has one.
pub(crate) fn metric_names(name: &str) -> impl Iterator<Item = &str> {
    let old = match name {
        "statements_not_followed" => Some("statements_strangers"),
        "statements_received" => Some("statements_kept"),
        "gossip_received" => Some("gossip_heard"),
        "requests_sent" => Some("questions_asked"),
        "requests_received" => Some("questions_answered"),
        "nodes_banned" => Some("nodes_banished"),
        _ => None,
    };
    [name].into_iter().chain(old)
}

/// Copies fields of a JSON object to their earlier names. Each pair is `(current, earlier)`.
pub fn alias(object: &mut Value, names: &[(&str, &str)]) {
    for (new, old) in names {
        if let Some(value) = object.get(new).cloned() {
            object[old] = value;
        }
    }
}

/// Like [`alias`], for a field whose values were renamed with it.
pub fn alias_variant(object: &mut Value, new: &str, old: &str) {
    if let Some(value) = object.get(new).map(earlier_variant) {
        object[old] = value;
    }
}

fn earlier_variant(value: &Value) -> Value {
    fn earlier(name: &str) -> &str {
        match name {
            "ineligible" => "mute",
            "invalidated" => "against",
            "wrongProof" => "wrongWitness",
            "kind" => "ending",
            "protocolViolation" => "nonsense",
            "corruptPiece" => "wrong",
            "timeout" => "silent",
            "banned" => "banished",
            "notFound" => "nowhere",
            "corrupt" => "damaged",
            unchanged => unchanged,
        }
    }
    // A string inside a variant may be a voter's name.
    let inner =
        |value: &Value| if value.is_object() { earlier_variant(value) } else { value.clone() };
    match value {
        Value::String(name) => earlier(name).into(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (earlier(name), inner(value))).collect()
        }
        other => other.clone(),
    }
}

/// Adds the earlier fields to a node's status, an event or the state of a download.
pub fn add_node_fields(data: &mut Value) {
    if let Some(feeds) = data.get_mut("feeds") {
        alias(feeds, &[("unfollowedStatements", "strangers"), ("downloads", "wanted")]);
    }
    alias(data, &[("message", "what"), ("received", "here")]);
    alias_variant(data, "reason", "why");
}

/// Returns a response of the control socket, with its earlier fields.
pub(crate) fn response(data: impl serde::Serialize) -> Value {
    let mut data = serde_json::json!(data);
    add_node_fields(&mut data);
    data
}

#[cfg(test)]
mod tests {
    use replication::{DownloadError, Misbehaviour};

    use super::*;
    use crate::driver::{DownloadState, NodeEvent};

    #[test]
    fn events_and_downloads_have_earlier_fields() {
        for (reason, old) in [
            (Misbehaviour::Forged, "forged"),
            (Misbehaviour::ProtocolViolation, "nonsense"),
            (Misbehaviour::CorruptPiece, "wrong"),
            (Misbehaviour::Timeout, "silent"),
            (Misbehaviour::Banned, "banished"),
        ] {
            let event = response(NodeEvent::Banned { node: "n".into(), reason });
            assert_eq!([&event["event"], &event["why"]], ["banned", old]);
        }
        for (reason, old) in
            [(DownloadError::NotFound, "nowhere"), (DownloadError::Corrupt, "damaged")]
        {
            assert_eq!(response(DownloadState::Failed { reason })["why"], old);
        }
        assert_eq!(response(DownloadState::Running { received: 3, pieces: 4 })["here"], 3);
        assert_eq!(response(NodeEvent::Warning { message: "timeout".into() })["what"], "timeout");
    }
}
