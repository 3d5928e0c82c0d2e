//! `assize show`: shows an action and its outputs.

use std::{process::ExitCode, sync::Arc};

use node::{
    eval::About,
    machine::{Target, build::shell, inspect::failed_inputs, ran_without_outputs},
    sync::Depth,
};
use protocol::{action::Action, id::ActionId};
use report::{
    exit::{CliError, Code},
    output::{self, Style, bytes},
};
use serde_json::{Value, json};
use store::{Store, failed};

use crate::{args::ProjectArgs, context::Context};

/// Show an action: its inputs, its steps and its outputs
///
/// If an input of the build has failed, shows that input.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize show lua", "assize show lua --json"))]
pub(crate) struct Show {
    /// Attribute, or action (`act:…`, or a prefix of it) [default: the top-level value of the
    /// file]
    #[arg(value_name = "ATTR|act:…", default_value = "", hide_default_value = true)]
    target: String,

    #[command(flatten)]
    project: ProjectArgs,
}

impl Show {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let target = self.find(context, &store)?;
        let id = target.require_action()?;
        let realisation = store.realisation(&id)?;
        let has_failed = realisation.is_none() && failed::is_marked(&store, &id);
        let Some(action) =
            store.action(&id)?.or(target.voted).or_else(|| failed::action(&store, &id))
        else {
            return Err(self.unknown_action(&target.label, &id, ran_without_outputs(&store, &id)?));
        };
        let outputs: Value = realisation.iter().flat_map(|built| &built.outputs).map(|(name, output)| {
            json!({ "name": name.as_str(), "nar": output.nar.to_string(), "size": output.size, "present": store.contains(&output.nar) })
        }).collect();
        let described = describe(&action);
        if context.json {
            output::json(
                "show",
                &json!({
                    "action": id.to_string(),
                    "name": realisation.as_ref().map(|built| built.name.to_string()),
                    "derivation": realisation.as_ref().and_then(|built| built.derivation).map(|derivation| derivation.to_string()),
                    "finished": realisation.as_ref().map(|built| built.finished),
                    "millis": realisation.as_ref().map(|built| built.duration.as_millis() as u64),
                    "failed": has_failed,
                    "about": target.about,
                    "what": described,
                    "outputs": outputs,
                }),
            )?;
            return Ok(ExitCode::SUCCESS);
        }
        let name =
            realisation.as_ref().map_or(target.label.clone(), |built| built.name.to_string());
        output::say(&format!("{}  {id}", Style::Bold.paint(&name)))?;
        let About { license, homepage, prebuilt } = &target.about;
        for (name, text) in [("license", license), ("homepage", homepage), ("prebuilt", prebuilt)] {
            text.iter()
                .try_for_each(|text| output::say(&output::plain(&format!("  {name}: {text}"))))?;
        }
        for (name, nar) in inputs(&action) {
            output::say(&format!("  in   {name}  {nar}"))?;
        }
        for line in steps(&action) {
            output::say(&output::plain(&format!("  run  {line}")))?;
        }
        for (name, output) in realisation.iter().flat_map(|built| &built.outputs) {
            let gone = if store.contains(&output.nar) { "" } else { "  (not in the store)" };
            output::say(&format!("  out  {name}  {}  {}{gone}", output.nar, bytes(output.size)))?;
        }
        if let Some(built) = &realisation {
            let took = output::duration(built.duration);
            output::say(&format!("  took {took}"))?;
        }
        if has_failed {
            output::say(&format!("  failed; `assize log {id}` shows why"))?;
        }
        Ok(ExitCode::SUCCESS)
    }

    fn unknown_action(&self, label: &str, id: &ActionId, has_run: bool) -> CliError {
        let (what, hint) = match has_run {
            true => {
                ("was executed here, but has no outputs", "run `assize log` to see its log".into())
            }
            false if self.target.starts_with("act:") => (
                "is not in the store",
                format!("run `assize attest rebuild {id}` to execute it here"),
            ),
            false => ("has not been built yet", "run `assize build` to build it".into()),
        };
        CliError::new(Code::NotFound, format!("`{label}` ({id}) {what}")).hint(hint)
    }

    /// Returns the target, or the failed input that keeps it from being built.
    fn find(&self, context: &Context, store: &Arc<Store>) -> Result<Target, CliError> {
        let (call, project) = (context.call(), self.project.get());
        if !self.target.starts_with("act:") {
            call.refresh_for(&project, Depth::Votes)?;
        }

        let target = call.find_target(store, &project, &self.target)?;
        if target.action.is_none()
            && let Some((name, action)) =
                failed_inputs::inputs(&call, store, &project, &self.target)?.first()
        {
            context.tell(&format!("this is the input `{name}`, which has no result"));
            return Ok(Target {
                label: name.to_string(),
                action: Some(*action),
                about: About::default(),
                ..target
            });
        }
        Ok(target)
    }
}

fn inputs(action: &Action) -> Vec<(String, String)> {
    match action {
        Action::Build(build) => {
            build.inputs.iter().map(|(name, nar)| (name.to_string(), nar.to_string())).collect()
        }
        Action::Fetch(fetch) => vec![("file".into(), fetch.sri.to_string())],
    }
}

fn steps(action: &Action) -> Vec<String> {
    let Action::Build(build) = action else { return Vec::new() };
    let steps = &build.recipe.steps;
    let number = |position: usize| {
        if steps.len() > 1 { format!("{}  ", position + 1) } else { String::new() }
    };
    let lines = steps.iter().map(|step| shell::describe(step).replace('\n', "\n            "));
    lines.enumerate().map(|(position, line)| number(position) + &line).collect()
}

fn describe(action: &Action) -> Value {
    match action {
        Action::Build(build) => json!({
            "kind": "build",
            "abi": build.recipe.abi.name(),
            "inputs": build.inputs.iter().map(|(name, nar)| (name.to_string(), json!(nar.to_string()))).collect::<serde_json::Map<_, _>>(),
            "steps": build.recipe.steps.iter().map(|step| json!({
                "run": step.run.as_str(),
                "args": step.args,
                "stdin": step.stdin.as_ref().map(|path| path.as_str()),
                "stdout": step.stdout.as_ref().map(|path| path.as_str()),
                "cwd": step.cwd.as_ref().map(|path| path.as_str()),
            })).collect::<Value>(),
            "env": build.recipe.env,
            "stdin": build.stdin_document(),
            "outputs": build.recipe.outputs.iter().map(|name| name.as_str()).collect::<Vec<_>>(),
            "executable": build.recipe.executable,
        }),
        Action::Fetch(fetch) => json!({
            "kind": "fetch",
            "hash": fetch.sri.to_string(),
            "executable": fetch.executable,
        }),
    }
}
