//! Explores every history of a small private group in which one machine is broken.
//!
//! The group has three members and up to four versions. Each step and each property calls the code that
//! nodes run, from `trust`. Only the transport is replaced: a request either gets its answer or does not.

mod model;
mod world;

use stateright::{Checker as _, Model as _};

use self::{
    model::{Group, NO_FALSE_BYTES, Rules, Step},
    world::{Change, Party},
};

#[test]
fn one_broken_machine_neither_decides_nor_strands_anybody() {
    let checker = Group { rules: Rules::Current }.checker().spawn_bfs().join();

    checker.assert_properties();
    println!("{} states", checker.unique_state_count());
}

#[test]
fn without_the_agreed_rule_the_server_alone_gets_its_bytes_accepted() {
    let checker = Group { rules: Rules::AdminsDecide }.checker();
    let checker = checker.finish_when(stateright::HasDiscoveries::AnyFailures).spawn_bfs().join();

    let takeover = Step::Sign(Change::TakeOver);
    let download = Step::Ask { asker: Party::User, node: Party::Alice };
    checker.assert_discovery(NO_FALSE_BYTES, vec![takeover, download]);
}
