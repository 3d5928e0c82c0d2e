//! `assize worker remote`: one task on a cluster's worker. It uses only the current directory, with
//! no store, key, environment or network.

use std::{
    collections::BTreeMap,
    error::Error,
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use platform::{confine, process};
use protocol::{action::Action, id::NarHash, name::Name};
use sandbox::{
    failure::Failure,
    module::{Refused, check},
};
use serde::{Deserialize, Serialize};

use super::{
    aot,
    engine::{self, Tier},
    job::{Answer, Job, Usage},
    limits::Limits,
    programs::content,
    supervisor::{Log, WorkerExit, run_worker},
};

/// The file with the [`Task`].
pub const TASK: &str = "task-1.json";
/// The file with the encoded action.
pub const ACTION: &str = "action";
/// The file for the [`Report`].
pub const REPORT: &str = "report.json";
pub const LOG: &str = "log";
/// The file for machine code.
pub const CODE: &str = "out/code";

const OUT: &str = "out";

pub fn input_path(nar: &NarHash) -> String {
    format!("{}.nar", nar.to_string().trim_start_matches("nar:"))
}

pub fn output_path(name: &Name) -> String {
    format!("{OUT}/{name}.nar")
}

#[derive(Serialize, Deserialize)]
pub enum Task {
    /// Compiles the module at `path` in an archive, with at most `memory` bytes.
    Compile { nar: NarHash, path: String, memory: u64 },
    /// Executes the action. `modules` has the files with machine code, by guest path.
    Build { limits: Limits, modules: BTreeMap<String, PathBuf> },
}

/// The result of a task. It has no transcript, because others can read a cluster's storage (SPEC §11.2).
#[derive(Serialize, Deserialize)]
pub enum Report {
    Done {
        usage: Usage,
        cpu: Duration,
    },
    Refused(Refused),
    Failed(Failure),
    TimedOut,
    /// The worker is at fault, so another one may succeed.
    Broken(String),
}

/// Runs the task. Only success has the exit code 0, because servers cache such results.
pub fn main() -> ExitCode {
    let Ok(file) = fs::File::create(REPORT) else { return ExitCode::FAILURE };
    let report = run().unwrap_or_else(|error| Report::Broken(error.to_string()));
    match (serde_json::to_writer(file, &report), report) {
        (Ok(()), Report::Done { .. }) => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

/// All outputs are created first, because some servers return none if one is missing.
fn run() -> Result<Report, Box<dyn Error>> {
    fs::create_dir_all(OUT)?;
    match serde_json::from_slice(&fs::read(TASK)?)? {
        Task::Compile { nar, path, memory } => compile(&nar, &path, memory),
        Task::Build { limits, modules } => tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?
            .block_on(build(limits, modules)),
    }
}

fn compile(nar: &NarHash, path: &str, memory: u64) -> Result<Report, Box<dyn Error>> {
    fs::File::create(CODE)?;
    let archive = store::Archive::open(Path::new(&input_path(nar)))?;
    process::limit_self(memory);
    confine::confine::<&Path>([], Some(Path::new(OUT)))?;
    let wasm = content(&archive, path).ok_or("the archive lacks the module")?;
    let engine =
        aot::portable_engine(engine::config(Tier::Optimized)).map_err(|error| error.to_string())?;
    match check(wasm)
        .and_then(|()| engine.precompile_module(wasm).map_err(|error| engine::refusal(&error)))
    {
        Ok(code) => fs::write(CODE, code)?,
        Err(refused) => return Ok(Report::Refused(refused)),
    }
    Ok(Report::Done { usage: Usage::default(), cpu: Duration::ZERO })
}

async fn build(
    limits: Limits,
    modules: BTreeMap<String, PathBuf>,
) -> Result<Report, Box<dyn Error>> {
    let action = fs::read(ACTION)?;
    let Action::Build(build) = Action::from_bytes(&action)? else {
        return Err("the action is a fetch".into());
    };
    build.recipe.outputs.iter().try_for_each(|name| fs::write(output_path(name), []))?;
    let inputs =
        build.inputs.iter().map(|(name, nar)| (name.to_string(), input_path(nar).into())).collect();
    let job = Job {
        action,
        inputs,
        modules,
        limits,
        scratch: OUT.into(),
        keep_failed: false,
        tracing: None,
    };
    let mut log = Log::new(fs::File::create(LOG)?);
    let work = run_worker(Path::new("./assize"), &job, build.recipe.steps.len(), &mut log, &|_| ());
    let Ok(answer) = tokio::time::timeout(Duration::from_secs(limits.seconds), work).await else {
        return Ok(Report::TimedOut);
    };
    match answer {
        Ok(Answer::Built(done)) => Ok(Report::Done { usage: done.usage, cpu: done.usage.cpu }),
        Ok(Answer::Failed(failure)) if super::is_host_fault(&failure) => {
            Err(failure.to_string().into())
        }
        Ok(Answer::Failed(failure)) => Ok(Report::Failed(failure)),
        Err(WorkerExit::Crashed(status)) => Err(format!("the build has crashed ({status})").into()),
        Err(WorkerExit::Error(error)) => Err(error.into()),
    }
}
