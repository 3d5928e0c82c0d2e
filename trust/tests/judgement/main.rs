//! Tests of verdicts, starting from signed statements.
//!
//! * [`counting`]: regression tests for vote-counting bugs found in other systems.
//! * [`chains`]: keys with successors, and names with the same successor.
//! * [`groups`]: changes of the members, and the agreed rule.
//! * [`sets`]: confirmed and withdrawn sets.
//! * [`known_entries`]: a client's memory of a feed that it skips.
//! * [`policies`]: the policy language.
//! * [`manual`]: the examples in `docs/policy.md`.
//! * [`resolution`]: whole derivation graphs.
//! * [`results`]: compares the members' entries with the whole graph, on random histories.
//! * [`tables`]: the pages of catalogues and reports.
//! * [`coalitions`]: compares the search for the smallest coalition with an exhaustive search.
//! * [`oracle`]: compares `judge` with a second, naive implementation on ten thousand random cases.

mod chains;
mod coalitions;
mod counting;
mod disputes;
mod groups;
mod known_entries;
mod manual;
mod oracle;
mod policies;
mod resolution;
mod results;
mod sets;
mod support;
mod tables;
