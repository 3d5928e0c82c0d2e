//! `assize policy`: shows and tests the rules for accepting outputs.

use std::process::ExitCode;

use serde_json::{Value, json};
use trust::policy::Preset;

use crate::{
    commands::why::Subject,
    context::Context,
    exit::{CliError, Code},
    file,
    output::{self, Style},
    policy::{Change, changes, describe, preset_names, read_policy},
};

/// Show the policy, choose a preset, or test another policy
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize policy show"))]
pub(crate) enum PolicyCommand {
    /// Show the current policy, and any notes about it
    #[command(after_help = examples!("assize policy show"))]
    Show,
    /// Switch to a preset, unless you have written a configuration yourself
    #[command(after_help = examples!("assize policy use majority"))]
    Use {
        /// Name of the preset: local-only, solo, one, majority, two-thirds or strict
        preset: String,
    },
    /// Explain the verdict that another policy would give
    ///
    /// The output and the exit codes are those of `assize why`.
    #[command(after_help = examples!("assize policy test lua --policy one"))]
    Test {
        #[command(flatten)]
        subject: Subject,
        /// Preset, or JSON file with a policy
        #[arg(long, value_name = "PRESET|FILE")]
        policy: String,
    },
    /// List the verdicts that another policy would change
    #[command(after_help = examples!("assize policy diff majority"))]
    Diff {
        /// Preset, or JSON file with a policy
        #[arg(value_name = "PRESET|FILE")]
        policy: String,
    },
}

impl PolicyCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self {
            Self::Show => show(context)?,
            Self::Use { preset } => use_preset(context, &preset)?,
            Self::Test { subject, policy } => {
                return subject.explain(context, Some(read_policy(&policy)?), false);
            }
            Self::Diff { policy } => diff(context, &read_policy(&policy)?)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn show(context: &Context) -> Result<(), CliError> {
    let store = context.store()?;
    let configured = context.config()?.policy;
    let judgement = context.judgement(&store, None)?;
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
            "file": context.config_file(), "configured": configured, "parts": views, "notes": policy.notes(),
        });
        return Ok(output::json("policy", &data)?);
    }
    let origin = match &configured {
        Some(_) => format!("policy from `{}`", context.config_file().display()),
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

fn use_preset(context: &Context, preset: &str) -> Result<(), CliError> {
    let Some(preset) = Preset::from_name(preset) else {
        return Err(CliError::new(Code::Usage, format!("unknown preset `{preset}`"))
            .hint(format!("choose one of {}", preset_names())));
    };
    let path = context.config_file();
    let text = |preset: &Preset| {
        let preset = preset.name();
        format!(
            "// All other settings have their defaults: see docs/config.md.\n{{\n  policy: '{preset}',\n}}\n"
        )
    };
    // A file that this command wrote may be replaced, unless the user has changed it.
    let chosen = |known: String| Preset::ALL.iter().any(|preset| text(preset) == known);
    if path.exists() && !std::fs::read_to_string(path).is_ok_and(chosen) {
        let preset = preset.name();
        let what = format!("`{}` was written by hand, so it is not changed", path.display());
        return Err(CliError::new(Code::Policy, what)
            .hint(format!("set `policy: '{preset}'` in that file")));
    }
    let path = context.home.join("config.jsonnet");
    context.create_home()?;
    file::write(&path, |file| Ok(file.write_all(text(&preset).as_bytes())?))?;
    context.tell(&format!("wrote `{}`", path.display()));
    Ok(())
}

fn diff(context: &Context, policy: &Value) -> Result<(), CliError> {
    let store = context.store()?;
    let now = context.judgement(&store, None)?;
    let then = context.judgement(&store, Some(policy.clone()))?;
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
