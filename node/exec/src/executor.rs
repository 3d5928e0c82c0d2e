//! The interface of everything that executes builds for this machine's owner.

use std::pin::Pin;

use protocol::{action::BuildAction, execution_proof::TranscriptHash, output::Outputs};

use super::{BuildError, Builder, Built, Options, Progress, Usage};

/// The result of a successful build.
#[derive(Debug)]
pub struct Outcome {
    /// The outputs, whose archives are in the store.
    pub outputs: Outputs,
    pub usage: Usage,
    /// Only a local execution has a transcript. Without one, a result cannot be signed.
    pub transcript: Option<TranscriptHash>,
}

/// Receives the events of one build.
pub trait Watcher: Send + Sync {
    fn progress(&self, progress: Progress<'_>);
    /// Receives the build's new place, such as `on the cluster`. It may contain foreign text.
    fn place(&self, place: &str);
    fn warn(&self, message: &str);
}

/// A running build.
pub type Execution<'e> = Pin<Box<dyn Future<Output = Result<Outcome, BuildError>> + Send + 'e>>;

/// This machine, or a cluster.
pub trait Executor: Send + Sync {
    /// Executes an action whose inputs are in the store, and adds its log and its outputs.
    fn run<'e>(
        &'e self,
        build: &'e BuildAction,
        options: &'e Options,
        watcher: &'e dyn Watcher,
    ) -> Execution<'e>;
}

impl Executor for Builder {
    fn run<'e>(
        &'e self,
        build: &'e BuildAction,
        options: &'e Options,
        watcher: &'e dyn Watcher,
    ) -> Execution<'e> {
        Box::pin(async move {
            let Built { outputs, usage, transcript, .. } =
                self.build(build, options, &|progress| watcher.progress(progress)).await?;
            Ok(Outcome { outputs, usage, transcript: Some(transcript) })
        })
    }
}
