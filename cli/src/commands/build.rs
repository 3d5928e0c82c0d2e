//! `assize build`: builds packages and prints the hashes of their outputs.

use std::{path::Path, process::ExitCode, sync::Arc};

use node::{
    eval::{Evaluation, Mode},
    realise::RealiseOptions,
    shell::quote,
};
use store::Store;

use crate::{
    build_args::BuildArgs,
    build_output::{self, OutputArgs, RequestedOutput, requested_outputs},
    context::{Context, Project, label},
    exit::{CliError, Code},
    output::{self, Style},
    progress::Display,
};

/// Build packages and print the hashes of their outputs
///
/// Without ATTR, builds everything in the project. Outputs that enough trusted builders agree on
/// are downloaded instead of built. Prints one line for each output: its hash, its name and its
/// size.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize build lua", "assize build lua -o result"))]
pub(crate) struct Build {
    /// Attributes to build, such as `lua` or `libs.zlib`; `.` is the top-level value of the file
    #[arg(value_name = "ATTR")]
    attributes: Vec<String>,

    #[command(flatten)]
    project: Project,

    #[command(flatten)]
    building: BuildArgs,

    #[command(flatten)]
    to: OutputArgs,

    /// Also build the check of each package
    #[arg(long)]
    all: bool,

    /// Build again even if the outputs exist, and compare the results
    #[arg(long, conflicts_with = "check")]
    rebuild: bool,

    /// Build N times, and compare all outputs
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    check: Option<u16>,

    /// Only show what is in the store and what would be built
    #[arg(long, conflicts_with_all = ["rebuild", "check", "output", "pin"])]
    dry_run: bool,
}

impl Build {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let everything = [String::new()];
        let attributes =
            if self.attributes.is_empty() { &everything[..] } else { &self.attributes };
        let mode = if self.all { Mode::All } else { Mode::Build };
        let (root, evaluation) = context.evaluate_all(&self.project, attributes, mode)?;
        if evaluation.roots.is_empty() {
            return Err(CliError::new(Code::NotFound, "found nothing to build")
                .hint("run `assize eval --list` to list the attributes"));
        }
        self.to.check()?;
        let store = context.store()?;
        context.add_sources(&store, &evaluation)?;
        if self.dry_run {
            self.print_plan(context, &store, &evaluation)?;
            return Ok(ExitCode::SUCCESS);
        }
        let outputs = self.build(context, &store, &root, &evaluation)?;
        self.to.deliver(context, &store, &outputs)?;
        Ok(ExitCode::SUCCESS)
    }

    /// Builds the packages the requested number of times, and returns their outputs.
    fn build(
        &self,
        context: &Context,
        store: &Arc<Store>,
        root: &Path,
        evaluation: &Evaluation,
    ) -> Result<Vec<RequestedOutput>, CliError> {
        let (substitutes, _local) = self.building.substitutes(context, store, evaluation)?;
        let times = self.check.unwrap_or(1);
        let again = self.rebuild || self.check.is_some();
        let title = title(evaluation);
        let mut outputs = Vec::new();
        let mut private = 0;
        for _ in 0..times {
            let options = RealiseOptions {
                substituter: substitutes.clone(),
                again,
                ..self.building.project_options(context, store, root, evaluation)?
            };
            let display = Display::new(title.clone(), context.quiet, context.json);
            let realiser = context.realiser(store, options, display.observer());
            let (realised, error) = context.realise_some(&realiser, evaluation)?;
            drop(display);
            outputs = requested_outputs(evaluation, &realised.roots);
            private = private.max(realised.private);
            if let Some(error) = error {
                if self.building.keep_going {
                    build_output::print(context, &outputs)?;
                }
                return Err(error);
            }
        }
        if let Some(n) = self.check {
            context.tell(&format!(
                "{} {} with the same outputs",
                Style::Good.paint("✔"),
                output::count(n, "build")
            ));
        }
        if private > 0 {
            context.tell(&format!(
                "kept private and not signed: {}; run `{}` to share the package",
                output::count(private, "build"),
                self.share_command()
            ));
        }
        if again {
            outputs.iter_mut().for_each(|output| output.checked = Some(times));
        }
        Ok(outputs)
    }

    /// Returns the command that shares the packages.
    fn share_command(&self) -> String {
        let mut words = vec!["assize build --share".to_owned()];
        let mut add_option = |name: &str, path: &Path| {
            words.push(format!("{name} '{}'", path.display().to_string().replace('\'', r"'\''")));
        };
        if let Some(file) = &self.project.file {
            add_option("-f", file);
        }
        if let Some(root) = &self.project.root {
            add_option("--root", root);
        }
        words.extend(self.project.builtin.then(|| "--builtin".into()));
        words.extend(self.attributes.iter().cloned());
        words.join(" ")
    }

    /// Prints whether each package is in the store or would be built.
    fn print_plan(
        &self,
        context: &Context,
        store: &Arc<Store>,
        evaluation: &Evaluation,
    ) -> Result<(), CliError> {
        let options = self.building.realise_options(context)?;
        let display = Display::new(String::new(), true, false);
        let realiser = context.realiser(store, options, display.observer());
        let roots = evaluation.roots.iter().map(|r| r.derivation).collect();
        let known = realiser.known(&evaluation.derivations, &roots)?;
        let mut data = Vec::new();
        let mut missing = None;
        for root in &evaluation.roots {
            let (action, outputs) = known.get(&root.derivation).cloned().unwrap_or_default();
            let is_in_store = outputs.is_some_and(|o| o.values().all(|o| store.contains(&o.nar)));
            let attribute = label(root);
            if !is_in_store {
                missing.get_or_insert_with(|| quote(&root.attribute));
            }
            data.push(serde_json::json!({
                "attribute": attribute,
                "derivation": root.derivation.to_string(),
                "action": action.map(|a| a.to_string()),
                "state": if is_in_store { "present" } else { "to build" },
            }));
            if !context.json {
                output::say(&format!(
                    "{}  {attribute}",
                    if is_in_store { "present " } else { "to build" }
                ))?;
            }
        }
        if context.json {
            output::json("plan", &data)?;
        } else if let Some(attribute) = missing {
            let hint = format!("run `assize why --all {attribute}` to see all dependencies");
            context.tell(&context.hints.complete(&hint));
        }
        Ok(())
    }
}

/// Returns the title of the progress display: the names of the first few packages.
fn title(evaluation: &Evaluation) -> String {
    let names: Vec<_> = evaluation.roots.iter().map(label).collect();
    match names.as_slice() {
        [first, second, third, _, ..] => {
            format!("{first}, {second}, {third} and {} more", names.len() - 3)
        }
        few => few.join(", "),
    }
}
