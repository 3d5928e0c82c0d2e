//! Explores every history of a small private group in which one machine is broken.
//!
//! The group has three members. `members.rs` changes who decides, and `deliveries.rs` changes the
//! sets, their catalogues and a member's key. Each step and each property calls the code that nodes
//! run, from `trust`. Only the transport is replaced: a message either arrives or does not.

mod deliveries;
mod members;
mod results;
mod world;

use stateright::{Checker as _, HasDiscoveries, Model as _};

use self::{
    deliveries::{Deliveries, NO_REDIRECTION, NO_RETIRED_VOTE, NO_SECRET_SET},
    members::{Group, NO_FALSE_BYTES, Rules, Step},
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
    let checker = checker.finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();

    let takeover = Step::Sign(Change::TakeOver);
    let download = Step::Ask { asker: Party::User, node: Party::Alice };
    checker.assert_discovery(NO_FALSE_BYTES, vec![takeover, download]);
}

#[test]
fn one_broken_machine_delivers_nothing_that_the_members_have_not_seen() {
    let checker = Deliveries { rules: deliveries::Rules::Current }.checker().spawn_bfs().join();

    checker.assert_properties();
    println!("{} states", checker.unique_state_count());
}

#[test]
fn rules_of_0_6_0_allow_a_secret_set_a_redirected_name_and_a_retired_vote() {
    let faults = [NO_SECRET_SET, NO_REDIRECTION, NO_RETIRED_VOTE];
    let checker = Deliveries { rules: deliveries::Rules::Unchecked }.checker();
    let checker = checker.finish_when(HasDiscoveries::AllOf(faults.into())).spawn_bfs().join();

    for fault in faults {
        println!("{fault}: {:?}", checker.assert_any_discovery(fault).into_actions());
    }
}
