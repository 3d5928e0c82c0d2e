use std::{collections::BTreeSet, fs};

use simulations::variant::Variant;

use super::{repository, simulate};

fn manual() -> String {
    fs::read_to_string(repository().join("docs/contributing/simulations.md")).unwrap()
}

/// Runs every `$ simulate` command in the manual, and checks that it prints the documented output.
/// `…` in the manual stands for omitted output.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn manual_commands_give_shown_output() {
    let manual = manual();
    let blocks = manual.split("```console\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let mut commands = 0;
    for block in blocks {
        for part in format!("\n{block}").split("\n$ ").skip(1) {
            let (command, expected) = part.split_once('\n').unwrap_or((part, ""));
            let Some(arguments) = command.strip_prefix("simulate ") else {
                assert!(command.starts_with("cargo build -p simulations"), "{command}");
                continue;
            };
            let output = simulate(&arguments.split(' ').collect::<Vec<_>>());
            let stdout = String::from_utf8(output.stdout).unwrap();
            let stderr = String::from_utf8(output.stderr).unwrap();
            let mut remaining = stdout.as_str();
            for (n, piece) in expected.trim_end().split("…\n").enumerate() {
                let piece = piece.trim_end_matches('…');
                let at = remaining.find(piece).filter(|at| n > 0 || *at == 0);
                let at = at.unwrap_or_else(|| {
                    panic!("$ {command}\n{stdout}{stderr}\nthe manual expects\n{expected}")
                });
                remaining = &remaining[at + piece.len()..];
            }
            commands += 1;
        }
    }
    assert!(commands >= 4, "only {commands} commands were found");
}

/// Checks that the manual's table names each deliberate bug, and nothing else.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn manual_lists_all_variants() {
    let manual = manual();
    let cells = manual.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` |"));
    let listed = BTreeSet::from_iter(cells.map(|(cell, _)| cell));
    assert_eq!(listed, BTreeSet::from_iter(Variant::ALL.into_iter().map(|variant| variant.name())));
}
