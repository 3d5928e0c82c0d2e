//! Items that only the `simulate` command and the tests need. Any release may change them.

pub mod swarm;
