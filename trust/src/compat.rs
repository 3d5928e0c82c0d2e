//! Names of earlier releases.

/// The name of the policy field `executionProof` in release 0.1.0.
pub(crate) const WITNESS: &str = "witness";

/// Returns the current name of a policy field.
pub(crate) fn policy_field(name: &str) -> &str {
    if name == WITNESS { "executionProof" } else { name }
}
