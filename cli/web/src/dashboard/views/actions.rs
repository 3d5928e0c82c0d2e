//! The builds that belong to no known package, and the `/packages/act:…` page.

use std::{
    fs::File,
    io::{Read as _, Seek as _, SeekFrom},
    sync::Arc,
};

use maud::{Markup, html};
use node::{
    judgement::package_name,
    machine::{Call, votes::listings},
};
use protocol::{id::ActionId, name::Name};
use report::{exit::CliError, findings::Finding, verdict::explain};
use store::Store;

use super::{Part, View, outcome, part};
use crate::dashboard::{
    inventory::Build,
    names::PeerNames,
    page::{self, Plain},
    results,
};

/// Maximum number of bytes to show from the end of a log.
const LOG_BYTES_MAX: u64 = 64 << 10;

/// The builds to list.
pub(super) struct Filter<'f> {
    /// Part of a name, or a prefix of an action id.
    pub(super) text: &'f str,
    /// The verdict to show. If empty, all are shown.
    pub(super) outcome: &'f str,
    pub(super) part: usize,
}

/// Renders the builds that are no step of a listed package. A search for an action finds all.
pub(super) fn list(
    view: &View<'_>,
    names: Option<&Arc<PeerNames>>,
    wanted: &Filter<'_>,
    follows_packages: bool,
) -> Markup {
    let steps = view.catalogue.and_then(|catalogue| catalogue.as_ref().ok()?.steps.as_ref());
    let Some((inventory, steps)) = view.inventory.zip(steps) else {
        return html! { p.dim role="status" { "Other builds appear when the store has been scanned." } };
    };
    let unknown = Name::unknown();
    let peer_name = |build: &Build| names?.get(&build.action).filter(|_| build.name == unknown);
    let is_step =
        |build: &Build| steps.contains(&build.action) || view.board.steps.contains(&build.action);
    let has_text = |build: &Build| match wanted.text.starts_with("act:") {
        true => build.action.to_string().starts_with(wanted.text),
        false => {
            !is_step(build)
                && peer_name(build).as_ref().unwrap_or(&build.name).as_str().contains(wanted.text)
        }
    };
    let has_outcome = |build: &Build| {
        wanted.outcome.is_empty() || results::outcome_name(&build.outcome) == wanted.outcome
    };
    let found = Vec::from_iter(
        inventory.builds.iter().filter(|build| has_outcome(build) && has_text(build)),
    );
    let Part { shown, number, total } = part(&found, wanted.part);
    let unnamed = shown.iter().filter(|build| build.name == unknown).map(|build| build.action);
    if let Some(names) = names {
        names.look_up(unnamed);
    }
    let row = |build: &&Build| {
        let name = match peer_name(build) {
            Some(name) => html! { span.dim { (Plain(name.as_str())) " (according to a peer)" } },
            None => page::package(&build.name),
        };
        html! {
            td { a href={ "/packages/" (build.action) } { (name) } }
            td { (outcome(&build.outcome)) }
            td { (Plain(&build.reasons)) }
            td.number { (build.votes) }
            td { (page::action(&build.action.to_string())) }
        }
    };
    let query: String = url::form_urlencoded::Serializer::new(String::new())
        .append_pair("q", wanted.text)
        .append_pair("outcome", wanted.outcome)
        .finish();
    html! {
        @if !found.is_empty() || !follows_packages {
            h2 { @if view.rows().next().is_some() { "Other builds" } @else { "Builds" } }
            p { (found.len()) " found. Names from peers are not verified." }
            (page::table("Builds", &["Name", "Verdict", "Reason", "Votes", "Action"], &Vec::from_iter(shown.iter().map(row))))
            (page::parts(&format!("/packages?{query}&part="), number, total))
        }
    }
}

/// Returns the statements about an action, and the name under which the policy judges it.
pub(super) fn find(
    view: &View<'_>,
    call: &Call,
    action: &ActionId,
) -> Result<(Finding, Name), CliError> {
    let trust = &view.board.judgement;
    let mut finding = Finding::new(view.store, *action, trust.dispute(action)?)?;
    let mut name = package_name(view.store, action)?;
    listings::search(call, trust, [*action].into(), |package, _| {
        finding.set_label(listings::Label::new(&package, action));
        package.step_with_action(action).inspect(|step| name = step.name.clone());
    })?;
    Ok((finding, name))
}

/// Renders the page for one action.
pub(in crate::dashboard) fn show(
    view: &View<'_>,
    call: &Call,
    action: &ActionId,
) -> Result<(String, Markup), CliError> {
    let (finding, name) = find(view, call, action)?;
    let verdict = view.board.judgement.verdict(action, &name)?;
    let dispute = finding.dispute();
    let log = log(view.store, action)?;
    let body = html! {
        p.lead { "Under your policy, this build is " (outcome(&verdict.outcome)) ". " (Plain(results::reasons(&verdict))) }
        @if !dispute.severities.is_empty() {
            p { a href={ "/disagreements/" (action) } { "Compare the outputs" } }
        } @else if verdict.accepted().is_none() && view.store.realisation(action)?.is_none() {
            p { "To build it on this machine, run " code { "assize audit reproduce " (action) } "." }
        }
        @if !dispute.sides.is_empty() { h2 { "Results" } (results::cards(dispute, &view.board.standings)) }
        details { summary { "The votes under your policy" } (page::lines(&explain(action, &finding.disagreement.package, &verdict))) }
        p.dim { "The action of this build is " code { (action) } "." }
        @if let Some(log) = log {
            h2 { "Log" }
            p { "The end of the log from the latest execution on this machine." }
            (page::log("Log", &log, 500))
        }
    };
    Ok((format!("Votes on {}", page::title(&finding)), body))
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
