//! `assize doctor`: checks this machine and suggests fixes.

mod files;
mod group;

use std::process::ExitCode;

use node::{
    attest::{AttestError, Attester},
    install_records::FaultKind,
    key::{Doubt, KeyFile},
    machine::{Call, Error, votes::programs},
    sync::Depth,
};
use platform::files::free_space;
use report::{
    conditions::{self, Condition, Kind},
    exit::{CliError, signing_hint},
    output::{self, Style, bytes},
};
use serde::Serialize;

use crate::context::Context;

/// Check this machine and the store for problems, and suggest fixes
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize doctor", "assize doctor --json"))]
pub(crate) struct Doctor {
    /// Do not contact peers and mirrors
    #[arg(long)]
    offline: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Good,
    Warning,
    Bad,
}

#[derive(Debug, Serialize)]
struct Check {
    name: &'static str,
    state: State,
    found: String,
    /// The suggested fix.
    remedy: Option<String>,
}

impl Check {
    fn good(name: &'static str, found: impl Into<String>) -> Self {
        Self { name, state: State::Good, found: found.into(), remedy: None }
    }

    fn problem(
        state: State,
        name: &'static str,
        found: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self { name, state, found: found.into(), remedy: Some(remedy.into()) }
    }
}

/// Memory needed to compile clang to machine code, in bytes.
const MEMORY_FREE_MIN: u64 = 3 << 30;

impl Doctor {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let mut checks = vec![engine(), sandbox(context), memory(), processors(), config(context)];
        checks.extend(store(context));
        checks.extend(key(context));
        checks.extend(files::checks(context));
        let call = context.call();
        // The checks above have reported any broken file.
        checks.extend(network(&call).unwrap_or_default());
        add_conditions(&mut checks, &call);
        checks.extend(group::authority(&call).unwrap_or_default());
        let faulty = Vec::from_iter(faulty_programs(&call));
        checks.retain(|check| {
            faulty.is_empty() || check.name != "programs" || check.state != State::Good
        });
        checks.extend(faulty);
        checks.extend(address_space());
        checks.extend(
            report::network::shared(&context.machine)
                .ok()
                .map(|shared| Check::good("visible", shared)),
        );
        checks.extend(clients());
        let bad = checks.iter().any(|check| check.state == State::Bad);
        if context.json {
            output::json("doctor", &checks)?;
        } else {
            for check in &checks {
                let mark = match check.state {
                    State::Good => Style::Good.paint("✔"),
                    State::Warning => Style::Busy.paint("!"),
                    State::Bad => Style::Error.paint("✘"),
                };
                output::say(&format!("{mark} {:<12} {}", check.name, output::plain(&check.found)))?;
                if let Some(remedy) = &check.remedy {
                    let arrow = Style::Hint.paint("→");
                    output::say(&format!("  {:<12} {arrow} {}", "", output::plain(remedy)))?;
                }
            }
        }
        Ok(if bad { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    }
}

/// Each condition replaces the good result with its name.
fn add_conditions(checks: &mut Vec<Check>, call: &Call) {
    let failed = Vec::from_iter(
        checks.iter().filter(|check| check.state != State::Good).map(|check| check.name),
    );
    let has_broken_file = checks.iter().any(|check| check.state == State::Bad);

    for Condition { kind, text, .. } in conditions::open_and_list(call) {
        let name = match kind {
            Kind::FullDisk | Kind::LowDisk => "disk",
            Kind::Expired | Kind::Expiring | Kind::Split | Kind::NoQuorum | Kind::QuorumEnding => {
                "group"
            }
            other => other.name(),
        };
        let is_reported = match kind {
            Kind::Key | Kind::Expired => failed.contains(&name),
            Kind::Store => has_broken_file,
            _ => false,
        };
        if is_reported {
            continue;
        }

        let (found, remedy) = text.split_once("; ").unwrap_or((&text, "see the node's log"));
        let problem = Check::problem(State::Warning, name, found, remedy);
        match checks.iter_mut().find(|check| check.name == name && check.state == State::Good) {
            Some(good) => *good = problem,
            None => checks.push(problem),
        }
    }
}

fn faulty_programs(call: &Call) -> impl Iterator<Item = Check> {
    programs::all_faults(call).unwrap_or_default().into_iter().map(|fault| {
        let state = if fault.kind == FaultKind::False { State::Bad } else { State::Warning };
        let found = report::packages::fault(&fault);
        Check::problem(state, "programs", found, report::packages::cure(&fault))
    })
}

/// Returns a warning for each mirror with a fault, and one for the peers that do not answer.
fn network(call: &Call) -> Result<Vec<Check>, Error> {
    let store = call.machine.store()?;
    call.refresh(Depth::Reports)?;
    let connection = call.client()?.connect_for_downloads(&store)?;
    let absent = connection
        .node
        .as_ref()
        .map(|node| call.absent(node))
        .transpose()?
        .filter(|peers| !peers.is_empty());
    let faults = call.standing(&store)?.and_then(|standing| standing.faults).unwrap_or_default();
    let mut found = Vec::from_iter(faults.iter().map(|fault| report::group::fault(fault)));
    found.extend(absent.map(|peers| report::network::unreachable(&peers)));
    let remedy = "check your connection, then ask its owner";
    Ok(found
        .into_iter()
        .map(|text| Check::problem(State::Warning, "network", text, remedy))
        .collect())
}

fn engine() -> Check {
    match node::build::Tier::Optimized.engine() {
        Ok(engine) => Check::good(
            "engine",
            format!("wasmtime works, code version {}", node::build::fingerprint(engine)),
        ),
        Err(why) => {
            Check::problem(State::Bad, "engine", why, "use a 64-bit x86, ARM or RISC-V processor")
        }
    }
}

fn sandbox(context: &Context) -> Check {
    let others = match context.machine.builds_unconfined() {
        Ok(true) => "builds for others run all the same, until you remove `buildUnconfined`",
        _ => "builds for others are refused, unless you set `buildUnconfined: true`",
    };
    match node::confine::check() {
        Ok(()) => Check::good("sandbox", "the kernel confines builds and evaluations"),
        Err(why) => Check::problem(
            State::Warning,
            "sandbox",
            format!(
                "{why}, so only WebAssembly confines builds, and a bug in wasmtime could expose your files and keys"
            ),
            Vec::from_iter(node::confine::REMEDY.into_iter().chain([others])).join("; "),
        ),
    }
}

fn memory() -> Check {
    match platform::usage::available_memory() {
        None => Check::good("memory", "unknown on this system"),
        Some(free) if free >= MEMORY_FREE_MIN => {
            Check::good("memory", format!("{} available", bytes(free)))
        }
        Some(free) => Check::problem(
            State::Warning,
            "memory",
            format!("{} available", bytes(free)),
            "close other programs before you compile a large module such as clang for the first time",
        ),
    }
}

fn address_space() -> Option<Check> {
    let found = format!(
        "the address space is limited to {}, so programs may be slower or fail",
        bytes(platform::process::address_space_limit()?)
    );
    Some(Check::problem(State::Warning, "limits", found, "raise the limit with `ulimit -v`"))
}

fn processors() -> Check {
    let n = node::priority::processors();
    Check::good("processors", format!("{} at once", output::count(n, "build")))
}

fn config(context: &Context) -> Check {
    let path = context.machine.config_file();
    match context.machine.config() {
        Ok(_) if path.exists() => Check::good("config", path.display().to_string()),
        Ok(_) => Check::good("config", "default settings; a configuration file is optional"),
        Err(error) => Check::problem(
            State::Bad,
            "config",
            CliError::from(error).summary().0,
            format!("fix `{}`", path.display()),
        ),
    }
}

fn key(context: &Context) -> Option<Check> {
    let key = match context.machine.keys().load() {
        Ok(key) => key?,
        Err(error) => {
            let error = CliError::from(error);
            let (found, hint) = error.summary();
            return Some(Check::problem(
                State::Bad,
                "key",
                found,
                hint.unwrap_or("check the file"),
            ));
        }
    };
    let form = match key {
        KeyFile::Plain(_) => "not encrypted",
        KeyFile::Encrypted { .. } => "encrypted",
        KeyFile::Public(_) => "signs through ssh-agent",
    };
    let attester = Attester { key, sync: None };
    let Err(error) = attester.check(&context.machine.store().ok()?) else {
        return Some(Check::good("key", format!("{}, {form}", attester.public())));
    };
    let state = match error {
        AttestError::Doubt(Doubt::Rebooted | Doubt::Restored) => State::Warning,
        _ => State::Bad,
    };
    Some(Check::problem(state, "key", error.to_string(), signing_hint(&error)))
}

fn store(context: &Context) -> Vec<Check> {
    let mut checks = Vec::new();
    match context.machine.store() {
        Err(error) => {
            let remedy = format!(
                "make `{}` writable for you alone, or choose another directory with `--home DIR`",
                context.machine.home().display()
            );
            let found = CliError::from(error).to_string();
            checks.push(Check::problem(State::Bad, "store", found, remedy));
        }
        Ok(store) => match store.usage() {
            Ok(usage) => checks.push(Check::good(
                "store",
                format!(
                    "{}: {}, {}; {} in total",
                    context.machine.home().display(),
                    output::count(usage.nars.files, "archive"),
                    bytes(usage.nars.bytes),
                    bytes(usage.bytes())
                ),
            )),
            Err(error) => checks.push(Check::problem(
                State::Bad,
                "store",
                error.to_string(),
                "run `assize store verify` to check the store",
            )),
        },
    }
    if let Some(free) = free_space(context.machine.home()) {
        checks.push(Check::good("disk", format!("{} free", bytes(free))));
    }
    checks
}

/// Looks for the programs that fetches and sources use.
fn clients() -> [Check; 5] {
    let for_crates = "install Rust, or set `fetch.mirrors.crate`";
    [
        client("npm", "fetches `npm:…`", None),
        client("pip", "fetches `pypi:…`", None),
        client(
            "cargo",
            "fetches `crate:…`",
            node::fetch::release::crates_template().is_none().then_some(for_crates),
        ),
        match node::shell::find_command("go") {
            None if !std::path::Path::new("go.mod").exists() => {
                Check::good("go", "not found; only programs with Go modules need it")
            }
            _ => client("go", "fetches `go:…`", Some("install Go")),
        },
        client("git", "lists the files of a checkout", Some("install Git if you build checkouts")),
    ]
}

/// Looks for one program. `remedy` is `None` if Assize can do the task without the program.
fn client(name: &'static str, task: &str, remedy: Option<&str>) -> Check {
    match (node::shell::find_command(name), remedy) {
        (Some(file), _) => Check::good(name, format!("{} {task}", file.display())),
        (None, None) => Check::good(name, format!("not found, so Assize itself {task}")),
        (None, Some(remedy)) => {
            Check::problem(State::Warning, name, format!("not found; it {task}"), remedy)
        }
    }
}
