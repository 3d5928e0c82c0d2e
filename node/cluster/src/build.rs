//! Executes a build: one task for each module that has no machine code yet, and one for the action.

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
    time::Duration,
};

use bazel_remote_apis::build::bazel::remote::execution::v2::ActionResult;
use exec::{
    BuildError, Execution, Executor, Limits, Log, ModuleError, Options, Outcome, Program, Refused,
    Usage, Watcher,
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
    Cluster,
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

/// The outer error is that of the cluster, and the inner one that of the build.
type Attempt<T, E = BuildError> = Result<Result<T, E>, Status>;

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
            let (mut pauses, mut is_lost) = (PAUSES.into_iter(), false);
            loop {
                let error =
                    match self.attempt(build, &programs, options.limits, is_lost, watcher).await {
                        Ok(result) => return result,
                        Err(error) => error,
                    };
                let is_final = matches!(
                    error.code(),
                    Code::Unauthenticated
                        | Code::PermissionDenied
                        | Code::InvalidArgument
                        | Code::Unimplemented
                        | Code::OutOfRange
                );
                let Some(pause) = pauses.next().filter(|_| !is_final) else {
                    let cause = std::error::Error::source(&error)
                        .map_or_else(|| error.message().into(), describe);
                    let kind = if cause == TIMED_OUT {
                        io::ErrorKind::TimedOut
                    } else {
                        io::ErrorKind::Other
                    };
                    return Err(BuildError::Io {
                        operation: "use the cluster",
                        source: io::Error::new(kind, format!("{cause:.500}")),
                    });
                };
                is_lost |= matches!(
                    error.code(),
                    Code::NotFound | Code::DataLoss | Code::Internal | Code::FailedPrecondition
                );
                tokio::time::sleep(
                    requested_pause(&error).unwrap_or_default().max(Duration::from_secs(pause)),
                )
                .await;
            }
        })
    }
}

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
    ) -> Attempt<Outcome> {
        let action = Action::Build(build.clone());
        let mut files = BTreeMap::from([(remote::ACTION.into(), Blob::bytes(action.to_bytes()))]);
        for nar in build.inputs.values() {
            files.insert(remote::input_path(nar), self.file(self.store.nar_path(nar)).await?);
        }
        let compilations =
            Vec::from_iter(programs.iter().map(|it| self.code(it, limits, is_lost, watcher)));
        let codes: Vec<_> =
            futures::stream::iter(compilations).buffered(COMPILATIONS_MAX).try_collect().await?;
        let mut modules = BTreeMap::new();
        for (program, code) in programs.iter().zip(codes) {
            let module = program.run.as_str().to_owned();
            match (code, program.step) {
                (Ok(code), _) => {
                    let name = format!("{}.cwasm", modules.len());
                    modules.insert(module, name.as_str().into());
                    files.insert(name, code);
                }
                (Err(why), Some(step)) => {
                    return Ok(Err(BuildError::Module {
                        step,
                        module,
                        source: ModuleError::Refused(why),
                    }));
                }
                (Err(_), None) => {}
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
            .download(output(&result, remote::LOG)?, limits.log, |it| {
                log.append(it).map_err(io::Error::other)
            })
            .await?;
        Ok(match report {
            Report::Done { usage, cpu } => {
                let mut outputs = Outputs::new();
                for name in &build.recipe.outputs {
                    outputs.insert(name.clone(), self.admit(&result, name, limits).await?);
                }
                Ok(Outcome { outputs, usage: Usage { cpu, ..usage }, transcript: None })
            }
            Report::Failed(failure) => {
                Err(BuildError::Failed { failure, tail: log.tail(), kept: None })
            }
            Report::TimedOut => Err(BuildError::TimedOut {
                seconds: limits.seconds,
                compiling: None,
                tail: log.tail(),
            }),
            Report::Refused(_) | Report::Broken(_) => {
                return Err(Status::data_loss("the report is about another task"));
            }
        })
    }

    /// Returns a module's machine code, which is never downloaded.
    async fn code(
        &self,
        program: &Program,
        limits: Limits,
        is_lost: bool,
        watcher: &dyn Watcher,
    ) -> Attempt<Blob, Refused> {
        let Program { nar, path, .. } = program;
        let known = lock(&self.codes).entry((*nar, path.clone())).or_default().clone();
        watcher.place("on the cluster, waiting for machine code");
        let mut known = known.lock().await;
        match &*known {
            Some(Ok(code))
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
            (Report::Refused(why), _) => Err(why),
            (_, result) => Ok(Blob {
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
            .download(output(result, &remote::output_path(name))?, limit, |it| file.write_all(it))
            .await?;
        let store = self.store.clone();
        let added = tokio::task::spawn_blocking(move || store.add_archive_file(file, None))
            .await
            .map_err(io::Error::from)?;
        added
            .map(|it| Output { nar: it.hash, size: it.size })
            .map_err(|e| Status::data_loss(describe(&e)))
    }
}
