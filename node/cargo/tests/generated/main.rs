//! Generates workspaces, and compares their plans with Cargo's unit graphs.
//!
//! `CARGO_PLAN_SEEDS=FIRST..LAST` selects other workspaces than the usual ones.

mod oracle;
mod upstream;
mod workspace;

use std::{env, ops::Range};

use oracle::Oracle;
use workspace::{Dice, Workspace};

fn seeds() -> Range<u64> {
    let text = env::var("CARGO_PLAN_SEEDS").unwrap_or("0..24".into());
    let (first, last) = text.split_once("..").expect("a range");
    first.parse().unwrap()..last.parse().unwrap()
}

#[test]
fn plans_equal_those_of_cargo_and_fail_with_it() {
    let oracle = Oracle::new();
    let (mut planned, mut refused) = (0, 0);
    for seed in seeds() {
        let dice = &mut Dice::new(seed);
        let workspace = Workspace::generate(dice, &oracle.upstream);
        if !oracle.lock(&workspace) {
            continue;
        }
        // Each changed workspace keeps the lock file of the original.
        let changed = [(); 3].map(|()| workspace.changed(dice, &oracle.upstream));
        for variant in [&workspace].into_iter().chain(&changed) {
            let has_plan = oracle.compare(variant, &format!("seed {seed}"));
            *(if has_plan { &mut planned } else { &mut refused }) += 1;
        }
    }
    println!("{planned} equal plans, and {refused} workspaces that both refuse");
    assert!(planned > seeds().count() / 2 && refused > seeds().count() / 4);
}
