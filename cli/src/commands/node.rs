//! `assize node`: runs a node, shows its status and stops it.

mod alert_sender;
mod alerts;
mod start;
mod status;
pub(super) mod tasks;
mod troubles;

use std::{
    net::SocketAddr,
    path::PathBuf,
    process::ExitCode,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use node::{
    control::{Control, NodeClient},
    driver::{Command, Driver, NodeEvent},
    duties::{Duties, Duty},
    machine::COMMAND_CAPACITY,
    net::{Config, Multiaddr},
    shell::quote,
    watch::{self, Event, Watch},
};
use platform::{
    host::{self, Service},
    process,
};
use report::{exit::CliError, log_file::LogFile, network::Log, rebuild::log_line};
use serde_json::json;
use store::Store;
use tokio::sync::mpsc;
use web::{
    dashboard::{Dashboard, Monitor},
    site::server::Server,
};

use crate::{args::parse_address, context::Context};

/// Maximum time for in-flight requests to finish when the node stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Run a node, show its status, or stop it
///
/// A node exchanges statements and archives with its peers. In a group, a member's node also builds
/// the packages, and a reachable node keeps them for others. It can start and stop while other
/// commands are running.
#[derive(clap::Subcommand, Debug)]
#[command(after_help = examples!("assize node start", "assize node status"))]
pub(crate) enum NodeCommand {
    /// Run a node in the foreground, logging to stderr
    ///
    /// Prints its addresses, which others can pass to `assize peer add`. Listens on port 4720 by
    /// default. Press Ctrl-C to stop it. The setting `node` has defaults for `--http`, `--site`,
    /// `--watch`, `--metrics` and `--dashboard`.
    #[command(after_help = examples!("assize node run", "assize node run --no-mdns --no-dashboard"))]
    Run(Run),
    /// Start a node in the background
    ///
    /// The node writes its log to `node.log` in the store's directory. The setting `node` has
    /// defaults for `--http`, `--site`, `--watch`, `--metrics` and `--dashboard`.
    #[command(after_help = examples!("assize node start", "assize node start --watch"))]
    Start(Run),
    /// Show the running node's addresses, peers, duties and disagreements
    #[command(after_help = examples!("assize node status", "assize node status --json"))]
    Status,
    /// Stop the running node
    #[command(after_help = examples!("assize node stop"))]
    Stop,
}

/// Options for running a node.
#[derive(clap::Args, Debug)]
pub(crate) struct Run {
    /// Listen on this address instead of the default ones, for example /ip4/127.0.0.1/tcp/0; can be
    /// repeated
    #[arg(long, value_name = "ADDRESS")]
    listen: Vec<String>,

    /// Also connect to the node at this address, which must end with /p2p/ID; can be repeated
    #[arg(long, value_name = "ADDRESS")]
    peer: Vec<String>,

    /// Do not look for nodes on the local network
    #[arg(long)]
    no_mdns: bool,

    /// Serve /metrics, /health and /ready over HTTP on this address, such as 127.0.0.1:4721
    #[arg(long, value_name = "ADDRESS")]
    metrics: Option<SocketAddr>,

    /// Serve the dashboard on this loopback address, such as 127.47.22.1:4722, instead of a random
    /// one; `assize dashboard` prints its URL
    #[arg(long, value_name = "ADDRESS", conflicts_with = "no_dashboard")]
    dashboard: Option<SocketAddr>,

    /// Do not serve the dashboard
    #[arg(long)]
    no_dashboard: bool,

    /// Serve as a mirror for users and browsers on this address, such as 127.0.0.1:4723
    #[arg(long, value_name = "ADDRESS")]
    http: Option<SocketAddr>,

    /// Also serve the packages and the manual in this directory, which `assize site` has written
    #[arg(long, value_name = "DIR", requires = "http")]
    site: Option<PathBuf>,

    /// Write the log to a file instead of stderr; after 8 MiB, the file is renamed to FILE.1
    #[arg(long, value_name = "FILE")]
    log: Option<PathBuf>,

    /// Rebuild packages that others have built, with the `watch` settings from the configuration
    #[arg(long)]
    watch: bool,

    /// Keep the group's mirror in this directory or s3://BUCKET/PREFIX up to date [default: the last
    /// `--push`]
    #[arg(long, value_name = "DESTINATION")]
    push: Option<PathBuf>,

    /// Exit when the parent process exits
    #[arg(long, hide = true)]
    dies_with_parent: bool,
}

impl NodeCommand {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        match self {
            // A package manager may replace or remove the executable while the node runs.
            Self::Run(run) => run.run(&context.with_call(context.call().with_own_image()?)),
            Self::Start(run) => run.start(context),
            Self::Status => status::print(context),
            Self::Stop => stop(context),
        }
    }
}

impl Run {
    /// Runs the node in this process until it is stopped.
    fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        if self.dies_with_parent {
            process::die_with_parent();
        }
        platform::heap::share_between_threads();
        platform::heap::return_large_blocks();
        let configured = context.machine.config()?;
        let config = self.network_config(configured.network)?;
        let settings = context.machine.node_settings()?;
        let duties = self.duties(context)?;
        let peers = parse_addresses(&self.peer)?;
        let own = context.machine.keys().attester()?;
        let (store, service) = context.machine.serve_store()?;
        context.register_store();
        let (commands, received) = mpsc::channel(COMMAND_CAPACITY);
        let file = self.log.as_deref().map(LogFile::open).transpose()?;
        let log = Arc::new(Mutex::new(Log { json: context.json, quiet: context.quiet, file }));
        crate::diagnostics::redirect(&log);
        let client = || NodeClient::InProcess(commands.clone());
        let builder = context.call().builder_for_peers(&store, client(), event_writer(&log))?;
        let watch = match duties.watch {
            true => Some(unattended_watch(context, &store, client(), configured.watch)?),
            false => None,
        };
        process::raise_descriptors();
        // `Machine::block_on` cannot be used here, because Ctrl-C must shut the node down cleanly,
        // as SIGTERM does.
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let ran = runtime.block_on(async {
            let on_event = event_writer(&log);
            let driver = Driver::new(store.clone(), &config, &peers, own, on_event)?
                .with_builder(builder)
                .watching(context.machine.config_file().parent().map(Into::into));
            settings.relay_rate.inspect(|rate| driver.limit_relay(*rate));
            let dashboard = match self.no_dashboard {
                true => None,
                false => Some(Dashboard::bind(duties.dashboard).await?),
            };
            if let Some(address) = duties.http {
                let server = Server::bind(address, duties.site.as_deref(), store.clone()).await?;
                tokio::spawn(server.with_cache(context.machine.cache()).serve());
            }
            let control = Control::bind(store.home(), duties.metrics)
                .await?
                .with_requester(driver.requester());
            stop_on_signal(commands.clone())?;
            tokio::spawn(notify_watchdog(commands.clone()));
            self.push.iter().try_for_each(|place| super::push::Push::remember(place, context))?;
            for message in renew_duties(context, &duties) {
                event_writer(&log)(NodeEvent::Warning { message });
            }
            let monitor = Monitor::with_call(context.call(), store.clone());
            let tasks = tasks::spawn(context, &store, &log, driver.vitals(), &monitor);
            let watches = watch.is_some();
            if let Some(watch) = watch {
                tokio::spawn(rebuild(watch, log, monitor.clone()));
            }
            let url = dashboard.as_ref().map(Dashboard::url);
            let controlled = tokio::spawn(control.serve(commands.clone(), url, monitor.clone()));
            if let Some(dashboard) = dashboard {
                let node = NodeClient::InProcess(commands);
                tokio::spawn(dashboard.serve_with_node(context.call(), node, watches, monitor));
            }
            host::report(Service::Ready);
            driver.run(received).await;

            // From this point on, another node can start. That node will wait for the store instead
            // of failing.
            drop(service);
            host::report(Service::Stopping);
            tasks.stop(SHUTDOWN_TIMEOUT).await;
            // Wait until all requests have been answered or dropped, and the socket has been
            // removed.
            let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, controlled).await;
            Ok::<_, CliError>(())
        });
        runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
        ran.map(|()| ExitCode::SUCCESS)
    }

    /// Returns the duties in these flags, and else in the settings.
    fn duties(&self, context: &Context) -> Result<Duties, CliError> {
        let mut duties = context.machine.configured_duties()?;
        duties.http = self.http.or(duties.http);
        duties.site = self.site.as_deref().map(std::path::absolute).transpose()?.or(duties.site);
        duties.watch |= self.watch;
        duties.metrics = self.metrics.or(duties.metrics);
        duties.dashboard = self.dashboard.or(duties.dashboard);
        Ok(duties)
    }

    /// Applies these flags to the configuration, and returns the result.
    fn network_config(&self, mut config: Config) -> Result<Config, CliError> {
        if !self.listen.is_empty() {
            config.listen = Some(parse_addresses(&self.listen)?);
        }
        if self.no_mdns {
            config.mdns = Some(false);
        }
        Ok(config)
    }
}

/// Returns a warning for each duty that only the store's last node had.
fn ended_duties(context: &Context, duties: &Duties) -> Vec<String> {
    let describe = |Duty { name, value, .. }| {
        let option = value.as_ref().map(|value| format!(" {}", quote(value))).unwrap_or_default();
        let setting = value.map_or(json!(true), |value| json!(value));
        format!(
            "the last node ran with `--{name}{option}`, and this one does not; to keep that \
             across restarts, add `node: {{ {name}: {setting} }}` to `{}`",
            context.machine.config_file().display()
        )
    };
    match duties.ended(context.machine.home()) {
        Ok(ended) => ended.into_iter().map(describe).collect(),
        Err(error) => vec![error.to_string()],
    }
}

/// Like [`ended_duties`], and saves these for the next start. A full disk must not stop a node.
fn renew_duties(context: &Context, duties: &Duties) -> Vec<String> {
    let mut warnings = ended_duties(context, duties);
    warnings.extend(duties.remember(context.machine.home()).err().map(|error| error.to_string()));
    warnings
}

/// Returns a function that writes a node's events to the log.
fn event_writer(log: &Arc<Mutex<Log>>) -> impl Fn(NodeEvent) + Send + Sync + use<> {
    let log = log.clone();
    move |event| log.lock().unwrap_or_else(PoisonError::into_inner).write_event(&event)
}

/// Returns the rebuilder of `--watch`, which follows the policy without prompting.
fn unattended_watch(
    context: &Context,
    store: &Arc<Store>,
    node: NodeClient,
    config: watch::Config,
) -> Result<Watch, CliError> {
    let rebuilder = context.call().rebuilder(store, Some(node), config.limits)?;
    Ok(context.call().unattended().steer_rebuilder(Watch::new(rebuilder, config))?)
}

fn parse_addresses(texts: &[String]) -> Result<Vec<Multiaddr>, CliError> {
    texts.iter().map(|text| parse_address(text)).collect()
}

/// Stops the node when this process receives SIGTERM or SIGINT.
fn stop_on_signal(commands: mpsc::Sender<Command>) -> std::io::Result<()> {
    let requested = process::shutdown_requested()?;
    tokio::spawn(async move {
        requested.await;
        let _ = commands.send(Command::Stop).await;
    });
    Ok(())
}

/// Rebuilds packages for as long as the node runs. If rebuilding fails, the error is logged and the
/// node continues.
async fn rebuild(watch: Watch, log: Arc<Mutex<Log>>, monitor: Arc<Monitor>) {
    let (json, quiet) = {
        let log = log.lock().unwrap_or_else(PoisonError::into_inner);
        (log.json, log.quiet)
    };
    let events = log.clone();
    let observe = move |event: Event<'_>| {
        if let Some(line) = log_line(&event, json, quiet) {
            events.lock().unwrap_or_else(PoisonError::into_inner).write_line(&line);
        }
        monitor.live.record_event(&event);
    };
    if let Err(error) = watch.run(observe, false).await {
        event_writer(&log)(NodeEvent::Warning { message: error.to_string() });
    }
}

/// Notifies the systemd watchdog at the required interval, for as long as the node responds.
async fn notify_watchdog(commands: mpsc::Sender<Command>) {
    let Some(timeout) = host::service_timeout() else { return };
    let mut pause = tokio::time::interval(timeout / 2);
    loop {
        pause.tick().await;
        if NodeClient::InProcess(commands.clone()).status().await.is_err() {
            return;
        }
        host::report(Service::Alive);
    }
}

fn stop(context: &Context) -> Result<ExitCode, CliError> {
    let node = NodeClient::connect(context.machine.home())?;
    // Opening the store names the node's process if that is suspended.
    drop(context.machine.store());
    context.call().block_on(async move { node.stop().await })??;

    // The node's tasks outlive its socket, and a script may copy or delete the store next. Opening
    // the store waits until they have released it.
    drop(context.machine.store());
    context.tell("stopped");
    Ok(ExitCode::SUCCESS)
}
