//! Executes a build: one task for each module that has no machine code yet, and one for the action.

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
    time::Duration,
};

use bazel_remote_apis::build::bazel::remote::execution::v2::ActionResult;
use exec::{
    BuildError, Execution, Executor, Limits, Log, ModuleError, Options, Outcome, Program, Usage,
    Watcher,
    remote::{self, Report, Task},
};
use futures::{StreamExt as _, TryStreamExt as _};
use protocol::{
    action::{Action, BuildAction},
    name::Name,
    output::{Output, Outputs},
};
use tonic::{Code, Status};

use crate::{
    Cluster, Compiled,
    blobs::{Blob, Content},
    describe, lock,
    operations::TIMED_OUT,
    random,
    server::requested_pause,
    task::{Request, output},
};

/// The pause before each further attempt, in seconds. Together, they outlast a server's restart.
const PAUSES: [u64; 4] = [0, 1, 4, 10];

/// Maximum number of modules of one action that are compiled at once.
const COMPILATIONS_MAX: usize = 8;

/// The reason why an attempt has no outcome.
enum AttemptError {
    /// Another attempt may succeed.
    Cluster(Status),
    /// The build itself has failed.
    Build(BuildError),
}

impl From<Status> for AttemptError {
    fn from(status: Status) -> Self {
        Self::Cluster(status)
    }
}

impl From<io::Error> for AttemptError {
    fn from(error: io::Error) -> Self {
        Self::Cluster(error.into())
    }
}

impl Executor for Cluster {
    /// Fails with [`BuildError::Io`] if the cluster is at fault.
    fn run<'e>(
        &'e self,
        build: &'e BuildAction,
        options: &'e Options,
        watcher: &'e dyn Watcher,
    ) -> Execution<'e> {
        Box::pin(async move {
            for (input, nar) in &build.inputs {
                self.store
                    .check_nar(nar)
                    .map_err(|source| BuildError::Input { input: input.clone(), source })?;
            }
            let programs = exec::programs(&self.store, build)?;
            let mut pauses = PAUSES.into_iter();
            let mut is_lost = false;
            loop {
                let error =
                    match self.attempt(build, &programs, options.limits, is_lost, watcher).await {
                        Ok(outcome) => return Ok(outcome),
                        Err(AttemptError::Build(error)) => return Err(error),
                        Err(AttemptError::Cluster(error)) => error,
                    };
                let Some(seconds) = pauses.next().filter(|_| !is_final(&error)) else {
                    return Err(build_error(&error));
                };
                is_lost |= may_be_eviction(&error);
                let requested = requested_pause(&error).unwrap_or_default();
                tokio::time::sleep(requested.max(Duration::from_secs(seconds))).await;
            }
        })
    }
}

/// Returns `true` if another attempt would fail in the same way.
fn is_final(error: &Status) -> bool {
    matches!(
        error.code(),
        Code::Unauthenticated
            | Code::PermissionDenied
            | Code::InvalidArgument
            | Code::Unimplemented
            | Code::OutOfRange
    )
}

fn may_be_eviction(error: &Status) -> bool {
    matches!(
        error.code(),
        Code::NotFound | Code::DataLoss | Code::Internal | Code::FailedPrecondition
    )
}

fn build_error(error: &Status) -> BuildError {
    let cause = std::error::Error::source(error).map_or_else(|| error.message().into(), describe);
    let kind = if cause == TIMED_OUT { io::ErrorKind::TimedOut } else { io::ErrorKind::Other };
    BuildError::Io {
        operation: "use the cluster",
        source: io::Error::new(kind, format!("{cause:.500}")),
    }
}

/// Returns a [`Request::salt`] that bypasses the server's cache if a result in it may be lost.
fn salt(is_lost: bool) -> io::Result<String> {
    if is_lost { random() } else { Ok(String::new()) }
}

impl Cluster {
    /// `is_lost` means that the server may have evicted a result that it still lists.
    async fn attempt(
        &self,
        build: &BuildAction,
        programs: &[Program],
        limits: Limits,
        is_lost: bool,
        watcher: &dyn Watcher,
    ) -> Result<Outcome, AttemptError> {
        let action = Action::Build(build.clone());
        let mut files = BTreeMap::from([(remote::ACTION.into(), Blob::bytes(action.to_bytes()))]);
        for nar in build.inputs.values() {
            files.insert(remote::input_path(nar), self.file(self.store.nar_path(nar)).await?);
        }
        let compilations = Vec::from_iter(
            programs.iter().map(|program| self.code(program, limits, is_lost, watcher)),
        );
        let codes: Vec<_> =
            futures::stream::iter(compilations).buffered(COMPILATIONS_MAX).try_collect().await?;
        let mut modules = BTreeMap::new();
        for (program, code) in programs.iter().zip(codes) {
            let module = program.run.as_str().to_owned();
            match (code, program.step) {
                (Compiled::Code(code), _) => {
                    let name = format!("{}.cwasm", modules.len());
                    modules.insert(module, name.as_str().into());
                    files.insert(name, code);
                }
                (Compiled::Refused(reason), Some(step)) => {
                    let source = ModuleError::Refused(reason);
                    return Err(AttemptError::Build(BuildError::Module { step, module, source }));
                }
                (Compiled::Refused(_), None) => {}
            }
        }
        let outputs = build
            .recipe
            .outputs
            .iter()
            .map(remote::output_path)
            .chain([remote::LOG.into()])
            .collect();
        let request = Request {
            task: Task::Build { limits, modules },
            files,
            outputs,
            salt: salt(is_lost)?,
            seconds: limits.seconds,
        };
        let (report, result) = self.perform(request, watcher).await?;

        let mut log = Log::new(self.store.create_log(&action.id())?);
        self.blobs
            .download(output(&result, remote::LOG)?, limits.log, |piece| {
                log.append(piece).map_err(io::Error::other)
            })
            .await?;
        let error = match report {
            Report::Done { usage, cpu } => {
                let mut outputs = Outputs::new();
                for name in &build.recipe.outputs {
                    outputs.insert(name.clone(), self.admit(&result, name, limits).await?);
                }
                return Ok(Outcome { outputs, usage: Usage { cpu, ..usage }, transcript: None });
            }
            Report::Failed(failure) => BuildError::Failed { failure, tail: log.tail(), kept: None },
            Report::TimedOut => {
                BuildError::TimedOut { seconds: limits.seconds, compiling: None, tail: log.tail() }
            }
            Report::Refused(_) | Report::Broken(_) => {
                return Err(Status::data_loss("the report is about another task").into());
            }
        };
        Err(AttemptError::Build(error))
    }

    /// Returns a module's machine code, which is never downloaded.
    async fn code(
        &self,
        program: &Program,
        limits: Limits,
        is_lost: bool,
        watcher: &dyn Watcher,
    ) -> Result<Compiled, Status> {
        let Program { nar, path, .. } = program;
        let known = lock(&self.codes).entry((*nar, path.clone())).or_default().clone();
        watcher.place("on the cluster, waiting for machine code");
        let mut known = known.lock().await;
        match &*known {
            Some(Compiled::Code(code))
                if is_lost && !self.blobs.missing(vec![code.digest.clone()]).await?.is_empty() => {}
            Some(code) => return Ok(code.clone()),
            None => {}
        }
        // A derivation's lower limits would make this another action.
        let usual = Limits::default();
        let request = Request {
            task: Task::Compile {
                nar: *nar,
                path: path.clone(),
                memory: limits.process_memory().max(usual.process_memory()),
            },
            files: [(remote::input_path(nar), self.file(self.store.nar_path(nar)).await?)].into(),
            outputs: vec![remote::CODE.into()],
            salt: salt(is_lost)?,
            seconds: limits.seconds.max(usual.seconds),
        };
        let code = match self.perform(request, watcher).await? {
            (Report::Refused(reason), _) => Compiled::Refused(reason),
            (_, result) => Compiled::Code(Blob {
                digest: output(&result, remote::CODE)?.clone(),
                content: Content::Remote,
            }),
        };
        Ok(known.insert(code).clone())
    }

    /// Adds an output to the store, so that it can be uploaded again after an eviction.
    async fn admit(
        &self,
        result: &ActionResult,
        name: &Name,
        limits: Limits,
    ) -> Result<Output, Status> {
        let mut file = self.store.temp()?;
        // An archive also has the names of its files.
        let limit = limits.disk.saturating_add(limits.files.saturating_mul(1024));
        self.blobs
            .download(output(result, &remote::output_path(name))?, limit, |piece| {
                file.write_all(piece)
            })
            .await?;
        let store = self.store.clone();
        let added = tokio::task::spawn_blocking(move || store.add_archive_file(file, None))
            .await
            .map_err(io::Error::from)?;
        added
            .map(|archive| Output { nar: archive.hash, size: archive.size })
            .map_err(|error| Status::data_loss(describe(&error)))
    }
}
