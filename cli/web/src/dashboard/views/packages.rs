//! The `/packages` and `/packages/act:…` pages: the known actions and the reasons for their
//! verdicts.

use std::{
    fs::File,
    io::{Read as _, Seek as _, SeekFrom},
    sync::Arc,
};

use maud::{Markup, html};
use node::judgement::{displayed_name, package_name};
use protocol::{id::ActionId, name::Name};
use report::{
    exit::CliError,
    verdict::{explain, next_step},
};
use serde::Deserialize;
use store::Store;

use super::{Part, outcome, part};
use crate::dashboard::{
    names::PeerNames,
    page::{self, Plain},
    results,
    survey::{Package, Survey},
};

/// Maximum number of bytes to show from the end of a log.
const LOG_BYTES_MAX: u64 = 64 << 10;

/// Query parameters for the package list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::dashboard) struct Wanted {
    /// Part of a package name, or a prefix of an action id.
    q: String,
    /// The verdict to show. If empty, all are shown.
    outcome: String,
    part: usize,
}

/// Renders the list of packages.
pub(in crate::dashboard) fn list(
    survey: &Survey,
    names: &Arc<PeerNames>,
    wanted: &Wanted,
) -> Markup {
    const OUTCOMES: [&str; 4] = ["accepted", "pending", "disputed", "untrusted"];
    let unknown = Name::unknown();
    let peer_name =
        |package: &Package| names.get(&package.action).filter(|_| package.name == unknown);
    let is_wanted = |package: &&Package| {
        (wanted.outcome.is_empty() || results::outcome_name(&package.outcome) == wanted.outcome)
            && (wanted.q.is_empty()
                || package.name.as_str().contains(&wanted.q)
                || peer_name(package).is_some_and(|name| name.as_str().contains(&wanted.q))
                || package.action.to_string().starts_with(&wanted.q))
    };
    let found: Vec<_> = survey.packages.iter().filter(is_wanted).collect();
    let Part { shown, number, total } = part(&found, wanted.part);
    let unnamed = shown.iter().filter(|package| package.name == unknown);
    names.look_up(unnamed.map(|package| package.action));
    let row = |package: &&Package| {
        let name = match peer_name(package) {
            Some(name) => html! { span.dim { (Plain(name.as_str())) " (according to a peer)" } },
            None => page::package(&package.name),
        };
        html! {
            td { a href={ "/packages/" (package.action) } { (name) } }
            td { (outcome(&package.outcome)) }
            td { (Plain(&package.reasons)) }
            td.number { (package.votes) }
            td { (page::action(&package.action.to_string())) }
        }
    };
    let rows: Vec<_> = shown.iter().map(row).collect();
    let query: String = url::form_urlencoded::Serializer::new(String::new())
        .append_pair("q", &wanted.q)
        .append_pair("outcome", &wanted.outcome)
        .finish();
    html! {
        p.lead { "These are the builds that this node has heard of, and what your policy says about each." }
        form method="get" action="/packages" role="search" {
            label { "Name or action" input type="search" name="q" value=(Plain(&wanted.q)) maxlength="128"; }
            label {
                "Verdict"
                select name="outcome" {
                    option value="" { "all" }
                    @for word in OUTCOMES { option value=(word) selected[word == wanted.outcome] { (word) } }
                }
            }
            button { "Show" }
        }
        p { (found.len()) " found. Names from peers are not verified." }
        (page::table("Packages", &["Package", "Verdict", "Reason", "Votes", "Action"], &rows))
        (page::parts(&format!("/packages?{query}&part="), number, total))
    }
}

/// Renders the page for one package.
pub(in crate::dashboard) fn show(
    survey: &Survey,
    store: &Store,
    action: &ActionId,
) -> Result<(String, Markup), CliError> {
    let package = displayed_name(store, action)?;
    let verdict = survey.judgement.verdict(action, &package_name(store, action)?)?;
    let dispute = survey.judgement.dispute(action)?;
    let log = log(store, action)?;
    let body = html! {
        p.lead { "Under your policy, this build is " (outcome(&verdict.outcome)) ". " (Plain(results::reasons(&verdict))) }
        @if let Some(next) = next_step(&verdict, true) { p.sentence { (page::prose(&next)) "." } }
        @if !dispute.sides.is_empty() { h2 { "Results" } (results::cards(&dispute)) }
        @if !dispute.severities.is_empty() {
            p { a href={ "/disagreements/" (action) } { "Compare the outputs" } }
        }
        details { summary { "The votes under your policy" } (page::lines(&explain(action, &package, &verdict))) }
        p.dim { "The action of this build is " code { (action) } "." }
        @if let Some(log) = log {
            h2 { "Log" }
            p { "The end of the log from the latest execution on this machine." }
            (page::log("Log", &log, 500))
        }
    };
    Ok((format!("Votes on {}", page::title(&package)), body))
}

/// Returns the end of an action's log.
fn log(store: &Store, action: &ActionId) -> Result<Option<Vec<u8>>, CliError> {
    let mut file = match File::open(store.log_path(action)) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(LOG_BYTES_MAX)))?;
    let mut end = Vec::new();
    file.take(LOG_BYTES_MAX).read_to_end(&mut end)?;
    Ok(Some(end))
}
