//! Nodes that build for each other.

use tests::{Sandbox, machine::Machine};

use super::site::{ASSIZE, Site};

fn circle(willing: &str) -> Site {
    let site = Site::new();
    site.ok(&format!("circle {willing}"));
    site
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn one_build_yields_a_quorum_and_no_more() {
    circle("bob carol dave erin").ok("one_quorum");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn result_is_right_although_one_builder_dies_and_one_lies() {
    let site = circle("bob carol dave erin");
    let [bob, plain] = ["bob", "plain"].map(|name| {
        let mut machine = Machine::new(ASSIZE);
        machine.sandbox = Sandbox::new(ASSIZE).with_home(&site.sandbox.project().join(name));
        machine
    });
    // Bob signs what his store has on record when he is asked.
    let [a, b] = ["a", "b"].map(|name| site.ok(&format!("action_of {name}")).parse().unwrap());
    site.ok("bob build b --share");
    let bob = bob.store();
    let lie = store::Realisation { action: a, ..bob.realisation(&b).unwrap().unwrap() };
    bob.record_all(&[
        store::Fact::Action(plain.store().action(&a).unwrap().unwrap()),
        store::Fact::Built(lie),
    ])
    .unwrap();
    bob.share(Some(&a), []).unwrap();
    site.ok(&format!("dead_and_lying_builders {a}"));
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn builder_works_only_for_listed_nodes() {
    let site = circle("bob");
    site.ok("unlisted_node");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn fetch_gets_a_quorum_too() {
    circle("bob carol dave erin").ok("quorum_for_fetch");
}
