//! `assize policy`: shows and tests the rules for accepting outputs.

use std::process::ExitCode;

use node::machine::{generate_config, is_generated_config};
use node::sync::Depth;
use report::{
    exit::{CliError, Code},
    file,
    output::{self, Style},
    policy::{Change, changes, describe, parse_threshold, preset_names, read_policy},
};
use serde_json::{Value, json};
use trust::policy::{Policy, Preset};

use crate::{commands::why::Subject, context::Context};

/// Show the policy, choose a preset, or test another policy
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize policy show", "assize policy show --json"))]
pub(crate) enum PolicyCommand {
    /// Show the current policy, and any notes about it
    #[command(after_help = examples!("assize policy show", "assize policy show --json"))]
    Show,
    /// Switch to a preset or a simple rule, unless you have written a configuration yourself
    #[command(after_help = examples!("assize policy use majority"))]
    Use {
        /// Preset (local-only, solo, one, majority, two-thirds or strict), or a rule such as
        /// '2 of alice,bob,self'
        #[arg(value_name = "PRESET|RULE")]
        policy: String,
    },
    /// The same as `assize why --policy`
    #[command(hide = true)]
    Test {
        #[command(flatten)]
        subject: Subject,
        /// Preset, rule such as `2 of alice,bob`, or JSON file with a policy
        #[arg(long, value_name = "PRESET|FILE")]
        policy: String,
    },
    /// List the verdicts that another policy would change
    #[command(after_help = examples!("assize policy diff majority", "assize policy diff two-thirds"))]
    Diff {
        /// Preset, rule such as `2 of alice,bob`, or JSON file with a policy
        #[arg(value_name = "PRESET|FILE")]
        policy: String,
    },
}

impl PolicyCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self {
            Self::Show => show(context)?,
            Self::Use { policy } => use_policy(context, &policy)?,
            Self::Test { subject, policy } => {
                return subject.explain(context, Some(read_policy(&policy)?), false);
            }
            Self::Diff { policy } => diff(context, &read_policy(&policy)?)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn show(context: &Context) -> Result<(), CliError> {
    let store = context.machine.store()?;
    let configured = context.machine.config()?.policy;
    let judgement = context.call().judgement(&store, None)?;
    let policy = judgement.policy();
    if context.json {
        let views: Vec<_> = policy
            .package_policies()
            .map(|view| {
                json!({
                    "source": view.source(), "override": view.overriding(), "rule": view.rule().to_string(), "preset": view.preset(),
                    "dissent": view.dissent(), "executionProof": view.execution_proof(),
                    "freshSeconds": view.fresh().map(|age| age.as_secs()),
                })
            })
            .collect();
        let data = json!({
            "file": context.machine.config_file(), "configured": configured, "parts": views, "notes": policy.notes(),
        });
        return Ok(output::json("policy", &data)?);
    }
    let origin = match &configured {
        Some(_) => format!("policy from `{}`", context.machine.config_file().display()),
        None if context.machine.group()?.is_some() => "policy of the group".into(),
        None => "default policy".into(),
    };
    output::say(&Style::Dim.paint(&origin))?;
    for view in policy.package_policies() {
        describe(&view).print_data()?;
    }
    for note in policy.notes() {
        output::say(&format!("note: {note}"))?;
    }
    Ok(())
}

fn use_policy(context: &Context, text: &str) -> Result<(), CliError> {
    let policy = match (Preset::from_name(text), parse_threshold(text)) {
        (Some(preset), _) => format!("'{}'", preset.name()),
        (None, Some(policy)) => {
            Policy::compile(&policy, &context.call().attesters()?, node::attest::now()).map_err(
                |error| {
                    CliError::from_error(Code::Policy, &error)
                        .hint("run `assize trust list` to see the names; this machine is `self`")
                },
            )?;
            policy.to_string()
        }
        (None, None) => {
            return Err(CliError::new(Code::Usage, format!("unknown preset `{text}`")).hint(
                format!(
                    "choose one of {}, or a rule such as '2 of alice,bob,self'",
                    preset_names()
                ),
            ));
        }
    };
    let path = context.machine.config_file();
    if path.exists() && !is_generated_config(path) {
        let wanted = serde_json::from_str(&policy)
            .unwrap_or_else(|_| Value::from(policy.trim_matches('\'')));
        if context.machine.config().is_ok_and(|config| config.policy == Some(wanted)) {
            context.tell(&format!("`{}` already has this policy", path.display()));
            return Ok(());
        }
        let what = format!("`{}` was written by hand, so it is not changed", path.display());
        return Err(
            CliError::new(Code::Policy, what).hint(format!("set `policy: {policy}` in that file"))
        );
    }
    let path = context.machine.home().join("config.jsonnet");
    context.machine.create_home()?;
    file::write_private(&path, generate_config(&policy).as_bytes())?;
    context.tell(&format!("wrote `{}`", path.display()));
    Ok(())
}

fn diff(context: &Context, policy: &Value) -> Result<(), CliError> {
    let store = context.machine.store()?;
    let call = context.call();
    call.refresh(Depth::WholeFeeds)?;
    call.require_whole_feeds(&store)?;
    let now = call.judgement(&store, None)?;
    let then = call.judgement(&store, Some(policy.clone()))?;
    let changes = changes(&store, store.attested_actions()?, &now, &then)?;
    if context.json {
        return Ok(output::json("policyDiff", &changes)?);
    }
    for Change { action, package, now, then } in &changes {
        output::say(&format!("{now} -> {then}  {package}  {action}"))?;
    }
    context.tell(&format!("{} would change", output::count(changes.len(), "verdict")));
    Ok(())
}
