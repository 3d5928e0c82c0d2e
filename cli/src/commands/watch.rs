//! `assize watch`: rebuilds packages that others have built, and signs the results.

use std::{
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use node::{
    machine::Reach,
    watch::{self, Config, Event, Hours, RequestSource},
};
use protocol::{glob::Glob, name::Name};
use report::{
    exit::{CliError, Code},
    output,
    rebuild::log_line,
};

use crate::context::Context;

/// Rebuild packages that others have built, and sign the results
///
/// Runs until you press Ctrl-C. Disputed actions come first, then requested ones, then those with
/// the fewest votes. Rebuilders share the work, so this one may wait for another rebuilder to
/// execute an action first. While it is idle, it also checks actions that have enough votes.
///
/// Every execution has limits. An action that exceeds them is refused and not retried. The flags
/// override the `watch` settings in the configuration. `assize node run --watch` does the same
/// inside a node.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize watch --once", "assize watch --once --package 'lua*'"))]
pub(crate) struct Watch {
    /// Builders or roster groups to check [default: everyone in the roster]
    #[arg(value_name = "NAME")]
    attesters: Vec<Name>,

    /// Rebuild only packages that match a pattern, such as `lua*`; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = crate::args::parse_pattern)]
    package: Vec<Glob>,

    /// Accept rebuild requests from these senders
    #[arg(long, value_name = "SENDERS", alias = report::compat::WISHES)]
    accept_requests: Option<Senders>,

    /// Do not rebuild actions that already have this many votes [default: check those last]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    votes: Option<u16>,

    /// Number of parallel executions
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,

    /// Start executions only during these hours (UTC), such as 22-6
    #[arg(long, value_name = "HOURS")]
    hours: Option<Hours>,

    /// Maximum duration of one execution, in seconds
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..))]
    seconds: Option<u64>,

    /// Maximum total execution time per day, in seconds
    #[arg(long, value_name = "SECONDS")]
    seconds_per_day: Option<u64>,

    /// Maximum memory for one execution, in MiB
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u64).range(1..))]
    memory: Option<u64>,

    /// Maximum disk space for one execution, and maximum size of its inputs, in MiB
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u64).range(1..))]
    disk: Option<u64>,

    /// Rebuild all actions that are due now, then exit
    #[arg(long)]
    once: bool,
}

/// The senders whose rebuild requests are accepted.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Senders {
    /// Accept no requests
    Nobody,
    /// Accept requests from everyone in the roster
    Roster,
    /// Accept all requests
    Anybody,
}

impl From<Senders> for RequestSource {
    fn from(senders: Senders) -> Self {
        match senders {
            Senders::Nobody => Self::Nobody,
            Senders::Roster => Self::Roster,
            Senders::Anybody => Self::Anybody,
        }
    }
}

impl Watch {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        let call = context.call();
        let (node, _local) = call.node(&store, Reach::LocalNetwork)?;
        let once = self.once;
        let named = !self.attesters.is_empty();
        let follows_policy = self.votes.is_none();
        let config = self.override_config(context.machine.config()?.watch);
        for name in call.unknown_names(config.attesters.clone())? {
            let what = format!("unknown builder or roster group `{name}`");
            if named {
                return Err(CliError::new(Code::NotFound, what)
                    .hint("run `assize trust list` to list them"));
            }
            // This is not an error, because a name in the configuration may be added to the roster
            // later.
            context.tell(&what);
        }
        let rebuilder = call.rebuilder(&store, node, config.limits)?;
        let (json, quiet) = (context.json, context.quiet);
        let waiting = Arc::new(AtomicUsize::new(0));
        let counter = waiting.clone();
        let observe = move |event: Event<'_>| {
            if let Event::Waiting { actions } = event {
                counter.store(actions, Ordering::Relaxed);
            }
            if let Some(text) = log_line(&event, json, quiet) {
                output::print_error(&text);
            }
        };
        if !once {
            let whose = match &config.attesters[..] {
                [] => "everyone in the roster".into(),
                names => names.iter().map(Name::as_str).collect::<Vec<_>>().join(", "),
            };
            context.tell(&format!("rebuilding the packages of {whose}; press Ctrl-C to stop"));
        }
        let mut watch = watch::Watch::new(rebuilder, config);
        if follows_policy {
            watch = call.clone().steer_rebuilder(watch)?;
        }
        call.block_on(watch.run(observe, once))??;
        if let left @ 1.. = waiting.load(Ordering::Relaxed) {
            let left = output::count(left, "action");
            context.tell(&format!(
                "left {left} for later; each other rebuilder's turn takes ten minutes"
            ));
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Applies these flags to the configuration, and returns the result.
    fn override_config(self, mut config: Config) -> Config {
        const MIB: u64 = 1 << 20;
        if !self.attesters.is_empty() {
            config.attesters = self.attesters;
        }
        if !self.package.is_empty() {
            config.packages = self.package;
        }
        config.accept_requests =
            self.accept_requests.map_or(config.accept_requests, RequestSource::from);
        config.votes = self.votes.map_or(config.votes, usize::from);
        config.jobs = self.jobs.map_or(config.jobs, usize::from);
        config.hours = self.hours.or(config.hours);
        config.seconds_per_day = self.seconds_per_day.or(config.seconds_per_day);
        let limits = &mut config.limits;
        limits.seconds = self.seconds.unwrap_or(limits.seconds);
        limits.memory = self.memory.map_or(limits.memory, |mib| mib.saturating_mul(MIB));
        limits.disk = self.disk.map_or(limits.disk, |mib| mib.saturating_mul(MIB));
        config
    }
}
