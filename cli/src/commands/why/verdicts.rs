//! Prints the verdicts on a package or an action.

use std::{collections::BTreeMap, process::ExitCode, sync::Arc};

use node::{
    control::NodeClient,
    install_records::FaultKind,
    judgement::package_name,
    machine::{
        Call,
        inspect::namesakes::Search,
        list_sources,
        own_vote::needs_own_vote,
        prebuilt, ran_without_outputs,
        votes::{
            listings::Label,
            packages::{JudgedPackage, Status, Step},
            programs::SignedVerdict,
        },
    },
    namesake::{Maker, Namesake},
    provenance::JudgedProvenance,
};
use protocol::id::ActionId;
use report::{
    checkout,
    exit::{CliError, Code},
    findings, namesakes,
    output::{self, Line},
    packages, provenance,
    standings::{self, BuilderStanding},
    verdict::{exit_code, explain, explain_beside_own_build, mark, next_step},
};
use serde_json::{Value, json};
use store::Store;
use trust::verdict::{Outcome, Verdict};

use super::{
    layout::{self, Layout, Situation},
    steps::{by_cluster, print_all},
};
use crate::context::Context;

/// Maximum size of a source that is downloaded to explain a difference, in bytes.
const DOWNLOAD_BYTES_MAX: u64 = 32 << 20;

const AUDIT_HINT: &str = "run `assize audit reproduce` to find out who is right, and `assize audit diff` to see what differs";

const OWN_BUILD_HINT: &str = "this machine has built it too; run `assize audit show` to see who is wrong, and `assize audit diff` to see what differs";

pub(super) struct Explainer<'e> {
    pub(super) context: &'e Context,
    pub(super) call: &'e Call,
    pub(super) store: &'e Arc<Store>,
    /// `true` to list all steps.
    pub(super) all: bool,
}

impl Explainer<'_> {
    pub(super) fn package(&self, package: &JudgedPackage) -> Result<ExitCode, CliError> {
        let Self { context, call, store, all } = *self;
        let Some(deciding) = package.deciding_step() else { return Ok(Code::Pending.into()) };
        let prebuilt = package.root().and_then(|root| root.about.prebuilt.as_ref());
        let prebuilt_files = prebuilt::find_in(self.call, &package.origin, &package.evaluation);
        let last = reachable_last_step(package);
        let namesake = self.namesake(package)?;
        let layout = layout::decide(Situation {
            all,
            json: context.json,
            reaches_last_step: last.is_some(),
            is_contested: deciding.is_contested(),
        });

        if !context.json {
            let origins = report::prebuilt::explained(&prebuilt_files).into_iter().map(Line::new);
            // The list has one line for each step, so everything else goes to stderr then.
            if layout == Layout::List {
                let lines = self.opening(package, deciding)?.into_iter().chain(origins);
                for line in lines {
                    context.tell(&line.paint());
                }
            } else {
                self.print_step(package, deciding)?;
                print_lines(origins)?;
            }
            print_lines(namesake.iter().flat_map(namesakes::brief).map(Line::new))?;
        }

        let code = match (layout, last) {
            (Layout::OneStep, Some(last)) => {
                let data = json!({
                    "action": last.action.to_string(),
                    "package": last.name,
                    "version": package.version(),
                    "status": package.status(),
                    "prebuilt": prebuilt,
                    "prebuiltFiles": prebuilt_files,
                    "verdict": last.verdict,
                    "namesake": namesake,
                });
                self.print_json(&last.action, data)?;
                exit_code(&last.verdict.outcome)
            }
            (Layout::OneStep, None) => exit_code(&deciding.verdict.outcome),
            (Layout::List, _) => {
                let resolution =
                    call.machine.resolve(&call.judgement(store, None)?, &package.evaluation)?;
                print_all(
                    context,
                    &resolution,
                    &call.cluster_results(store, &package.evaluation)?,
                    all,
                )?
            }
        };

        self.advise(package, deciding, namesake, layout)?;
        Ok(if package.status() == Status::Disputed { Code::Disputed.into() } else { code })
    }

    /// Explains a program by the signed results that the store has.
    pub(super) fn signed(&self, program: &SignedVerdict) -> Result<ExitCode, CliError> {
        let SignedVerdict { command, version, package, action, verdict, fault } = program;
        let status = match fault {
            Some(FaultKind::False | FaultKind::Overruled | FaultKind::Disputed) => Status::Disputed,
            Some(FaultKind::Unaccepted) => Status::Pending,
            _ if verdict.accepted().is_some() => Status::Accepted,
            _ => Status::Pending,
        };
        let data = json!({
            "action": action.to_string(),
            "package": package,
            "version": version,
            "status": status,
            "verdict": verdict,
        });
        self.print_json(action, data)?;

        if !self.context.json {
            let (style, word) = packages::mark(status);
            let title = Line::styled(style, word).and(format!("  {command}  {action}"));
            print_lines(
                [title].into_iter().chain(explain(action, package, verdict).into_iter().skip(1)),
            )?;
        }
        self.context.tell(
            "note: this rests on the members' signed results; the votes for each step need the network",
        );

        Ok(match status {
            Status::Accepted => ExitCode::SUCCESS,
            Status::Disputed => Code::Disputed.into(),
            _ => Code::Pending.into(),
        })
    }

    /// Prints the hint that ends an explanation.
    fn advise(
        &self,
        package: &JudgedPackage,
        deciding: &Step,
        namesake: Option<Namesake>,
        layout: Layout,
    ) -> Result<(), CliError> {
        let Self { context, call, .. } = *self;
        if lacks_votes(package) && !needs_own_vote(&deciding.verdict) {
            let differences = call.uncommitted_inputs(&package.origin, &package.evaluation);
            for note in checkout::describe(&differences) {
                context.tell(&format!("note: {note}"));
            }
            if checkout::commit_helps(&differences) {
                context.tell(&output::hint(&context.hints.complete(
                    "run `assize why --commit` to see the votes for the commit as it is in Git",
                )));
            }
            if !differences.is_empty() {
                return Ok(());
            }
        }

        // If the installed program is overruled, the warning about it has already said what to do.
        if context.json || package.is_overruled() {
            return Ok(());
        }

        // Asking a builder for a vote is useless if they build the package from other inputs.
        let builders_have_other_inputs = matches!(
            namesake,
            Some(Namesake { maker: Maker::Builder { .. } | Maker::Group { .. }, .. })
        );
        if deciding.is_contested() && self.store.realisation(&deciding.action)?.is_some() {
            self.hint(OWN_BUILD_HINT);
        } else if package.status().is_contested() {
            self.hint(AUDIT_HINT);
        } else if namesake.as_ref().is_some_and(namesakes::is_long) {
            self.hint("run `assize audit diff` to see all differences");
        } else if !builders_have_other_inputs && layout == Layout::OneStep {
            self.print_next_step(&deciding.action, &deciding.verdict)?;
        }
        Ok(())
    }

    /// Prints the opening, and then the policy and the votes.
    fn print_step(&self, package: &JudgedPackage, step: &Step) -> Result<(), CliError> {
        let own = self.store.realisation(&step.action)?.map(|built| built.outputs);
        let votes = explain_beside_own_build(&step.action, &step.name, &step.verdict, own.as_ref())
            .into_iter()
            .skip(1);
        print_lines(self.opening(package, step)?.into_iter().chain(votes))
    }

    /// Returns the verdict on a step, its reason, and the faults of its builders.
    fn opening(&self, package: &JudgedPackage, step: &Step) -> Result<Vec<Line>, CliError> {
        let mut first = explain(&step.action, &step.name, &step.verdict).remove(0);
        first.parts.truncate(1);
        if package.is_overruled() {
            let (style, word) = packages::mark(Status::Disputed);
            first = Line::styled(style, word);
        }

        let name = Label::new(package, &step.action).package;
        let mut lines = vec![
            first.and(format!("  {name}  {}", step.action)),
            Line::new(packages::reason(package, step)),
        ];

        let trust = self.call.judgement(self.store, None)?;
        let standings = standings::all(&trust, &findings::all(self.store, &trust)?);
        for name in step.voters().chain(step.dissenters()) {
            let fault = standings.get(name).and_then(BuilderStanding::fault);
            lines.extend(fault.map(|fault| standings::named(name, fault)));
        }
        Ok(lines)
    }

    /// Looks for a build of the same name that has the missing votes, or that was made here.
    fn namesake(&self, package: &JudgedPackage) -> Result<Option<Namesake>, CliError> {
        let Self { call, store, .. } = *self;
        if !lacks_votes(package) {
            return Ok(None);
        }

        let node = if call.is_offline() { None } else { self.node() };
        let trust = &call.judgement(store, None)?;
        let search =
            Search { call, store, trust, node: node.as_ref(), download_max: DOWNLOAD_BYTES_MAX };
        let voted = search.voted(package)?;
        if voted.is_none() && package.last_step().is_none_or(|last| last.outputs.is_none()) {
            return Ok(search.earlier(package)?);
        }
        Ok(voted)
    }

    /// Explains the verdict on an action, and on the actions that it was built from. `is_brief`
    /// leaves out the sources of a known package.
    pub(super) fn action(
        &self,
        root: ActionId,
        package: Option<&JudgedPackage>,
        is_brief: bool,
    ) -> Result<ExitCode, CliError> {
        let Self { context, call, store, all } = *self;
        let known = package.and_then(|package| Some((package, package.step_with_action(&root)?)));
        if is_brief
            && !all
            && !context.json
            && let Some(package) = package
            && package.last_step().is_some_and(|last| last.action == root)
        {
            return self.package(package);
        }

        let (mut judged, name) = match known {
            Some((package, step)) => (package.provenance(step), step.name.clone()),
            None => {
                call.require_whole_feeds(store)?;
                let trust = call.judgement(store, None)?;
                (
                    call.judge_provenance(store, self.node(), &trust, root)?,
                    package_name(store, &root)?,
                )
            }
        };
        let sources =
            list_sources(&call.judgement(store, None)?, std::mem::take(&mut judged.sources))?;

        let verdict = &judged.verdicts[&root];
        let open = judged.open_verdicts();
        let data = json!({
            "action": root.to_string(),
            "package": name,
            "verdict": verdict,
            "accepted": judged.outputs.is_some(),
            "open": BTreeMap::from_iter(open.iter().map(|(id, verdict)| (id.to_string(), *verdict))),
            "sources": sources,
        });
        self.print_json(&root, data)?;

        if !context.json {
            match known {
                Some((package, step)) => self.print_step(package, step)?,
                None => print_lines(explain(&root, &name, verdict))?,
            }
            self.print_dependencies(root, &judged, package)?;
            let gaps = provenance::gaps(&judged);
            for line in gaps.iter().chain(&provenance::describe(&sources)) {
                output::say(line)?;
            }
            self.print_next_step(&root, verdict)?;
        }

        Ok(match (&judged.outputs, &verdict.outcome) {
            // The action has enough votes, but its inputs do not.
            (None, Outcome::Accepted { .. }) => Code::Pending.into(),
            (_, outcome) => exit_code(outcome),
        })
    }

    /// Prints the verdicts that keep `root` from being accepted, or with `--all`, the verdict on
    /// every action that it was built from.
    fn print_dependencies(
        &self,
        root: ActionId,
        judged: &JudgedProvenance,
        package: Option<&JudgedPackage>,
    ) -> Result<(), CliError> {
        let open = judged.open_verdicts();
        for (id, verdict) in &judged.verdicts {
            let is_shown = *id != root && (self.all || open.contains_key(id));
            if !is_shown {
                continue;
            }

            let (style, sign, _) = mark(&verdict.outcome);
            let step = package.and_then(|package| package.step_with_action(id));
            let step = step.map(|step| format!("{} ", step.name)).unwrap_or_default();
            output::say(&format!("{} {step}{id}: {verdict}", style.paint(sign)))?;
        }
        Ok(())
    }

    /// Connects to the running node. Most users run none, so a failure to connect is expected.
    fn node(&self) -> Option<NodeClient> {
        NodeClient::connect(self.store.home()).ok()
    }

    /// Does nothing without `--json`.
    fn print_json(&self, action: &ActionId, mut data: Value) -> Result<(), CliError> {
        if !self.context.json {
            return Ok(());
        }

        if let Some(url) = self.call.executor_of(self.store, action)? {
            data["executor"] = url.into();
        }
        Ok(output::json("why", &data)?)
    }

    fn hint(&self, text: &str) {
        output::print_error(&output::hint(
            &self.context.kept.add_to(&self.context.hints.complete(text)),
        ));
    }

    fn print_next_step(&self, action: &ActionId, verdict: &Verdict) -> Result<(), CliError> {
        let Self { context, call, store, .. } = *self;
        let lacks_votes = matches!(verdict.outcome, Outcome::Pending | Outcome::Untrusted);
        let node = self.node();

        if let Some(url) = call.executor_of(store, action)? {
            output::say(&by_cluster(&url))?;
        } else if verdict.accepted().is_none() && ran_without_outputs(store, action)? {
            context.tell(&format!(
                "the action was executed here, but has no outputs; run `assize log {action}` to see its log"
            ));
        } else if lacks_votes && !needs_own_vote(verdict) && context.machine.group()?.is_some() {
            context.tell(&output::hint(
                "run `assize group show` to see when each member has last voted",
            ));
        } else if let Some(next) = next_step(verdict, node.is_some()) {
            if let Some(node) = &node {
                call.report_absent(node)?;
            }
            self.hint(&next);
        }
        Ok(())
    }
}

/// Returns the last step of a package, if every other step is accepted or was built here.
fn reachable_last_step(package: &JudgedPackage) -> Option<&Step> {
    let last = package.last_step()?;
    let has_inputs =
        package.steps.iter().all(|step| step.source.is_some() || step.action == last.action);
    if has_inputs { Some(last) } else { None }
}

fn lacks_votes(package: &JudgedPackage) -> bool {
    matches!(package.status(), Status::Pending | Status::Untrusted | Status::BuiltHere)
}

fn print_lines(lines: impl IntoIterator<Item = Line>) -> Result<(), CliError> {
    for line in lines {
        line.print_data()?;
    }
    Ok(())
}
