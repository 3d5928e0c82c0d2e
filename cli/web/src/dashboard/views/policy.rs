//! The `/policy` page: the current policy, and the effect of switching to another.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use maud::{Markup, html};
use node::{judgement::displayed_name, machine::Call};
use report::{
    exit::CliError,
    output,
    policy::{self, Change},
};
use serde::Deserialize;
use serde_json::json;
use store::Store;
use trust::policy::Preset;

use super::{Part, part};
use crate::dashboard::{
    board::Board,
    inventory::Inventory,
    page::{self, Plain},
};

/// Maximum time for trying out another policy. The first limit keeps the page fast. The second one
/// applies if the user wants to try all packages.
const TRIAL_TIME_MAX: Duration = Duration::from_millis(60);
const LONG_TRIAL_TIME_MAX: Duration = Duration::from_secs(50);

/// The query parameters for trying out another policy.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::dashboard) struct Wanted {
    /// The name of a preset, or `k` to require `k` votes out of all voters.
    rule: String,
    k: Option<usize>,
    /// Try all packages, even if this takes a long time.
    all: bool,
    part: usize,
}

/// Renders the page.
pub(in crate::dashboard) fn policy(
    call: &Call,
    store: &Arc<Store>,
    board: &Board,
    inventory: &Inventory,
    wanted: &Wanted,
) -> Result<Markup, CliError> {
    let current = board.judgement.policy();
    let preset = current.package_policies().find_map(|part| part.preset());
    // The number of possible voters: the attesters in the roster, and this machine.
    let everybody = inventory.records.len() + 1;
    let k = wanted.k.unwrap_or(1).clamp(1, everybody);
    let tried = match wanted.rule.as_str() {
        "" => None,
        "k" => Some(json!({ "rule": { "atLeast": k, "of": "everyone" } })),
        preset => Some(json!(preset)),
    };
    let changes = match tried {
        None => None,
        Some(policy) => {
            let then = call.judgement(store, Some(policy))?;
            let begun = Instant::now();
            let trial = if wanted.all { LONG_TRIAL_TIME_MAX } else { TRIAL_TIME_MAX };
            let mut tried = 0;
            let packages = inventory.builds.iter().take_while(|_| begun.elapsed() < trial);
            let actions = packages.inspect(|_| tried += 1).map(|package| package.action);
            let mut changes = policy::changes(store, actions, &board.judgement, &then)?;
            for change in &mut changes {
                change.package = displayed_name(store, &page::parse(&change.action)?)?;
            }
            Some((changes, tried))
        }
    };
    Ok(html! {
        p.lead {
            "Your policy decides whose agreement you need before you use a build."
            @if let Some(preset) = preset { " It follows the preset " strong { (preset) } "." }
        }
        ul.lines.card { @for rule in trust::policy::words::rules(current) { li.sentence { (page::prose(&rule)) "." } } }
        h2 { "Try another policy" }
        p { "This changes nothing. It only shows which verdicts would be different." }
        form method="get" action="/policy" {
            label {
                "Rule"
                select name="rule" {
                    option value="k" selected[wanted.rule == "k"] { "at least this many builders" }
                    @for preset in Preset::ALL {
                        option value=(preset.name()) selected[wanted.rule == preset.name()] { (preset.name()) }
                    }
                }
            }
            label {
                "At least, out of " (everybody)
                input type="number" name="k" min="1" max=(everybody) value=(k);
            }
            button { "Try" }
        }
        @if let Some((changes, tried)) = changes {
            (changed(&changes, wanted, k, everybody))
            @if tried < inventory.builds.len() {
                p {
                    "The first " (tried) " of " (inventory.builds.len()) " packages were tried. "
                    @if !wanted.all { a href={ "/policy?rule=" (wanted.rule) "&k=" (k) "&all=true" } { "Try all packages" } }
                }
            }
        }
    })
}

fn changed(changes: &[Change], wanted: &Wanted, k: usize, everybody: usize) -> Markup {
    let rule = match wanted.rule.as_str() {
        "k" => format!("{k} of {everybody}"),
        preset => preset.to_owned(),
    };
    let lost = changes.iter().filter(|change| change.now == "accepted").count();
    let won = changes.iter().filter(|change| change.then == "accepted").count();
    let packages = |n: usize| if n == 1 { "one package".into() } else { format!("{n} packages") };
    let Part { shown, number, total } = part(changes, wanted.part);
    let row = |change: &Change| {
        html! {
            td { a href={ "/packages/" (change.action) } { (page::package(&change.package)) } }
            td { "from " (change.now) " to " strong { (change.then) } }
            td { (page::action(&change.action)) }
        }
    };
    let rows: Vec<_> = shown.iter().map(row).collect();
    html! {
        p role="status" {
            "With " strong { (Plain(rule)) } " you would lose " (packages(lost)) " and gain " (packages(won)) "; "
            (output::count(changes.len(), "verdict")) " would change."
        }
        @if !rows.is_empty() {
            (page::table("Verdicts that would change", &["Package", "Change", "Action"], &rows))
            (page::parts(&format!("/policy?rule={}&k={k}&all={}&part=", wanted.rule, wanted.all), number, total))
        }
    }
}
