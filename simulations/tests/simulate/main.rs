//! Tests of the scenarios, the deliberate bugs and the manual.
//!
//! * `scenarios.rs`: every scenario gives the expected result.
//! * `variants.rs`: the scenarios detect deliberate bugs.
//! * `groups.rs`: a hostile mirror cannot hide anything for longer than `fresh`.
//! * `swarm.rs`: nodes that choose their own peers stay connected.
//! * `replays.rs`: the same seed always gives the same world.
//! * `figures.rs`: the figures can be reproduced.
//! * `manual.rs`: the examples in `docs/contributing/simulations.md` are correct.

mod figures;
mod groups;
mod manual;
mod replays;
mod scenarios;
mod swarm;
mod variants;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use simulations::scenario::Scenario;

/// Returns the root of the repository. The path is read at run time, because the tests may have
/// been compiled in a different directory.
fn repository() -> PathBuf {
    Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).parent().unwrap().to_owned()
}

/// Returns all scenarios with their names, in order. The scenarios in `large/` are omitted, because
/// they take minutes to run.
fn all_scenarios() -> Vec<(String, Scenario)> {
    let files = fs::read_dir(repository().join("simulations/scenarios")).unwrap();
    let mut paths: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    paths.retain(|path| path.is_file());
    paths.sort();
    let name = |path: &PathBuf| path.file_stem().unwrap().to_str().unwrap().to_owned();
    let read = |path: &PathBuf| Scenario::parse(&fs::read_to_string(path).unwrap()).unwrap();
    paths.iter().map(|path| (name(path), read(path))).collect()
}

fn read_scenario(name: &str) -> Scenario {
    all_scenarios()
        .into_iter()
        .find(|(known, _)| known == name)
        .unwrap_or_else(|| panic!("no scenario `{name}`"))
        .1
}

/// Runs `simulate` in the root of the repository.
fn simulate(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_simulate"));
    command.args(arguments).current_dir(repository()).output().unwrap()
}
