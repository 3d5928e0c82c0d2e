//! `assize store`: disk usage, GC roots, integrity checks, export and import.

mod transfer;

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode, sync::Arc, time::Duration};

use node::{
    eval::Mode,
    machine::{BuildOptions, Project, requested_outputs},
    sync::Depth,
};
use protocol::id::{ActionId, NarHash};
use report::{
    exit::{CliError, Code},
    output::{self, Style, bytes, count},
};
use store::{Area, GcOptions, Store};

use self::transfer::{export, import};
use crate::{
    args::{Ignored, ProjectArgs},
    context::Context,
};

/// Manage the store: disk usage, GC roots, integrity, export and import
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize store df", "assize store df --json"))]
pub(crate) enum StoreCommand {
    /// Show how much disk space is used, and for what
    #[command(after_help = examples!("assize store df", "assize store df --json"))]
    Df,
    /// List the outputs of local builds, newest first
    #[command(after_help = examples!("assize store ls", "assize store ls --json"))]
    Ls,
    /// Check the whole store for corruption
    #[command(after_help = examples!("assize store verify", "assize store verify --repair"))]
    Verify {
        /// Quarantine corrupted archives, remove corrupted code, and repair the index
        #[arg(long)]
        repair: bool,
    },
    /// Remove archives that are not pinned or installed, and old logs and cache entries
    ///
    /// A member or a seed node also keeps the outputs and the sources of its group's current, waiting and
    /// recent sets. A cache entry is kept until it has been unused for 30 days. Waits until no other
    /// command is using the store.
    #[command(after_help = examples!("assize store gc --dry-run", "assize store gc --older-than 30"))]
    Gc {
        /// Only show what would be removed
        #[arg(long)]
        dry_run: bool,
        /// Keep archives that were added, and cache entries that were used, in the last DAYS days
        #[arg(long, value_name = "DAYS")]
        older_than: Option<u32>,
    },
    /// Protect outputs from garbage collection, as `assize build --pin` does
    #[command(hide = true)]
    Pin {
        /// Name for the GC root
        name: String,
        /// Attributes, which are built if necessary, or hashes (`nar:…`)
        #[arg(required = true, value_name = "ATTR|nar:…")]
        targets: Vec<String>,
        #[command(flatten)]
        project: ProjectArgs,
        #[command(flatten)]
        ignored: Ignored,
    },
    /// Remove a GC root
    #[command(after_help = examples!("assize store unpin favourites"))]
    Unpin {
        /// Name of the GC root
        name: String,
    },
    /// List the GC roots
    #[command(after_help = examples!("assize store pins", "assize store pins --json"))]
    Pins,
    /// Write archives to a file that another store can import
    ///
    /// For a package or an action, the file contains the action and its outputs, but not its inputs.
    #[command(after_help = examples!("assize store export lua -o lua.bundle", "assize store export lua -o - | gzip > lua.bundle.gz"))]
    Export {
        /// Attributes, which are built if necessary, or hashes (`nar:…`, `act:…`)
        #[arg(required = true, value_name = "ATTR|nar:…|act:…")]
        targets: Vec<String>,
        #[command(flatten)]
        project: ProjectArgs,
        #[command(flatten)]
        ignored: Ignored,
        /// File to write, or `-` for stdout
        #[arg(short, long, value_name = "FILE")]
        output: PathBuf,
    },
    /// Import archives from a file, checking every hash
    ///
    /// Accepts files from `assize store export`, and single NAR archives.
    #[command(after_help = examples!("assize store import lua.bundle", "assize store import - < lua.bundle"))]
    Import {
        /// File to read, or `-` for stdin
        file: PathBuf,
    },
    /// Rebuild the index from the journal
    #[command(after_help = examples!("assize store reindex"))]
    Reindex,
}

impl StoreCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        match self {
            Self::Df => df(context, &store)?,
            Self::Ls => ls(context, &store)?,
            Self::Verify { repair } => return verify(context, &store, repair),
            Self::Gc { dry_run, older_than } => gc(context, &store, dry_run, older_than)?,
            Self::Pin { name, targets, project, ignored } => {
                let (nars, _) =
                    resolve_targets(context, &store, &project.get(), ignored, &targets)?;
                if let Some(nar) = nars.iter().find(|nar| !store.contains(nar)) {
                    return Err(CliError::new(
                        Code::NotFound,
                        format!("{nar} is not in the store"),
                    )
                    .hint("run `assize store ls` to list the outputs"));
                }
                store.pin(&name, &nars)?;
                if context.json {
                    let nars: Vec<_> = nars.iter().map(ToString::to_string).collect();
                    output::json("pin", &serde_json::json!({ "name": name, "nars": nars }))?;
                } else {
                    context.tell(&format!("pinned {} as `{name}`", count(nars.len(), "archive")));
                }
            }
            Self::Unpin { name } => {
                if !store.unpin(&name)? {
                    return Err(CliError::new(Code::NotFound, format!("unknown GC root `{name}`"))
                        .hint("run `assize store pins` to list the GC roots"));
                }
                if context.json {
                    output::json("unpin", &serde_json::json!({ "name": name }))?;
                }
            }
            Self::Pins => pins(context, &store)?,
            Self::Export { targets, project, ignored, output } => {
                let (nars, actions) =
                    resolve_targets(context, &store, &project.get(), ignored, &targets)?;
                export(context, &store, &nars, &actions, &output)?;
            }
            Self::Import { file } => import(context, &store, &file)?,
            Self::Reindex => {
                let notices = store
                    .reindex()
                    .map_err(|error| CliError::from_error(Code::StoreDamaged, &error))?;
                let notices: Vec<_> = notices.iter().map(ToString::to_string).collect();
                if context.json {
                    output::json("reindex", &serde_json::json!({ "notices": notices }))?;
                } else {
                    notices.iter().for_each(|notice| context.tell(notice));
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn df(context: &Context, store: &Store) -> Result<(), CliError> {
    let usage = store.usage().map_err(|error| CliError::from_error(Code::Failed, &error))?;
    let areas = [
        ("archives", usage.nars),
        ("cache", context.machine.cache().usage()),
        ("logs", usage.logs),
        ("journal", usage.journal),
        ("index", usage.index),
        ("temporary", usage.temp),
        ("partial", usage.partial),
        ("unknown", usage.unknown_feeds),
        ("quarantine", usage.quarantine),
    ];
    if context.json {
        let data: serde_json::Map<_, _> = areas
            .iter()
            .map(|(name, area)| {
                ((*name).into(), serde_json::json!({ "files": area.files, "bytes": area.bytes }))
            })
            .collect();
        return Ok(output::json("df", &data)?);
    }
    for (name, Area { files, bytes: size }) in areas {
        output::say(&format!("{name:<10}  {files:>6} files  {:>10}", bytes(size)))?;
    }
    Ok(output::say(&format!(
        "{:<10}  {:>12}  {:>10}",
        "total",
        "",
        bytes(areas.iter().map(|(_, area)| area.bytes).sum())
    ))?)
}

fn ls(context: &Context, store: &Store) -> Result<(), CliError> {
    let mut data = Vec::new();
    for realisation in store.realisations()? {
        let realisation = realisation?;
        for (output, made) in &realisation.outputs {
            let present = store.contains(&made.nar);
            if context.json {
                data.push(serde_json::json!({
                    "name": realisation.name.as_str(),
                    "output": output.as_str(),
                    "action": realisation.action.to_string(),
                    "nar": made.nar.to_string(),
                    "size": made.size,
                    "present": present,
                    "finished": realisation.finished,
                }));
            } else {
                let gone = if present { "" } else { "  (not in the store)" };
                output::say(&format!(
                    "{}  {}.{output}  {}{gone}",
                    made.nar,
                    realisation.name,
                    bytes(made.size)
                ))?;
            }
        }
    }
    if context.json {
        output::json("ls", &data)?;
    }
    Ok(())
}

fn verify(context: &Context, store: &Arc<Store>, repair: bool) -> Result<ExitCode, CliError> {
    let report = store
        .verify(repair, |_, _| {})
        .map_err(|error| CliError::from_error(Code::StoreDamaged, &error))?;
    let modules = context.machine.builder(store).modules().verify(repair);
    let modules = modules.map_err(|error| CliError::from_error(Code::Failed, &error))?;
    let clean = report.damaged.is_empty()
        && report.journal.is_empty()
        && report.index_faults == 0
        && modules.is_empty();
    if context.json {
        let damaged: Vec<_> = report
            .damaged
            .iter()
            .map(|nar| serde_json::json!({ "nar": nar.hash.to_string(), "fault": nar.fault.to_string() }))
            .collect();
        output::json(
            "verify",
            &serde_json::json!({
                "archives": report.nars,
                "bytes": report.nar_bytes,
                "facts": report.facts,
                "damaged": damaged,
                "modules": modules,
                "foreign": report.foreign,
                "journal": report.journal.iter().map(ToString::to_string).collect::<Vec<_>>(),
                "indexFaults": report.index_faults,
            }),
        )?;
    } else {
        for nar in &report.damaged {
            output::say(&format!(
                "{} {}: {}",
                Style::Error.paint("corrupted"),
                nar.hash,
                nar.fault
            ))?;
        }
        for path in &modules {
            let text = format!("{}: this is not the code that was compiled", path.display());
            let corrupted = Style::Error.paint("corrupted");
            output::say(&format!("{corrupted} {}", output::plain(&text)))?;
        }
        for notice in report.journal.iter().chain(&report.repaired) {
            output::say(&output::plain(&notice.to_string()))?;
        }
        for path in &report.foreign {
            output::say(&output::plain(&format!("unexpected file: {}", path.display())))?;
        }
        let nars = count(report.nars, "archive");
        let facts = count(report.facts, "fact");
        output::say(&format!("checked {nars} ({}) and {facts}", bytes(report.nar_bytes)))?;
    }
    if clean || repair {
        return Ok(ExitCode::SUCCESS);
    }
    Err(CliError::new(Code::StoreDamaged, "the store is corrupted").hint(
        "run `assize store verify --repair` to move corrupted archives to the quarantine, remove corrupted code and repair the index",
    ))
}

fn gc(
    context: &Context,
    store: &Arc<Store>,
    dry_run: bool,
    days: Option<u32>,
) -> Result<(), CliError> {
    let older_than = days.map(|days| Duration::from_secs(u64::from(days) * 24 * 3600));
    let waiting = || {
        context.tell("waiting for other commands to end; run `assize status` to see their builds");
        if super::dashboard::may_hold_store(store.home()) {
            context.tell(
                "an open page of the dashboard counts too; `assize dashboard --stop` ends it",
            );
        }
        true
    };
    // This command must also free the disk of a store whose index or settings are broken.
    let keep =
        node::daemon::owed_archives(&context.call().unattended(), store).unwrap_or_else(|error| {
            let cause = CliError::from(error).summary().0;
            context.tell(&output::plain(&format!(
                "warning: the group's archives are kept as they were last marked: {cause}"
            )));
            BTreeSet::new()
        });
    let options = GcOptions { dry_run, keep, older_than };
    let mut report = store.gc_or_wait(&options, waiting)?;
    // The installed programs of further groups have their copies in the first store.
    for group in context.machine.all_groups()?.iter().skip(1) {
        let further = context.machine.in_group(group).store()?.gc_or_wait(&options, waiting)?;
        report.nar_bytes += further.nar_bytes;
        report.nars.extend(further.nars);
    }
    let cached = context.machine.cache().sweep(older_than, dry_run)?;
    let all = report.nar_bytes + report.logs.bytes + cached.bytes;
    if context.json {
        return Ok(output::json(
            "gc",
            &serde_json::json!({
                "dryRun": dry_run,
                "nars": report.nars.iter().map(|nar| nar.hash.to_string()).collect::<Vec<_>>(),
                "bytes": all,
                "kept": report.kept.files,
            }),
        )?);
    }
    for nar in report.nars.iter().filter(|_| dry_run) {
        output::say(&format!("{}  {}", nar.hash, bytes(nar.size)))?;
    }
    let verb = if dry_run { "would free" } else { "freed" };
    context.tell(&format!(
        "{verb} {}: {}, {}, {}; {} kept",
        bytes(all),
        count(report.nars.len(), "archive"),
        count(report.logs.files, "log"),
        count(cached.files, "cached file"),
        count(report.kept.files, "archive")
    ));
    super::installed::tell_kept_programs(context);
    Ok(())
}

fn pins(context: &Context, store: &Store) -> Result<(), CliError> {
    let pins = store.pins()?;
    if context.json {
        let data: serde_json::Map<_, _> = pins
            .iter()
            .map(|(name, nars)| {
                (name.clone(), nars.iter().map(ToString::to_string).collect::<Vec<_>>().into())
            })
            .collect();
        return Ok(output::json("pins", &data)?);
    }
    for (name, nars) in pins {
        for nar in nars {
            output::say(&output::plain(&format!("{nar}  {name}")))?;
        }
    }
    Ok(())
}

/// Returns the archives and actions that `targets` refer to. Attributes are built if necessary.
fn resolve_targets(
    context: &Context,
    store: &Arc<Store>,
    project: &Project,
    ignored: Ignored,
    targets: &[String],
) -> Result<(BTreeSet<NarHash>, BTreeSet<ActionId>), CliError> {
    let mut nars = BTreeSet::new();
    let mut actions = BTreeSet::new();
    let call = context.call();
    if targets.iter().any(|target| !target.starts_with("nar:") && !target.starts_with("act:")) {
        call.refresh_for(project, Depth::Votes)?;
    }

    for target in targets {
        if target.starts_with("nar:") {
            nars.insert(target.parse().map_err(|error: protocol::id::IdError| {
                CliError::from_error(Code::Usage, &error)
            })?);
        } else if target.starts_with("act:") {
            let action = call.find_action(store, project, target)?;
            match store.realisation(&action)? {
                Some(built) => nars.extend(built.outputs.values().map(|output| output.nar)),
                None => context.tell(&format!("note: {action} has no outputs on this machine")),
            }
            actions.insert(action);
        } else {
            let (origin, evaluation) = call.evaluate_name(project, Some(target), Mode::Build)?;
            let allowed = ignored.allowed(false);
            let options = BuildOptions { no_substitute: true, allowed, ..BuildOptions::default() };
            let realised = call.build_from(store, &origin, &evaluation, &options)?;
            nars.extend(
                requested_outputs(&evaluation, &realised.roots).iter().map(|output| output.nar),
            );
            actions.extend(realised.roots.values().map(|(action, _)| *action));
        }
    }
    Ok((nars, actions))
}
