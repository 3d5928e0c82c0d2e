//! The verdicts on packages, and the standings of builders. Neither needs a scan of all statements.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use node::{
    attest,
    judgement::TrustState,
    machine::{
        Call,
        votes::{
            listings,
            summaries::{self, Row},
        },
    },
};
use protocol::id::ActionId;
use report::{
    disputes::{Equivocator, equivocations},
    exit::CliError,
    findings::{self, Finding},
    standings::{self, Standings},
};
use store::Store;
use trust::group::Document;

/// Maximum number of disagreements. Only the most serious ones are kept.
const DISPUTES_MAX: usize = 5_000;

/// Interval at which a page gets the verdicts that have been reached so far.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The facts that every page needs.
pub(super) struct Board {
    /// The roster, policy and statements that the verdicts are based on.
    pub(super) judgement: TrustState,
    pub(super) group: Option<Document>,
    /// The pinned and the installed programs.
    pub(super) programs: Vec<Row>,
    /// The steps of those programs.
    pub(super) steps: BTreeSet<ActionId>,
    pub(super) equivocations: Vec<Equivocator>,
    /// The disagreements, most serious first.
    pub(super) disputes: Vec<Finding>,
    pub(super) standings: Standings,
    pub(super) last_signatures: std::collections::BTreeMap<protocol::name::Name, Option<u64>>,
    /// `true` while the store has only those statements of the group that the programs need.
    pub(super) is_partial: bool,
}

impl Board {
    pub(super) fn take(
        call: &Call,
        store: &Arc<Store>,
        show_first: Option<&dyn Fn(Self) -> bool>,
    ) -> Result<Self, CliError> {
        let call = call.unattended().within_store();
        let mut board = Self::without_names(&call, store)?;
        // The first search for the names can take long.
        if let Some(show) = show_first.filter(|_| !board.disputes.is_empty()) {
            show(std::mem::replace(&mut board, Self::without_names(&call, store)?));
        }
        findings::add_labels(&call, store, &board.judgement, &mut board.disputes)?;
        Ok(board)
    }

    fn without_names(call: &Call, store: &Arc<Store>) -> Result<Self, CliError> {
        let judgement = call.judgement(store, None)?;
        let mut disputes = findings::all(store, &judgement)?;
        let standings = standings::all(&judgement, &disputes);
        disputes.truncate(DISPUTES_MAX);
        let mut programs = Vec::new();
        let mut steps = BTreeSet::new();
        for listing in listings::programs(call)? {
            let package = listings::judge(call, &judgement, &listing)?;
            let fault = node::machine::votes::programs::judge(call, store, &judgement, &listing)?;
            let signed = summaries::for_signed_program(call, &judgement, &listing)
                .filter(|_| package.is_none() && fault.is_none());
            let (summary, actions) = signed.unwrap_or_else(|| {
                (summaries::for_program(&listing, package.as_ref(), fault), Vec::new())
            });
            steps.extend(actions);
            steps.extend(package.iter().flat_map(|package| &package.steps).map(|step| step.action));
            programs.push(Row { listing, summary: Some(summary), is_current: true });
        }
        let equivocations = equivocations(&judgement, store)?;
        let group = call.machine.group()?;
        let is_partial = summaries::has_excerpts(call, store)?;
        let mut last_signatures = std::collections::BTreeMap::new();
        for name in standings.keys() {
            last_signatures
                .insert(name.clone(), standings::last_signature(&judgement, store, name)?);
        }
        Ok(Self {
            judgement,
            last_signatures,
            group,
            programs,
            steps,
            equivocations,
            disputes,
            standings,
            is_partial,
        })
    }

    pub(super) fn disagreements(&self) -> usize {
        self.disputes.len() + self.equivocations.len()
    }
}

/// The packages of the group.
#[derive(Default)]
pub(super) struct Catalogue {
    pub(super) current: Vec<Row>,
    /// The packages of the next set, while its delay lasts.
    pub(super) waiting: Vec<Row>,
    /// The steps of all those packages. `None` until each has been judged.
    pub(super) steps: Option<BTreeSet<ActionId>>,
}

impl Catalogue {
    pub(super) fn take(
        call: &Call,
        store: &Arc<Store>,
        show: &dyn Fn(Self) -> bool,
    ) -> Result<Self, CliError> {
        let call = call.unattended();
        let Some(group) = call.machine.group()? else {
            return Ok(Self { steps: Some(BTreeSet::new()), ..Self::default() });
        };
        // The overview shows the faults of mirrors, and the store's votes still count.
        let _ = call.refresh_unless_recent(store, node::sync::Depth::Reports);
        let begun = attest::now();
        let taken = call.offline().current_set()?;
        let set = taken.as_ref().unwrap_or(group.packages(begun));
        let next = group.packages(u64::MAX);
        // On a busy node, the first verdicts are outdated before the last ones are reached.
        let is_done = |row: &Row| {
            row.is_current || row.summary.as_ref().is_some_and(|summary| summary.judged >= begun)
        };
        loop {
            let current = summaries::summarize(&call, store, set, PROGRESS_INTERVAL)?;
            let waiting = match set == next {
                true => Vec::new(),
                false => summaries::summarize(&call, store, next, PROGRESS_INTERVAL)?,
            };
            let rows = || current.iter().chain(&waiting);
            let is_finished = rows().all(is_done);
            let remembered =
                rows().filter_map(|row| listings::remembered_actions(&call, &row.listing));
            let steps = is_finished
                .then(|| remembered.flat_map(|known| Vec::from_iter(known.actions())).collect());
            let catalogue = Self { current, waiting, steps };
            if is_finished {
                return Ok(catalogue);
            }
            if !show(catalogue) {
                return Ok(Self::default());
            }
        }
    }
}
