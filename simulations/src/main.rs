//! The `simulate` command, which runs scenarios with many seeds and replays individual seeds event
//! by event. This is the only file in the crate that prints anything.
#![forbid(unsafe_code)]

use std::{
    fs,
    io::{self, Write as _},
    ops::Range,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
};

use clap::{Parser, Subcommand};
use simulations::{
    figures::{Extent, Figure},
    scenario::{Scenario, ScenarioError},
    swarm,
    trace::Trace,
    variant::Variant,
    world::{Failure, Report, World},
};

/// Simulate networks with faults and hostile nodes, in virtual time, from a seed
///
/// The exit code is 0 if all invariants hold, 1 if one is violated, and 2 if the simulation cannot
/// run.
#[derive(Parser)]
#[command(name = "simulate", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a scenario with many seeds
    Run {
        /// The scenario file
        scenario: PathBuf,
        /// The range of seeds, such as `0..100` (the end is excluded)
        #[arg(long, default_value = "0..100", value_parser = parse_seeds, value_name = "A..B")]
        seeds: Range<u64>,
        /// Number of seeds to run in parallel
        #[arg(long, default_value_t = 1)]
        jobs: usize,
        /// Inject this deliberate bug into all nodes
        #[arg(long, value_parser = parse_variant)]
        variant: Option<Variant>,
    },
    /// Run a large group whose nodes choose their peers, and whose members take turns
    Swarm {
        /// Number of nodes
        #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u16).range(100..))]
        nodes: u16,
        /// Number of the five members that are away
        #[arg(long, default_value_t = 0)]
        absent: usize,
        /// The seed
        #[arg(long, default_value_t = 0)]
        seed: u64,
    },
    /// Run the simulations for a figure, and print its tables
    Figure {
        /// The name of the figure
        #[arg(value_parser = parse_figure)]
        figure: Figure,
        /// Write the plot to this SVG file
        #[arg(long, value_name = "FILE")]
        svg: Option<PathBuf>,
        /// Draw the small version, which the tests use
        #[arg(long)]
        small: bool,
    },
    /// Run one seed and print its events
    ///
    /// Each line contains the event number, the time in seconds, the node, and a
    /// description.
    Replay {
        /// The scenario file
        scenario: PathBuf,
        /// The seed
        seed: u64,
        /// The first event to print
        #[arg(long, default_value_t = 0, value_name = "N")]
        from: u64,
        /// Stop after this event, and print the state of every node
        #[arg(long, value_name = "N")]
        until: Option<u64>,
        /// Inject this deliberate bug into all nodes
        #[arg(long, value_parser = parse_variant)]
        variant: Option<Variant>,
    },
}

/// An error that prevents a simulation from running.
#[derive(Debug, thiserror::Error)]
enum SimulateError {
    #[error("cannot read `{path}`: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error("`{path}`: {source}{}", source_text(.source))]
    Scenario { path: PathBuf, source: ScenarioError },
    #[error("cannot write: {0}")]
    Write(#[from] io::Error),
    #[error("cannot write `{path}`: {source}")]
    Svg { path: PathBuf, source: io::Error },
    #[error("a simulation for this figure failed: {0}: {violation}", violation = .0.violation)]
    Figure(#[from] Failure),
}

fn source_text(error: &ScenarioError) -> String {
    std::error::Error::source(error).map(|source| format!(": {source}")).unwrap_or_default()
}

fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let range = text.split_once("..").and_then(|(a, b)| Some(a.parse().ok()?..b.parse().ok()?));
    range
        .filter(|range: &Range<u64>| !range.is_empty())
        .ok_or_else(|| "expected a range such as `0..100`".into())
}

fn parse_variant(name: &str) -> Result<Variant, String> {
    let names = || Variant::ALL.map(Variant::name).join(", ");
    Variant::from_name(name).ok_or_else(|| format!("expected one of {}", names()))
}

fn parse_figure(name: &str) -> Result<Figure, String> {
    let names = || Figure::ALL.map(Figure::name).join(", ");
    Figure::from_name(name).ok_or_else(|| format!("expected one of {}", names()))
}

fn main() -> ExitCode {
    match Cli::parse().command.run() {
        Ok(code) => code,
        Err(error) => {
            eprintln!("simulate: {error}");
            ExitCode::from(2)
        }
    }
}

impl Command {
    fn run(self) -> Result<ExitCode, SimulateError> {
        match self {
            Self::Run { scenario, seeds, jobs, variant } => run(&scenario, seeds, jobs, variant),
            Self::Swarm { nodes, absent, seed } => {
                let outcome = swarm::run(nodes, absent, seed);
                writeln!(io::stdout().lock(), "{outcome}")?;
                Ok(if outcome.is_success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
            Self::Figure { figure, svg, small } => draw(figure, svg, small),
            Self::Replay { scenario, seed, from, until, variant } => {
                replay(&scenario, seed, from, until, variant)
            }
        }
    }
}

fn read_scenario(path: &Path) -> Result<Scenario, SimulateError> {
    let path = path.to_owned();
    match fs::read_to_string(&path) {
        Ok(text) => {
            Scenario::parse(&text).map_err(|source| SimulateError::Scenario { path, source })
        }
        Err(source) => Err(SimulateError::File { path, source }),
    }
}

fn run(
    path: &Path,
    seeds: Range<u64>,
    jobs: usize,
    variant: Option<Variant>,
) -> Result<ExitCode, SimulateError> {
    let scenario = read_scenario(path)?;
    let results = run_all(&scenario, seeds.clone(), jobs, variant);
    let mut out = io::stdout().lock();
    writeln!(out, "{}", scenario.claim)?;
    let mut all = Report::default();
    let mut failures = Vec::new();
    for (seed, result) in results {
        match result {
            Ok(report) => all += report,
            Err(failure) => failures.push((seed, failure)),
        }
    }
    let variant_option =
        variant.map(|variant| format!(" --variant {}", variant.name())).unwrap_or_default();
    for (seed, failure) in &failures {
        writeln!(out, "seed {seed} fails: {failure}: {}", failure.violation)?;
        writeln!(
            out,
            "  simulate replay {} {seed} --until {}{variant_option}",
            path.display(),
            failure.event
        )?;
    }
    let Range { start, end } = seeds;
    let Report {
        events,
        messages,
        stored: kept,
        accepted,
        banned: refused,
        signatures,
        rebuilt,
        copies,
    } = all;
    let count = end - start;
    writeln!(out, "{count} seeds from {start}, {} failed", failures.len())?;
    if (failures.len() as u64) < count {
        write!(
            out,
            "{events} events, {messages} messages, {kept} items stored, {accepted} outputs accepted, "
        )?;
        writeln!(out, "{refused} nodes banned, {signatures} signatures checked")?;
        if rebuilt > 0 {
            writeln!(out, "{rebuilt} actions rebuilt, {copies} copies detected by rebuilders")?;
        }
    }
    Ok(if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs a range of seeds in parallel, and returns the results in seed order.
fn run_all(
    scenario: &Scenario,
    seeds: Range<u64>,
    jobs: usize,
    variant: Option<Variant>,
) -> Vec<(u64, Result<Report, Failure>)> {
    let next = AtomicU64::new(seeds.start);
    let results = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        break;
                    }
                    let result = World::new(scenario, seed, variant, Trace::off()).run(None);
                    results
                        .lock()
                        .expect("no thread panics while it holds the lock")
                        .push((seed, result));
                }
            });
        }
    });
    let mut results = results.into_inner().expect("no thread panics while it holds the lock");
    results.sort_by_key(|(seed, _)| *seed);
    results
}

fn draw(figure: Figure, svg: Option<PathBuf>, small: bool) -> Result<ExitCode, SimulateError> {
    let plot = figure.draw(if small { Extent::Small } else { Extent::Whole })?;
    if let Some(path) = svg {
        fs::write(&path, plot.svg()).map_err(|source| SimulateError::Svg { path, source })?;
    }
    write!(io::stdout().lock(), "{plot}")?;
    Ok(ExitCode::SUCCESS)
}

fn replay(
    path: &Path,
    seed: u64,
    from: u64,
    until: Option<u64>,
    variant: Option<Variant>,
) -> Result<ExitCode, SimulateError> {
    let scenario = read_scenario(path)?;
    let mut out = io::BufWriter::new(io::stdout().lock());
    let mut lines = Vec::new();
    let (result, state) = {
        let trace =
            if until.is_some() { Trace::to(&mut lines, from) } else { Trace::to(&mut out, from) };
        let mut world = World::new(&scenario, seed, variant, trace);
        (world.run(until), world.state())
    };
    out.write_all(&lines)?;
    if until.is_some() {
        out.write_all(state.as_bytes())?;
    }
    let code = match result {
        Ok(_) => ExitCode::SUCCESS,
        Err(failure) => {
            writeln!(out, "{failure}: {}", failure.violation)?;
            ExitCode::FAILURE
        }
    };
    out.flush()?;
    Ok(code)
}
