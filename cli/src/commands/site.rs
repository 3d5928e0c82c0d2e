//! `assize site`: writes a directory for a web server.

mod packages;
mod sources;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    process::ExitCode,
};

use node::{
    attest,
    eval::{Evaluation, Mode},
    sync::Depth,
};
use protocol::{
    action::Action,
    id::{DerivationId, NarHash},
    name::Name,
    output::Outputs,
    site::{in_order_of_use, write_graph},
};
use report::{
    exit::{CliError, Code},
    file, output,
};
use serde_json::{Value, json};

use trust::{
    policy::Policy,
    roster::{Attester, Roster},
};
use web::site::{
    GRAPH, INDEX, PAGE,
    manual::{self, Manual},
    writer::Writer,
};

use self::packages::index_entry;
use crate::{
    args::{Ignored, ProjectArgs},
    context::Context,
};

/// Write a web page that verifies, runs and rebuilds packages
///
/// Builds, signs and shares the packages, and writes a directory for any web server. The directory
/// publishes their sources, arguments and variables, and the names and the keys in your roster.
/// Sharing cannot be undone.
///
/// Run the command again to update the directory.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize site public lua --name alice", "assize site public --archives outputs --mirror https://example.org/assize/"))]
pub(crate) struct Site {
    /// Directory to write
    #[arg(value_name = "DIR")]
    directory: PathBuf,

    /// Packages to show [default: everything in the project]
    #[arg(value_name = "ATTR")]
    attributes: Vec<String>,

    /// Title of the page
    #[arg(long, value_name = "TEXT", default_value = "Assize")]
    title: String,

    /// Name of this machine in the roster that the page proposes
    #[arg(long, value_name = "NAME", default_value = "publisher")]
    name: Name,

    /// Policy that the page proposes: a preset, a rule such as `2 of alice,bob,carol`, or a file
    /// [default: that of your group, or `majority`, or `one` if there is a single builder]
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,

    /// Another site or node that the page asks for feeds and archives; can be repeated
    #[arg(long, value_name = "URL")]
    mirror: Vec<url::Url>,

    /// Markdown file to convert to a page, along with the files that it links to
    #[arg(long, value_name = "FILE")]
    manual: Option<PathBuf>,

    /// Archives to copy; the page asks the mirrors for the rest
    #[arg(long, value_enum, value_name = "KIND", default_value_t = Archives::All)]
    archives: Archives,

    /// Do not execute each build again for its trace, with which the page locates a difference
    #[arg(long)]
    no_traces: bool,

    /// Allow sources and imports with names that begin with a dot, such as `.git` and `.env`
    #[arg(long)]
    hidden: bool,

    #[command(flatten)]
    ignored: Ignored,

    #[command(flatten)]
    project: ProjectArgs,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
enum Archives {
    /// Everything that visitors need to run and to build
    All,
    /// Everything that visitors need to run
    Outputs,
    /// No archives
    None,
}

/// Returns the argument of `assize join` for the group of this store.
fn group_link(context: &Context) -> Result<Option<String>, CliError> {
    let Some(group) = context.machine.group()? else { return Ok(None) };
    Ok(Some(super::join::link(context, &group)?.without_secret().to_string()))
}

impl Site {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        self.check()?;
        let everything = [String::new()];
        let attributes =
            if self.attributes.is_empty() { &everything[..] } else { &self.attributes };
        let call = context.call();
        call.refresh_for(&self.project.get(), Depth::Votes)?;

        let (origin, evaluation) =
            call.evaluate_names(&self.project.get(), attributes, Mode::Build)?;
        let root = context.machine.root_of(&origin).unwrap_or_default();
        if evaluation.roots.is_empty() {
            return Err(CliError::new(Code::NotFound, "found nothing to show")
                .hint("run `assize eval --list` to list the attributes"));
        }
        self.check_outside(&evaluation)?;
        self.check_imports(&root, &evaluation)?;
        let store = context.machine.store()?;
        context.machine.add_sources(&store, &evaluation)?;
        let editable = self.text_files(&store, &root, &evaluation)?;
        let (roster, policy) = self.proposal(context)?;
        let outputs = call.share_all(&store, &evaluation, self.ignored.allowed(self.hidden))?;
        let packages = evaluation
            .roots
            .iter()
            .map(|package| index_entry(&store, &evaluation, package, &outputs, &root, &editable));
        let packages = packages.collect::<Result<Vec<_>, _>>()?;
        let manual = self.read_manual(&packages)?;

        let mut writer = Writer::new(&self.directory)?;
        let pages = manual.files.iter().map(|(path, content)| (path.as_str(), &content[..]));
        for (path, content) in PAGE.iter().copied().chain(pages) {
            writer.write(path, content)?;
        }
        let resolve = |derivation: &protocol::derivation::Derivation| {
            derivation.resolve(|id, name| Some(outputs.get(id)?.get(name)?.nar)).ok()
        };
        let actions: Vec<_> = evaluation.derivations.values().filter_map(resolve).collect();
        let archives = self.archives_to_copy(&evaluation, &outputs, &actions);
        archives.iter().try_for_each(|nar| writer.copy_archive(&store, nar))?;
        if !self.no_traces {
            writer.write_traces(context, &store, &actions)?;
        }
        call.push_feeds(&store, &self.directory)?;
        let roots = Vec::from_iter(evaluation.roots.iter().map(|root| root.derivation));
        let graph = write_graph(in_order_of_use(&evaluation.derivations, &roots));
        writer.write_compressed(GRAPH, &graph)?;
        let index = json!({
            "version": 1,
            "title": self.title,
            "roster": roster.to_json(),
            "policy": policy,
            "mirrors": Vec::from_iter(self.mirror.iter().map(url::Url::as_str)),
            "manual": manual.first,
            "group": group_link(context)?.filter(|_| self.policy.is_none()),
            "builtin": matches!(origin, node::machine::PackageOrigin::Builtin(_)),
            "offline": Vec::from_iter(manual.files.keys()),
            "packages": packages,
        });
        writer.write(INDEX, index.to_string().as_bytes())?;
        let bytes = writer.finish()?;
        self.report(context, packages.len(), bytes)
    }

    /// Returns the converted manual, which is empty without `--manual`.
    fn read_manual(&self, packages: &[Value]) -> Result<Manual, CliError> {
        let Some(first) = &self.manual else { return Ok(Manual::default()) };
        let programs = packages
            .iter()
            .filter(|package| package["program"].is_string())
            .filter_map(|package| package["name"].as_str());
        Manual::read(first, &self.title, &Vec::from_iter(programs))
    }

    fn archives_to_copy(
        &self,
        evaluation: &Evaluation,
        outputs: &BTreeMap<DerivationId, Outputs>,
        actions: &[Action],
    ) -> BTreeSet<NarHash> {
        let nars = |outputs: &Outputs| Vec::from_iter(outputs.values().map(|output| output.nar));
        let results = evaluation.roots.iter().flat_map(|root| nars(&outputs[&root.derivation]));
        match self.archives {
            Archives::All => {
                let reads = evaluation.derivations.reads.outputs.iter();
                results
                    .chain(reads.flat_map(|read| nars(&outputs[&read.derivation])))
                    .chain(actions.iter().flat_map(Action::inputs).copied())
                    .collect()
            }
            Archives::Outputs => results.collect(),
            Archives::None => BTreeSet::new(),
        }
    }

    /// Fails for invalid options, before anything is built or shared.
    fn check(&self) -> Result<(), CliError> {
        if let Some(url) = self.mirror.iter().find(|url| !matches!(url.scheme(), "http" | "https"))
        {
            return Err(CliError::new(
                Code::Usage,
                format!("the mirror `{url}` is not an HTTP address"),
            ));
        }
        if let Some(manual) = &self.manual {
            file::read(manual, manual::FILE_BYTES_MAX)?;
        }
        Writer::check(&self.directory)
    }

    /// Returns the roster and the policy that the page proposes.
    fn proposal(&self, context: &Context) -> Result<(Roster, Value), CliError> {
        if let Some(group) = context.machine.group()?.filter(|_| self.policy.is_none()) {
            let roster =
                group.extend(&Roster::default(), &[]).map_err(|error| CliError::from(&error))?;
            return Ok((roster, group.terms().policy.clone()));
        }
        let known = context.call().attesters()?;
        let others = known
            .iter()
            .map(|(name, attester)| (name.clone(), Attester { note: None, ..attester.clone() }));
        let own = match context.machine.config()?.attests() {
            true => Some((self.name.clone(), Attester::new(context.machine.key()?.attester()))),
            false => None,
        };
        let mut roster = Roster::default();
        for (name, attester) in others.chain(own) {
            roster.add(name, attester).map_err(|error| {
                CliError::from_error(Code::Usage, &error).hint("choose another `--name`")
            })?;
        }
        let usual = if roster.len() == 1 { "one" } else { "majority" };
        let policy = report::policy::read_policy(self.policy.as_deref().unwrap_or(usual))?;
        Policy::compile(&policy, &roster, attest::now())
            .map_err(|error| CliError::from_error(Code::Usage, &error))?;
        Ok((roster, policy))
    }

    fn report(&self, context: &Context, packages: usize, bytes: u64) -> Result<ExitCode, CliError> {
        if context.json {
            output::json(
                "site",
                &json!({ "directory": self.directory, "packages": packages, "bytes": bytes }),
            )?;
        } else {
            let directory = self.directory.display().to_string();
            output::say(&format!(
                "wrote {} to {directory} ({})",
                output::count(packages, "package"),
                output::bytes(bytes)
            ))?;
            context.tell(&format!(
                "to view the site, run `assize node run --http 127.0.0.1:4723 --site {}`",
                node::shell::quote(&directory)
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}
