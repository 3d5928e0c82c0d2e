//! `assize publish`: signs a release.

use std::{collections::BTreeSet, path::Path, process::ExitCode, sync::Arc};

use node::{
    control::NodeClient,
    eval::{BUILD_FILE, Evaluation, Mode},
    release,
    sets::{self, Origin},
    source,
    tree::Tree,
};
use protocol::{
    glob::Glob,
    limits::RELEASE_TEXT_BYTES_MAX,
    name::Name,
    nar::Node,
    output::Output,
    plain::escape_line,
    release::{Package, Release},
    statement::Body,
};
use store::Store;
use trust::roster::SELF;

use crate::{
    build_args::BuildArgs,
    context::{Context, Project},
    exit::{CliError, Code},
    output, program,
    sharing::Ignored,
    statements, target,
};

/// Sign a release, so that others can find and install it
///
/// Builds the package on this machine, and shares it together with the files that its evaluation
/// uses. People who have you in their roster as `alice` can then install `alice/NAME`.
///
/// Sharing cannot be undone, and a version cannot be replaced. `assize attest retract` withdraws a
/// release.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize publish lua --version 5.4.8", "assize publish --set tools --version 1.0 --dry-run"))]
pub(crate) struct Publish {
    /// Package to publish [default: the only package of the project]
    #[arg(value_name = "ATTR", default_value = "", hide_default_value = true)]
    attribute: String,

    /// Publish the whole project as a package set, except for names that begin with a dot
    #[arg(long, value_name = "NAME", conflicts_with = "attribute", requires = "version")]
    set: Option<Name>,

    /// Version of the release [default: the `version` field of the package]
    #[arg(long, value_name = "VERSION")]
    version: Option<Name>,

    /// Text that `assize search` shows [default: the `description` field of the package]
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,

    /// Allow sources with names that begin with a dot, such as `.git` and `.env`
    #[arg(long, conflicts_with = "set")]
    hidden: bool,

    #[command(flatten)]
    ignored: Ignored,

    /// Only list the files that would become public
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    project: Project,
}

/// The content of a release, before anything is built or shared.
struct Draft {
    name: Name,
    source: Tree,
    /// The evaluation of the source tree, with one root. `None` for a package set.
    evaluation: Option<Evaluation>,
    /// The evaluation of the project from which the source tree was copied.
    original: Option<Evaluation>,
}

impl Publish {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.store()?;
        let draft = match &self.set {
            Some(name) => self.draft_set(context, name)?,
            None => self.draft_package(context)?,
        };
        add_tree(&store, &draft.source)?;
        let paths = files(&store, &draft.source)?;
        if self.dry_run {
            return print_files(context, &paths);
        }
        if let Some(path) = paths.iter().find(|path| path.contains("/.") && !self.hidden) {
            return Err(CliError::new(
                Code::Failed,
                format!("the hidden file `{path}` would become public"),
            )
            .hint("exclude it, as in `assize.source('.', ['**/.*'])`, or add `--hidden`"));
        }
        match &draft.original {
            Some(original) => {
                context.add_sources(&store, original)?;
                self.ignored.with_hidden(self.hidden).check_sources(context, &store, original)?;
            }
            None => self.ignored.check(
                &store,
                &self.project.own_root(context)?,
                &draft.source.archive.nar,
            )?,
        }
        let root = draft.evaluation.as_ref().map(|evaluation| &evaluation.roots[0]);
        let version =
            self.version.or_else(|| Name::new(root?.version.clone()?).ok()).ok_or_else(|| {
                CliError::new(Code::Usage, format!("`{}` has no valid version", draft.name))
                    .hint("add `version: '1.0.0'` to the package, or add `--version 1.0.0`")
            })?;
        let mut description =
            self.description.or_else(|| root?.description.clone()).unwrap_or_default();
        description.truncate(description.floor_char_boundary(RELEASE_TEXT_BYTES_MAX));
        let attester = context.attester(context.unlocked_key()?, context.reach());
        attester.check(&store)?;
        // Another command could otherwise take the version, or replace its pin.
        let _publishing = store.lock_publishing().map_err(store::LookupError::from)?;
        check_unpublished(context, &store, &draft.name, &version)?;
        let package = draft.share(context, &store, &version)?;
        let release = Release {
            name: draft.name,
            version,
            description,
            source: draft.source.archive,
            package,
        };
        let line = format!("published {} {}", release.name, release.version);
        let signed = attester.append(&store, Body::Release(release.into()))?;
        match context.json {
            true => output::json("statement", &statements::to_json(&signed))?,
            false => output::say(&format!("{line} as entry {}", signed.statement().seq))?,
        }
        if NodeClient::connect(&context.home).is_err() {
            context.tell("run `assize node start`, so that others can get the release");
        }
        Ok(ExitCode::SUCCESS)
    }

    fn draft_set(&self, context: &Context, name: &Name) -> Result<Draft, CliError> {
        let hidden = Glob::new("**/.*").expect("the pattern is valid");
        let source = Tree::copy(context.cache(), &self.project.own_root(context)?, &[hidden])?;
        Ok(Draft { name: name.clone(), source, evaluation: None, original: None })
    }

    fn draft_package(&self, context: &Context) -> Result<Draft, CliError> {
        let request = self.project.request(context, Some(&self.attribute), Mode::Build)?;
        if request.file != Path::new(BUILD_FILE) {
            return Err(CliError::new(
                Code::Usage,
                format!("cannot publish from `{}`", request.file.display()),
            )
            .hint(format!(
                "import the package in a `{BUILD_FILE}` in the project's root directory"
            )));
        }
        let original = context.evaluate_request(&request)?;
        let root = target::single_root(&original, &self.attribute)?;
        let source = release::collect(context.cache(), &request, &original.uses)?;
        let copy =
            context.evaluate_request(&release::request(&source, &root.attribute, Mode::Build)?);
        match copy {
            Ok(copy) if copy.roots == original.roots => Ok(Draft {
                name: root.name.clone(),
                source,
                evaluation: Some(copy),
                original: Some(original),
            }),
            other => Err(other.err().into_iter().map(|error| error.summary().0).fold(
                CliError::new(
                    Code::Evaluation,
                    "a copy of the project does not give the same package",
                )
                .hint("name imports and sources by their direct paths, without symlinks"),
                CliError::detail,
            )),
        }
    }
}

impl Draft {
    /// Builds the package, if there is one. Shares and pins everything that others need.
    fn share(
        &self,
        context: &Context,
        store: &Arc<Store>,
        version: &Name,
    ) -> Result<Option<Package>, CliError> {
        let mut nars = BTreeSet::from([self.source.archive.nar]);
        let mut package = None;
        if let Some(evaluation) = &self.evaluation {
            // The first build is private, so that a failure shares nothing.
            let mut building = BuildArgs { no_substitute: true, ..BuildArgs::default() };
            program::realise(context, store, &building, Path::new(""), evaluation)?;
            building.share = true;
            let nar = program::realise(context, store, &building, Path::new(""), evaluation)?.nar;
            nars.extend(evaluation.sources.iter().map(|source| source.hash).chain([nar]));
            let output = Output { nar, size: store.open_nar(&nar)?.size() };
            package = Some(Package { attribute: evaluation.roots[0].attribute.clone(), output });
        } else {
            // Users of the set may have another version of Assize, with other built-in packages.
            for (name, pin) in
                sets::read(&self.source.path)?.iter().filter(|(_, it)| it.origin == Origin::Builtin)
            {
                add_tree(store, &context.pinned_set(name, pin)?)?;
                nars.insert(pin.nar);
            }
        }
        store.pin(&format!("release/{}@{version}", self.name), &nars)?;
        store.share(None, &nars).map_err(store::LookupError::from)?;
        Ok(package)
    }
}

fn add_tree(store: &Store, tree: &Tree) -> Result<(), CliError> {
    source::add(store, &tree.path, &[], tree.archive.nar)
        .map_err(|e| CliError::from_error(Code::Failed, &e))
}

fn check_unpublished(
    context: &Context,
    store: &Arc<Store>,
    name: &Name,
    version: &Name,
) -> Result<(), CliError> {
    let own = Name::new(SELF).expect("the name is valid");
    match context.releases(&context.judgement(store, None)?, &own, None)?.is_taken(name, version) {
        false => Ok(()),
        true => Err(CliError::new(Code::Failed, format!("{name} {version} is already published"))
            .hint("choose a new version")),
    }
}

fn files(store: &Store, source: &Tree) -> Result<BTreeSet<String>, CliError> {
    let archive = store.open_nar(&source.archive.nar)?;
    let mut entries = archive.index().walk(archive.bytes());
    entries.retain(|(_, id)| !matches!(archive.index().node_of(*id), Node::Directory(_)));
    Ok(entries.iter().map(|(path, _)| String::from_utf8_lossy(path).into()).collect())
}

fn print_files(context: &Context, paths: &BTreeSet<String>) -> Result<ExitCode, CliError> {
    match context.json {
        true => output::json("files", &paths)?,
        false => paths.iter().try_for_each(|path| output::say(&escape_line(path)))?,
    }
    Ok(ExitCode::SUCCESS)
}
