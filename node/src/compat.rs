//! Everything that exists only for the programs and the stores of released versions.

pub(crate) mod call_request;
pub(crate) mod group;
mod migration;
pub(crate) mod notices;
pub(crate) mod origins;
mod refreshing;
mod wrappers;

use serde_json::Value;

pub use migration::{Migration, MigrationError, guard_key};
pub use net::compat::{add_node_fields, alias, alias_variant};

/// Gives settings their current names.
pub(crate) fn rename_settings(config: &mut Value) -> Result<(), serde_json::Error> {
    if let Some(Value::Object(watch)) = config.get_mut("watch")
        && let Some(value) = watch.remove("wishes")
        && watch.insert("acceptRequests".into(), value).is_some()
    {
        return Err(serde::de::Error::custom(
            "`watch.acceptRequests` replaces `watch.wishes`; remove one of them",
        ));
    }
    Ok(())
}
/// The text before the policy in a file that an earlier `assize policy use` wrote.
pub(crate) const POLICY_STARTS: [&str; 2] = [
    "// What is not said here has its default: see docs/config.md.\n{\n  policy: ",
    "// All other settings have their defaults: see docs/config.md.\n{\n  policy: ",
];
