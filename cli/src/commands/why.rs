//! `assize why`: explains a verdict.

use std::{collections::BTreeMap, path::Path, process::ExitCode, sync::Arc};

use node::{
    control::NodeClient,
    eval::{Evaluation, Mode},
    judgement::{TrustState, package_name},
    machine::{
        Call, finding, list_sources,
        origins::{self, Wanted},
        pinning, ran_without_outputs, single_root,
    },
    profile::Installed,
    substitute,
};
use protocol::id::{ActionId, NarHash};
use report::{
    Context,
    exit::{CliError, Code},
    output::{self, Line, Style},
    provenance,
    verdict::{exit_code, explain, mark, next_step},
};
use serde_json::{Value, json};
use store::{PrefixMatch, Store};
use trust::{
    resolve::{NodeState, OutputSource, Resolution},
    verdict::{Outcome, Verdict},
};

use crate::args::ProjectArgs;

/// Explain why outputs are accepted, disputed or pending
///
/// Uses the statements in the local store and on the group's mirrors. Exits with 0 if the outputs
/// are accepted, with 10 if votes are missing, and with 11 if builders disagree.
///
/// For an action (`act:…`), also judges everything that it was built from, and lists the sources.
/// If a node is running, unknown actions are requested from its peers. An output or a file
/// stands for the action that has produced it.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize why lua", "assize why lua --all"))]
pub(crate) struct Why {
    #[command(flatten)]
    subject: Subject,

    /// Also show the status of all dependencies
    #[arg(long)]
    all: bool,
    /// Run without network access
    #[arg(long)]
    offline: bool,
}

/// The package or action whose verdict is explained.
#[derive(clap::Args, Debug)]
pub(crate) struct Subject {
    /// Attribute of the project, installed command, action (`act:…`), output (`nar:…`), or a file from an output
    #[arg(value_name = "ATTR|act:…|nar:…|FILE", default_value = "", hide_default_value = true)]
    target: String,

    #[command(flatten)]
    project: ProjectArgs,
}

impl Why {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        self.subject.explain(context, None, self.all)
    }
}

impl Subject {
    /// Prints the verdict with its reasons, and returns its exit code. `policy` replaces the
    /// configured policy. With `all`, prints the status of all dependencies instead.
    pub(super) fn explain(
        &self,
        context: &Context,
        policy: Option<Value>,
        all: bool,
    ) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let mut request = context.machine.default_request();
        request.policy = policy;
        let call = &context.machine.call(request);
        call.ask_mirrors(&store)?;
        let judgement = call.judgement(&store, None)?;
        if self.target.starts_with("act:") {
            let action = call.find_action(&store, &self.project.get(), &self.target)?;
            return explain_action(context, call, &store, &judgement, action, all);
        }
        if self.target.starts_with("nar:") {
            return explain_output(
                context,
                call,
                &store,
                &Wanted::Output(find_nar(&store, &self.target)?),
                all,
            );
        }
        if let Some(pinned) = pinning::pinned(&context.machine, &self.project.get(), &self.target)?
        {
            return explain_installed(context, call, &store, &pinned, all);
        }
        let path = Path::new(&self.target);
        let evaluation = match call.evaluate(&self.project.get(), Some(&self.target), Mode::Build) {
            Err(error)
                if path.is_file()
                    && (error.is_missing() || self.target.contains(['/', '\\', '.'])) =>
            {
                return explain_output(
                    context,
                    call,
                    &store,
                    &Wanted::File(&crate::artefact::read(path)?),
                    all,
                );
            }
            Err(error)
                if error.is_missing()
                    && let Some(it) = finding::installed(&context.machine, &self.target) =>
            {
                return explain_installed(context, call, &store, &it, all);
            }
            evaluated => evaluated?.1,
        };
        explain_package(context, call, &store, &judgement, &evaluation, &self.target, all)
    }
}

/// Explains the installed bytes, which the package may no longer give.
fn explain_installed(
    context: &Context,
    call: &Call,
    store: &Arc<Store>,
    program: &Installed,
    all: bool,
) -> Result<ExitCode, CliError> {
    let mut call = call.clone();
    let mut attribute = program.from.attribute.clone();
    if let Ok(author) = attribute.parse() {
        call = call.trusting(&author)?;
        attribute = author.reference().to_string();
    }
    let trust = call.judgement(store, None)?;
    if let Ok((_, evaluation)) =
        call.evaluate(&(&program.from).into(), Some(&attribute), Mode::Build)
    {
        let resolution = call.machine.resolve(&trust, &evaluation)?;
        let mut outputs =
            resolution.nodes.iter().filter(|it| it.root).filter_map(|it| it.state.outputs());
        if outputs.any(|it| it.values().any(|it| it.nar == program.nar)) {
            return explain_package(context, &call, store, &trust, &evaluation, &attribute, all);
        }
    }
    explain_output(context, &call, store, &Wanted::Output(program.nar), all)
}

fn explain_package(
    context: &Context,
    call: &Call,
    store: &Arc<Store>,
    judgement: &TrustState,
    evaluation: &Evaluation,
    attribute: &str,
    all: bool,
) -> Result<ExitCode, CliError> {
    let only = single_root(evaluation, attribute)?;
    let prebuilt = &only.about.prebuilt;
    if let Some(origin) = prebuilt.as_ref().filter(|_| !context.json) {
        let note = format!("prebuilt: {origin}. Votes do not prove that it matches its source");
        output::say(&output::plain(&note))?;
    }
    let remote = call.cluster_results(store, evaluation)?;
    let action = match all {
        true => None,
        false => judgement.resolve_action(&evaluation.derivations, only.derivation)?,
    };
    let Some(action) = action else {
        return print_all(context, &context.machine.resolve(judgement, evaluation)?, &remote);
    };
    let package = only.name.clone();
    let verdict = judgement.judge(&action, &package)?;
    let action = action.id();
    if context.json {
        let data = json!({ "action": action.to_string(), "package": package, "prebuilt": prebuilt, "verdict": verdict });
        print_json(context, store, &action, data)?;
    } else {
        explain(&action, &package, &verdict).iter().try_for_each(Line::print_data)?;
        print_next_step(context, store, &action, &verdict)?;
    }
    Ok(exit_code(&verdict.outcome))
}

/// Parses the hash of an archive, or completes one that this machine has built.
fn find_nar(store: &Store, text: &str) -> Result<NarHash, CliError> {
    match (text.parse(), store.find_prefix(text)?) {
        (Ok(nar), _) | (_, PrefixMatch::Nar(nar)) => Ok(nar),
        (Err(error), _) => {
            Err(CliError::from_error(Code::NotFound, &error).hint("use the whole hash"))
        }
    }
}

/// Explains the action that has produced an output. Fails if another output of it is accepted.
fn explain_output(
    context: &Context,
    call: &Call,
    store: &Arc<Store>,
    wanted: &Wanted<'_>,
    all: bool,
) -> Result<ExitCode, CliError> {
    let origin = origins::find(call, store, wanted)?.ok_or_else(|| {
        CliError::new(Code::NotFound, "no known build has produced these bytes")
            .hint("run `assize verify FILE SOURCE` to get the outputs of a file's source")
    })?;
    context.tell(&format!("{} is an output of {}", origin.nar, origin.action));
    let trust = call.judgement(store, None)?;
    match explain_action(context, call, store, &trust, origin.action, all)? {
        code if origin.is_used || code != ExitCode::SUCCESS => Ok(code),
        _ => {
            Err(CliError::new(Code::Disputed, format!("{} is not the accepted output", origin.nar))
                .hint(format!("run `assize audit diff {}` to compare the outputs", origin.action)))
        }
    }
}

fn print_json(
    context: &Context,
    store: &Arc<Store>,
    action: &ActionId,
    mut data: Value,
) -> Result<(), CliError> {
    if let Some(url) = context.machine.executor_of(store, action)? {
        data["executor"] = url.into();
    }
    Ok(output::json("why", &data)?)
}

fn by_cluster(url: &str) -> String {
    output::plain(&format!("executed by your cluster {url}; not a vote"))
}

fn print_next_step(
    context: &Context,
    store: &Arc<Store>,
    action: &ActionId,
    verdict: &Verdict,
) -> Result<(), CliError> {
    if let Some(url) = context.machine.executor_of(store, action)? {
        output::say(&by_cluster(&url))?;
    } else if verdict.accepted().is_none() && ran_without_outputs(store, action)? {
        context.tell(&format!(
            "the action was executed here, but has no outputs; run `assize log {action}` to see its log"
        ));
    } else if matches!(verdict.outcome, Outcome::Pending | Outcome::Untrusted)
        && context.machine.group()?.is_some()
    {
        context
            .tell(&output::hint("run `assize group show` to see when each member has last voted"));
    } else if let Some(next) =
        next_step(verdict, NodeClient::connect(context.machine.home()).is_ok())
    {
        NodeClient::connect(context.machine.home())
            .iter()
            .try_for_each(|it| context.machine.report_absent(it))?;
        let next = context.hints.complete(&next);
        output::print_error(&format!("{}: {next}", Style::Hint.paint("hint")));
    }
    Ok(())
}

/// Explains the verdict on an action, and on the actions that it was built from. Shows only those
/// that are not accepted, unless `all` is set.
fn explain_action(
    context: &Context,
    call: &Call,
    store: &Arc<Store>,
    trust: &TrustState,
    root: ActionId,
    all: bool,
) -> Result<ExitCode, CliError> {
    let node = NodeClient::connect(context.machine.home()).ok();
    let mut judged = call.judge_provenance(store, node, trust, root)?;
    let sources = list_sources(trust, std::mem::take(&mut judged.sources))?;
    let verdict = &judged.verdicts[&root];
    let package = package_name(store, &root)?;
    if context.json {
        let open: BTreeMap<_, _> =
            judged.open_verdicts().iter().map(|(id, verdict)| (id.to_string(), *verdict)).collect();
        print_json(
            context,
            store,
            &root,
            json!({
                "action": root.to_string(),
                "package": package,
                "verdict": verdict,
                "accepted": judged.outputs.is_some(),
                "open": open,
                "sources": sources,
            }),
        )?;
    } else {
        explain(&root, &package, verdict).iter().try_for_each(Line::print_data)?;
        let others = match all {
            true => judged.verdicts.iter().map(|(id, verdict)| (*id, verdict)).collect(),
            false => judged.open_verdicts(),
        };
        for (id, verdict) in others.into_iter().filter(|(id, _)| *id != root) {
            let (style, sign, _) = mark(&verdict.outcome);
            output::say(&format!("{} {id}: {verdict}", style.paint(sign)))?;
        }
        let gaps = provenance::gaps(&judged);
        gaps.iter()
            .chain(&provenance::describe(&sources))
            .try_for_each(|line| output::say(line))?;
        print_next_step(context, store, &root, verdict)?;
    }
    Ok(match (&judged.outputs, &verdict.outcome) {
        // The action has enough votes, but its inputs do not.
        (None, Outcome::Accepted { .. }) => Code::Pending.into(),
        (_, outcome) => exit_code(outcome),
    })
}

/// Prints the status of each derivation, and a summary of the remaining work.
fn print_all(
    context: &Context,
    resolution: &Resolution,
    remote: &[node::machine::ClusterResult],
) -> Result<ExitCode, CliError> {
    if context.json {
        let mut data = json!(resolution);
        if !remote.is_empty() {
            data["cluster"] = json!(remote);
        }
        output::json("resolution", &data)?;
    }
    let remote = BTreeMap::from_iter(remote.iter().map(|it| (it.derivation, &it.executor)));
    let names: BTreeMap<_, _> =
        resolution.nodes.iter().map(|node| (node.derivation, &node.name)).collect();
    let (mut execute, mut code) = (0, ExitCode::SUCCESS);
    for node in &resolution.nodes {
        let todo = if node.fetch { "fetch" } else { "build" };
        let line = match &node.state {
            NodeState::Accepted { by: OutputSource::Local, .. } => {
                format!("{}  {}", Style::Good.paint("built here"), node.name)
            }
            NodeState::Accepted { by: OutputSource::Quorum, verdict, .. } => {
                format!("{}  {}: {verdict}", Style::Good.paint("accepted"), node.name)
            }
            NodeState::Execute { verdict, .. } => {
                execute += usize::from(!remote.contains_key(&node.derivation));
                code = exit_code(&verdict.outcome);
                format!("{}  {}: {verdict}", Style::Busy.paint(&format!("to {todo}")), node.name)
            }
            NodeState::Blocked { on } => {
                let on: Vec<_> =
                    on.iter().take(5).filter_map(|id| names.get(id)).map(|n| n.as_str()).collect();
                format!(
                    "{}  {}: waits for {}",
                    Style::Dim.paint("to build"),
                    node.name,
                    on.join(", ")
                )
            }
        };
        let line = remote.get(&node.derivation).map_or(line, |url| {
            format!("{}  {}: {}", Style::Busy.paint("built"), node.name, by_cluster(url))
        });
        if !context.json {
            output::say(&line)?;
        }
    }
    let bytes = substitute::total(&resolution.download);
    context.tell(&format!(
        "{execute} to execute now; {} to download, {}",
        output::count(resolution.download.len(), "archive"),
        output::bytes(bytes)
    ));
    Ok(code)
}
