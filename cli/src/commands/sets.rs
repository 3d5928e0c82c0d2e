//! `assize add` and `assize update`: pin package sets, and move pins and fetches to new versions.

use std::{collections::BTreeSet, process::ExitCode};

use node::{
    eval::Mode,
    fetch::newest,
    sets::{
        self, Origin, Pin, Pins,
        fetches::{self, OwnFetch},
    },
    shell::quote,
};
use protocol::{location::Location, name::Name, plain::escape_line, sri::Sri};
use serde::Serialize;

use crate::{
    context::{Context, Project},
    exit::{CliError, Code},
    output,
};

/// Add a package set to the project, and pin it in `assize.lock`
///
/// Build files can then use `import '@NAME'`. An existing set with the same name is replaced.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize add packages builtin"))]
pub(crate) struct Add {
    /// Name under which the set is imported
    #[arg(value_name = "NAME")]
    name: Name,

    /// Origin of the set: builtin, PUBLISHER/NAME, the URL of an archive, git+URL[#BRANCH],
    /// npm:NAME, pypi:NAME or crate:NAME; add @VERSION to a name to stay at that version
    #[arg(value_name = "ORIGIN")]
    origin: Origin,

    #[command(flatten)]
    project: Project,
}

impl Add {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let root = self.project.own_root(context)?;
        let old = sets::read(&root)?.remove(&self.name);
        let new = context.pin_newest(&self.name, &self.origin)?;
        let change = Change::of_set(&self.name, old.as_ref(), &new);
        sets::write(&root, [(self.name.clone(), new)].into())?;
        report(context, &[change])?;
        context.tell(&format!("use the set with `import '@{}'`", self.name));
        Ok(ExitCode::SUCCESS)
    }
}

/// Move the project's package sets and fetches to their newest versions
///
/// Sets are updated in `assize.lock`. For fetches of registry packages, the version and the hash
/// are replaced in the build files. A fetch of a URL gets a new hash only if you name it.
///
/// New hashes are taken on trust from the servers. Review the changes, then build.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize update --dry-run", "assize update packages"))]
pub(crate) struct Update {
    /// Package sets, registry packages or fetches [default: all sets and registry packages]
    #[arg(value_name = "NAME")]
    names: Vec<String>,

    /// Only show what would change
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    project: Project,
}

impl Update {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let root = self.project.own_root(context)?;
        let (mut pins, mut changed) = (sets::read(&root)?, Pins::new());
        let mut changes = Vec::new();
        for (name, old) in pins.iter().filter(|(name, _)| self.selects(name.as_str())) {
            let new = context.pin_newest(name, &old.origin)?;
            let add = format!("assize add {name} {}", quote(&old.origin.to_string()));
            if new.is_older_than(old) {
                context.tell(&format!("kept `{name}`, because only an older version is known here; `{add}` uses that one"));
            } else if new.nar != old.nar
                && new.version.is_some()
                && new.version == old.version
                && old.origin != Origin::Builtin
            {
                let what = format!("the files of `{name}` have changed, but its version has not");
                let hint = format!("if you expect this, run `{add}`");
                return Err(CliError::new(Code::HashMismatch, what).hint(hint));
            } else if new != *old {
                changes.push(Change::of_set(name, Some(old), &new));
                changed.insert(name.clone(), new);
            }
        }
        pins.extend(changed.clone());
        let mut edits = Vec::new();
        for fetch in self.fetches(context, pins)? {
            let old = fetch.clone();
            if let Some((location, hash)) =
                context.fetching(move |config, dir| old.newest(config, dir))?.0
            {
                changes.push(Change::of_fetch(&fetch, &location, &hash));
                edits.push((fetch, location, hash));
            }
        }
        // Nothing is written until all downloads have succeeded.
        if !self.dry_run {
            if !changed.is_empty() {
                sets::write(&root, changed)?;
            }
            edits
                .iter()
                .try_for_each(|(fetch, location, hash)| fetch.replace(&root, location, hash))?;
        }
        report(context, &changes)?;
        Ok(ExitCode::SUCCESS)
    }

    fn selects(&self, name: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|named| named == name)
    }

    /// Returns the fetches to update. The project is evaluated with the new `pins`, because the old
    /// versions may no longer be available.
    fn fetches(&self, context: &Context, pins: Pins) -> Result<Vec<OwnFetch>, CliError> {
        let mut unknown: BTreeSet<_> = self
            .names
            .iter()
            .map(String::as_str)
            .filter(|name| !pins.contains_key(*name))
            .collect();
        if unknown.is_empty() && !self.names.is_empty() {
            return Ok(Vec::new());
        }
        let request = self.project.request_with(context, Some(pins), None, Mode::Build)?;
        let mut found = match context.evaluate_request(&request) {
            Ok(evaluation) => fetches::find(&request, &evaluation),
            Err(error) if error.code == Code::NotFound => Vec::new(),
            Err(error) => return Err(error.hint(
                "nothing was changed; `assize update NAME` updates one set without this evaluation",
            )),
        };
        found.retain(|fetch| {
            unknown.remove(fetch.name());
            let is_url = matches!(fetch.location, Location::Url(_));
            let is_selected = self.selects(fetch.name()) && !(is_url && self.names.is_empty());
            if is_selected && !fetch.is_editable {
                context.tell(&format!(
                    "skipped {}: its version and its hash are not unique string literals",
                    fetch.location
                ));
            }
            is_selected && fetch.is_editable
        });
        match unknown.first() {
            None => Ok(found),
            Some(name) => Err(CliError::new(
                Code::NotFound,
                format!("the project has no package set or fetch `{name}`"),
            )
            .hint("run `assize update --dry-run` to see what can be updated")),
        }
    }
}

#[derive(Serialize)]
struct Change {
    name: String,
    before: Option<State>,
    after: State,
}

#[derive(Serialize)]
struct State {
    version: Option<String>,
    hash: String,
}

impl Change {
    fn of_set(name: &Name, old: Option<&Pin>, new: &Pin) -> Self {
        let state = |pin: &Pin| State { version: pin.version.clone(), hash: pin.nar.to_string() };
        Self { name: name.to_string(), before: old.map(state), after: state(new) }
    }

    fn of_fetch(old: &OwnFetch, location: &Location, hash: &Sri) -> Self {
        let state = |location, hash: &Sri| State {
            version: newest::package(location).map(|(_, version)| version.into()),
            hash: hash.to_string(),
        };
        Self {
            name: old.name().into(),
            before: Some(state(&old.location, old.hash())),
            after: state(location, hash),
        }
    }
}

fn report(context: &Context, changes: &[Change]) -> Result<(), CliError> {
    if context.json {
        return Ok(output::json("update", &changes)?);
    }
    let show = |State { version, hash }: &State| match version {
        Some(version) => format!("{} ({hash:.16})", escape_line(version)),
        None => format!("{hash:.16}"),
    };
    for Change { name, before, after } in changes {
        let before = before.as_ref().map(|before| show(before) + " → ").unwrap_or_default();
        output::say(&format!("{name}  {before}{}", show(after)))?;
    }
    if changes.is_empty() {
        context.tell("found nothing to update");
    }
    Ok(())
}
