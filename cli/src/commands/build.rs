//! `assize build`: builds packages and prints the hashes of their outputs.

use std::{path::Path, process::ExitCode, sync::Arc};

use node::{
    eval::{Evaluation, Mode},
    machine::{
        BuildOptions, PackageOrigin, RequestedOutput,
        build::{
            editor,
            shell::{self, Moment},
        },
        label, requested_outputs,
    },
    realise::Realised,
    shell::quote,
    sync::Depth,
};
use report::{
    exit::{CliError, Code, execution_error},
    output::{self, Style},
};
use store::Store;

use crate::{
    args::{BuildArgs, CommitArgs, ProjectArgs},
    build_output::{self, OutputArgs},
    build_shell,
    context::Context,
    targets::Targets,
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
    project: ProjectArgs,

    #[command(flatten)]
    commit: CommitArgs,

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

    /// Open a shell inside the build: after its `failure`, at its `start`, or before a phase or a step
    ///
    /// The shell has the build's inputs, variables and tools. It can repeat steps and open your
    /// editor, and it saves your changes to the source as a patch. No result is stored or signed.
    #[arg(long, value_name = "WHEN", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "failure", value_parser = build_shell::parse_moment)]
    #[arg(conflicts_with_all = ["all", "rebuild", "check", "dry_run", "output", "pin", "share", "keep_failed", "commit"])]
    shell: Option<Moment>,

    /// Only write `.assize-editor`, with the flags for clangd and the imports for Jsonnet's tools
    #[arg(long, conflicts_with_all = ["all", "rebuild", "check", "dry_run", "output", "pin", "share", "shell", "commit"])]
    editor: bool,
}

impl Build {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let everything = [String::new()];
        let attributes =
            if self.attributes.is_empty() { &everything[..] } else { &self.attributes };
        let targets = Targets::new(&context.call(), self.project.get(), attributes)?;
        targets.refresh(&context.call(), Depth::Votes)?;
        targets.crates.iter().try_for_each(|name| context.call().choose_crate(name))?;

        if let Some(moment) = &self.shell {
            return self.open_shell(context, attributes, moment);
        }
        let mode = if self.all { Mode::All } else { Mode::Build };
        let (origin, evaluation) =
            context.call().evaluate_names(&targets.project, attributes, mode)?;
        if self.editor {
            return self.write_editor_files(context, &evaluation);
        }
        if evaluation.roots.is_empty() {
            return Err(CliError::new(Code::NotFound, "found nothing to build")
                .hint("run `assize eval --list` to list the attributes"));
        }
        self.to.check(context)?;
        let store = context.machine.store()?;

        context.call().announce_long_build(&store, &origin, &evaluation)?;
        if self.dry_run {
            self.print_plan(context, &store, &evaluation)?;
            return Ok(ExitCode::SUCCESS);
        }
        let outputs = self.build(context, &store, &origin, &evaluation)?;
        self.to.deliver(context, &store, &targets, &outputs)?;
        Ok(ExitCode::SUCCESS)
    }

    fn write_editor_files(
        &self,
        context: &Context,
        evaluation: &Evaluation,
    ) -> Result<ExitCode, CliError> {
        let files = editor::write(
            &context.call(),
            &self.project.get(),
            evaluation,
            &self.building.options(),
        )?;

        if context.json {
            output::json("editor", &files)?;
        } else {
            let count = output::count(files.compilations, "C or C++ file");
            output::say(&output::plain(&format!(
                "wrote `{}`, with the flags of {count}",
                files.directory.display()
            )))?;
        }
        Ok(ExitCode::SUCCESS)
    }

    fn open_shell(
        &self,
        context: &Context,
        attributes: &[String],
        moment: &Moment,
    ) -> Result<ExitCode, CliError> {
        let ([attribute], false) = (attributes, context.json) else {
            return Err(CliError::new(
                Code::Usage,
                "`--shell` takes one package, and prints no JSON",
            )
            .hint("write it as in `assize build NAME --shell=start`"));
        };
        let options = self.building.options();
        let shell = shell::open(&context.call(), &self.project.get(), attribute, moment, &options)?;
        build_shell::attend(context, &shell)
    }

    /// Builds the packages the requested number of times, and returns their outputs.
    fn build(
        &self,
        context: &Context,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
    ) -> Result<Vec<RequestedOutput>, CliError> {
        let repeat = self.check.or(self.rebuild.then_some(1));
        let options = BuildOptions { repeat, ..self.building.options() };
        let Realised { roots, failed, private, executed, .. } =
            context.call().build_some_from(store, origin, evaluation, &options)?;
        let mut outputs = requested_outputs(evaluation, &roots);
        if let Some(failed) = failed.first() {
            if options.keep_going {
                build_output::print(context, &outputs)?;
            }
            return Err(execution_error(failed));
        }
        if let Some(n) = self.check {
            context.tell(&format!(
                "{} {} with the same outputs",
                Style::Good.paint("✔"),
                output::count(n, "build")
            ));
        }
        for (action, _) in roots.values().filter(|_| options.share) {
            if store.realisation(action)?.is_none() {
                context.tell("note: a result from other builders gets no vote from this machine; add `--no-substitute` to check it");
                break;
            }
        }
        if options.share || !executed.is_empty() && context.machine.shares(origin)? {
            context.tell_if_not_sent();
        }
        if private > 0 {
            context.tell(&format!(
                "kept private and not signed: {}; run `{}` to share the package",
                output::count(private, "build"),
                self.share_command()
            ));
        }
        outputs.iter_mut().for_each(|output| output.checked = repeat);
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
        let known = context.call().known(store, evaluation)?;
        let mut data = Vec::new();
        let mut missing = None;
        for root in &evaluation.roots {
            let (action, outputs) = known.get(&root.derivation).cloned().unwrap_or_default();
            let is_in_store = outputs
                .is_some_and(|outputs| outputs.values().all(|output| store.contains(&output.nar)));
            let attribute = label(root);
            if !is_in_store {
                missing.get_or_insert_with(|| quote(&root.attribute));
            }
            data.push(serde_json::json!({
                "attribute": attribute,
                "derivation": root.derivation.to_string(),
                "action": action.map(|action| action.to_string()),
                "state": if is_in_store { "present" } else { "to build" },
            }));
            if !context.json {
                output::say(&format!(
                    "{}  {attribute}",
                    if is_in_store { "present " } else { "to build" }
                ))?;
            }
        }
        if missing.is_some() {
            node::machine::build::prepared_tools::announce(&context.call(), store, evaluation)?;
        }
        if context.json {
            output::json("plan", &data)?;
        } else if let Some(attribute) = missing {
            let hint = format!(
                "run `assize why --all {attribute}` to see all dependencies, and what has changed"
            );
            context.tell(&context.hints.complete(&hint));
        }
        Ok(())
    }
}
