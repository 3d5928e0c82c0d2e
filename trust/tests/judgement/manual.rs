//! Tests the examples in `docs/policy.md`.
//!
//! A JSON block contains a roster or a policy. The text block after it contains the expected error,
//! or lines such as `alice bob | carol → accepted`. Such a line lists the voters for one result,
//! the voters for another result, and the expected verdict.

use serde_json::Value;
use trust::{
    key_status::KeyStatuses, ledger::Voters, policy::Policy, roster::Roster, verdict::judge,
};

use crate::support::{NOW, claims, key, name, outcome_text};

/// Returns the language and the text of each fenced block in a page.
fn blocks(page: &str) -> Vec<(&str, &str)> {
    let mut parts = page.split("```");
    let mut blocks = Vec::new();
    while let (Some(_), Some(block)) = (parts.next(), parts.next()) {
        blocks.push(block.split_once('\n').unwrap());
    }
    blocks
}

#[test]
fn examples_give_documented_results() {
    let page = include_str!("../../../docs/policy.md");
    let mut roster = Roster::default();
    let mut policy: Option<Result<Policy, String>> = None;
    let mut checked = 0;
    for (language, text) in blocks(page) {
        match language {
            "json" => {
                let value: Value = serde_json::from_str(text).unwrap();
                if value.get("attesters").is_some() {
                    roster = Roster::parse(text).unwrap();
                } else {
                    assert!(!matches!(policy, Some(Err(_))), "no documented result for {policy:?}");
                    let compiled = Policy::compile(&value["policy"], &roster, NOW);
                    policy = Some(compiled.map_err(|error| error.to_string()));
                }
            }
            "text" => {
                for line in text.lines() {
                    match policy.as_ref().unwrap() {
                        Ok(policy) => check(&roster, policy, line),
                        Err(error) => assert_eq!(error, line),
                    }
                    checked += 1;
                }
                policy = policy.filter(Result::is_ok);
            }
            // `tests/network/trust.rs` runs the commands.
            "console" => {}
            other => panic!("unexpected block with the language `{other}`"),
        }
    }
    assert!(checked >= 20, "only {checked} examples found");
}

fn check(roster: &Roster, policy: &Policy, line: &str) {
    let (sides, expected) = line.split_once(" → ").unwrap();
    let mut said = Vec::new();
    for (digit, side) in ['1', '2'].into_iter().zip(sides.split('|')) {
        for who in side.split_whitespace() {
            let mut record = claims(&format!("{who}:{digit}"));
            if who != "self" {
                record[0].attester = roster.get(&name(who)).unwrap().key;
            }
            said.extend(record);
        }
    }
    let voters = Voters::new(roster, Some(key("self")), &KeyStatuses::default(), NOW);
    let claims = voters.claims(&said[0].action, None, &said, None);
    let verdict = judge(&claims, &policy.for_package(&name("lua")));
    let alarm = if verdict.reasoning.alarm { ", with an alarm" } else { "" };
    let found = format!("{}{alarm}", outcome_text(&verdict).trim_end_matches(" 1"));
    assert_eq!(found, expected, "{line}: {verdict}");
}
