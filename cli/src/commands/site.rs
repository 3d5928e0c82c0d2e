//! `assize site`: writes a directory for a web server.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    attest,
    eval::{Evaluation, FileUse, Mode, Root},
    machine::{choose_output, label},
    program,
};
use platform::paths::Real as _;
use protocol::{
    action::Action,
    derivation::{Input, Kind},
    glob::Glob,
    graph::Graph,
    id::{DerivationId, NarHash},
    name::Name,
    nar::Node,
    output::Outputs,
    site::{in_order_of_use, write_graph},
};
use report::{
    Context,
    exit::{CliError, Code},
    file, output,
};
use serde_json::{Value, json};
use store::Store;
use trust::{
    policy::Policy,
    roster::{Attester, Roster},
};
use web::site::{
    GRAPH, INDEX, PAGE,
    manual::{self, Manual},
    writer::Writer,
};

use crate::args::{Ignored, ProjectArgs};

/// Maximum number of a package's files that visitors can edit.
const EDITABLE_FILES_MAX: usize = 32;

/// Maximum size of a file that visitors can edit, in bytes.
const EDITABLE_BYTES_MAX: usize = 256 << 10;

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
    /// [default: that of your group, or `majority`, or `one` if there is a single attester]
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
        let (root, evaluation) =
            context.call().evaluate_all(&self.project.get(), attributes, Mode::Build)?;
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
        let outputs =
            context.call().share_all(&store, &evaluation, self.ignored.allowed(self.hidden))?;
        let packages = evaluation
            .roots
            .iter()
            .map(|root| package(&store, &evaluation, root, &outputs, &editable));
        let packages = packages.collect::<Result<Vec<_>, _>>()?;
        let programs = packages
            .iter()
            .filter(|it| it["program"].is_string())
            .filter_map(|it| it["name"].as_str());
        let manual = self
            .manual
            .as_deref()
            .map(|first| Manual::read(first, &self.title, &Vec::from_iter(programs)));
        let manual = manual.transpose()?.unwrap_or_default();

        let mut writer = Writer::new(&self.directory)?;
        let pages = manual.files.iter().map(|(path, content)| (path.as_str(), &content[..]));
        for (path, content) in PAGE.iter().copied().chain(pages) {
            writer.write(path, content)?;
        }
        let resolve = |derivation: &protocol::derivation::Derivation| {
            derivation.resolve(|id, name| Some(outputs.get(id)?.get(name)?.nar)).ok()
        };
        let actions: Vec<_> = evaluation.derivations.values().filter_map(resolve).collect();
        let nars = |outputs: &Outputs| Vec::from_iter(outputs.values().map(|it| it.nar));
        let results = evaluation.roots.iter().flat_map(|root| nars(&outputs[&root.derivation]));
        let archives: BTreeSet<_> = match self.archives {
            Archives::All => {
                let reads = evaluation.derivations.reads.outputs.iter();
                results
                    .chain(reads.flat_map(|it| nars(&outputs[&it.derivation])))
                    .chain(actions.iter().flat_map(Action::inputs).copied())
                    .collect()
            }
            Archives::Outputs => results.collect(),
            Archives::None => BTreeSet::new(),
        };
        archives.iter().try_for_each(|nar| writer.copy_archive(&store, nar))?;
        if !self.no_traces {
            writer.write_traces(context, &store, &actions)?;
        }
        context.call().push_feeds(&store, &self.directory)?;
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
            "offline": Vec::from_iter(manual.files.keys()),
            "packages": packages,
        });
        writer.write(INDEX, index.to_string().as_bytes())?;
        let bytes = writer.finish()?;
        self.report(context, packages.len(), bytes)
    }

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

    /// Fails if the site would become a part of its own sources.
    fn check_outside(&self, evaluation: &Evaluation) -> Result<(), CliError> {
        let absolute = std::path::absolute(self.directory.join(INDEX))?;
        let resolve =
            |known: &Path| Some(known.real().ok()?.join(absolute.strip_prefix(known).ok()?));
        let index = absolute.ancestors().find_map(resolve).unwrap_or_default();
        for source in &evaluation.sources {
            let Ok(inside) = index.strip_prefix(&source.path) else { continue };
            let mut globs = source.exclude.iter().flat_map(Glob::new);
            if !globs.any(|glob| {
                inside.ancestors().any(|it| {
                    glob.matches(platform::paths::with_slashes(it).as_os_str().as_encoded_bytes())
                })
            }) {
                let (site, source) = (self.directory.display(), source.path.display());
                return Err(CliError::new(Code::Usage, format!("`{site}` is inside the source `{source}`"))
                    .hint("choose another directory, or exclude it, as in `assize.source('.', ['public'])`"));
            }
        }
        Ok(())
    }

    /// Returns the project's text files by source. Fails if a hidden file would become public.
    fn text_files(
        &self,
        store: &Store,
        root: &Path,
        evaluation: &Evaluation,
    ) -> Result<BTreeMap<NarHash, Vec<Value>>, CliError> {
        let mut files = BTreeMap::new();
        for source in &evaluation.sources {
            // The sources of other package sets are public already.
            let Ok(directory) = source.path.strip_prefix(root) else { continue };
            let archive = store.open_nar(&source.hash)?;
            let mut texts = Vec::new();
            for (path, id) in archive.index().walk(archive.bytes()) {
                let path = String::from_utf8_lossy(&path);
                let name = format!("{}/{path}", directory.display()).trim_matches('/').to_owned();
                self.check_visible(&name, "exclude it, as in `assize.source('.', ['**/.*'])`")?;
                let content = archive.index().content(id, archive.bytes()).unwrap_or_default();
                if matches!(archive.index().node_of(id), Node::File { .. })
                    && content.len() <= EDITABLE_BYTES_MAX
                    && str::from_utf8(content).is_ok_and(|text| !text.contains('\0'))
                {
                    texts.push(json!({ "name": name, "nar": source.hash, "path": path }));
                }
            }
            files.insert(source.hash, texts);
        }
        Ok(files)
    }

    /// Fails if the project imports a hidden file, whose text can end up in a derivation.
    fn check_imports(&self, root: &Path, evaluation: &Evaluation) -> Result<(), CliError> {
        evaluation.uses.iter().try_for_each(|used| match used {
            // The files of other package sets are not in the project's directory.
            FileUse::Import { path, .. } if root.join(path).exists() => {
                self.check_visible(&path.to_string_lossy(), "rename it")
            }
            // A symlink with a hidden name can refer to a visible file.
            FileUse::Path { from, path, .. } => {
                let named = from.with_file_name(path);
                let mut links = named.ancestors().filter(|it| root.join(it).is_symlink());
                let check = |name: &OsStr| self.check_visible(&name.to_string_lossy(), "rename it");
                links.try_for_each(|link| link.file_name().map_or(Ok(()), check))
            }
            _ => Ok(()),
        })
    }

    fn check_visible(&self, name: &str, remedy: &str) -> Result<(), CliError> {
        if self.hidden || !format!("/{name}").contains("/.") {
            return Ok(());
        }
        Err(CliError::new(Code::Failed, format!("the hidden file `{name}` would become public"))
            .hint(format!("{remedy}, or add `--hidden`")))
    }

    /// Returns the roster and the policy that the page proposes.
    fn proposal(&self, context: &Context) -> Result<(Roster, Value), CliError> {
        if let Some(group) = context.machine.group()?.filter(|_| self.policy.is_none()) {
            let roster = group.extend(&Roster::default(), &[]).map_err(|it| CliError::from(&it))?;
            return Ok((roster, group.terms().policy.clone()));
        }
        let known = context.call().attesters()?;
        let others =
            known.iter().map(|(name, it)| (name.clone(), Attester { note: None, ..it.clone() }));
        let own = match context.machine.config()?.attests() {
            true => Some((self.name.clone(), Attester::new(context.machine.key()?.attester()))),
            false => None,
        };
        let mut roster = Roster::default();
        for (name, attester) in others.chain(own) {
            roster.add(name, attester).map_err(|e| {
                CliError::from_error(Code::Usage, &e).hint("choose another `--name`")
            })?;
        }
        let usual = if roster.len() == 1 { "one" } else { "majority" };
        let policy = report::policy::read_policy(self.policy.as_deref().unwrap_or(usual))?;
        Policy::compile(&policy, &roster, attest::now())
            .map_err(|e| CliError::from_error(Code::Usage, &e))?;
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

/// Returns the entry of a package in the index.
fn package(
    store: &Store,
    evaluation: &Evaluation,
    root: &Root,
    outputs: &BTreeMap<DerivationId, Outputs>,
    editable: &BTreeMap<NarHash, Vec<Value>>,
) -> Result<Value, CliError> {
    let outputs = &outputs[&root.derivation];
    let nar = choose_output(outputs, root.output.as_ref())?;
    let archive = store.open_nar(&nar)?;
    let path = root.main.clone().or_else(|| program::guess(&archive, root.name.as_str()));
    let is_program = |path: &String| {
        program::resolve(&archive, path).is_ok_and(|(wasm, _)| node::build::check(wasm).is_ok())
    };
    let graph = Graph::new(&evaluation.derivations, &[root.derivation].into())
        .map_err(|e| CliError::from_error(Code::Failed, &e))?;
    let mut sources = BTreeSet::new();
    for node in graph.nodes() {
        if let Kind::Build(build) = node.derivation.kind() {
            sources.extend(
                build
                    .inputs
                    .values()
                    .filter_map(|it| if let Input::Nar(nar) = it { Some(nar) } else { None }),
            );
        }
    }
    let mut files: Vec<_> =
        sources.into_iter().filter_map(|nar| editable.get(nar)).flatten().collect();
    // The first file is opened, so it should be the package's main file.
    files.sort_by_key(|file| {
        let name = file["name"].as_str().unwrap_or_default();
        let stem = Path::new(name).file_stem().unwrap_or_default();
        (!name.contains(root.name.as_str()), stem != root.name.as_str() && stem != "main", name)
    });
    files.truncate(EDITABLE_FILES_MAX);
    Ok(json!({
        "name": label(root).trim_matches('"'),
        "version": root.version,
        "description": root.description,
        "license": root.about.license,
        "prebuilt": root.about.prebuilt,
        "derivation": root.derivation,
        "output": outputs.iter().find(|(_, output)| output.nar == nar).map(|(name, _)| name),
        "program": path.filter(is_program),
        "files": files,
    }))
}
