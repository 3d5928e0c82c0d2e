//! Executes builds, and runs programs for the visitor.

use std::collections::BTreeMap;

use protocol::{
    action::{Action, BuildAction},
    derivation::{Abi, Recipe, Step},
    execution_proof::TranscriptHash,
    id::{ActionId, NarHash},
    name::{GuestPath, Name},
    nar::NodeId,
    output::Outputs,
    trace::{Event, Trace},
};
use sandbox::{
    errno::Abort,
    execution,
    failure::Failure,
    recorder::{Recorder, Tracing},
    vfs::{Quota, Vfs},
    wasi::{self, Log, Terminal, World},
};
use trust::collections::inserted;

use crate::{
    Result,
    archives::{self, Archives},
    engine::Browser,
    host::{self, Channel},
};

/// The files are in this module's memory, which has at most 4 GiB.
const QUOTA: Quota = Quota { bytes: 1 << 30, files: 1 << 20 };

#[derive(Default)]
pub(crate) struct Runner {
    pub(crate) archives: Archives,
    /// The files for the next program.
    pub(crate) dropped: Vec<(String, Vec<u8>)>,
    /// The trace of the last build.
    pub(crate) trace: Option<Trace>,
}

/// The script, which keeps only the end of the log.
struct Script;

impl Log for Script {
    fn write(&mut self, bytes: &[u8]) -> Result<(), Abort> {
        host::post(Channel::Log, bytes);
        Ok(())
    }
}

impl Terminal for Script {
    fn read(&mut self, len: u32) -> Vec<u8> {
        host::input(len);
        host::receive()
    }

    fn now(&self) -> u64 {
        (host::now() * 1e6) as u64
    }

    fn sleep(&mut self, nanoseconds: u64) {
        host::sleep(nanoseconds as f64 / 1e6);
    }
}

impl Runner {
    fn world(
        &self,
        build: &BuildAction,
        id: &ActionId,
        tracing: Option<Tracing>,
    ) -> Result<(World, Browser)> {
        let vfs =
            execution::mount(build, QUOTA, None, |name| self.archives.get(&build.inputs[name]))?;
        let world = World::new(vfs, Box::new(Script), id, Recorder::new(id, tracing));
        Ok((world, Browser::new(build.inputs.values().copied().collect())))
    }

    fn pack(&mut self, vfs: &Vfs, build: &BuildAction) -> Result<Outputs> {
        let pack = |name: &Name| {
            let mut archive = Vec::new();
            execution::pack_output(vfs, build, name, &mut archive)?;
            Ok((name.clone(), self.archives.add(archive, None)?))
        };
        build.recipe.outputs.iter().map(pack).collect::<Result<Vec<_>>>().map(inserted)
    }

    /// Executes an action. For a fetch, checks that `candidate` is its output.
    pub(crate) fn execute(
        &mut self,
        action: &Action,
        candidate: Option<NarHash>,
    ) -> Result<(Outputs, TranscriptHash)> {
        self.trace = None;
        let build = match action {
            Action::Build(build) => build,
            Action::Fetch(fetch) => {
                let nar = candidate.ok_or("no builder has signed the download")?;
                let archive = self.archives.get(&nar)?;
                archives::check_fetch(&*archive, fetch)?;
                let output = protocol::output::Output { nar, size: archive.bytes().len() as u64 };
                return Ok((
                    inserted([(Name::out(), output)]),
                    TranscriptHash::from_fetched_archive(archive.bytes()),
                ));
            }
        };
        let (world, mut engine) = self.world(build, &action.id(), Some(Tracing::default()))?;
        let (World { vfs, recorder, .. }, result) = execution::execute(build, world, &mut engine);
        let transcript = recorder.finish();
        self.trace = recorder.into_trace().map(|(trace, _)| trace);
        result.map_err(|failure| *failure)?;
        Ok((self.pack(&vfs, build)?, transcript))
    }

    /// Runs a program in a directory with the dropped files. Returns the directory, and the reason
    /// for a failure. All random numbers are derived from `seed`.
    pub(crate) fn run(
        &mut self,
        nar: NarHash,
        program: &str,
        args: Vec<String>,
        seed: [u8; 32],
    ) -> Result<(Outputs, Option<String>)> {
        let root = self.archives.get(&nar)?.index().node_of(NodeId::ROOT);
        let run = match root {
            protocol::nar::Node::Directory(_) => format!("/in/package/{program}"),
            _ => "/in/package".into(),
        };
        let cwd = Some(GuestPath::new("/out")?);
        let recipe = Recipe {
            abi: Abi::default(),
            steps: vec![Step { run: GuestPath::new(run)?, args, stdin: None, stdout: None, cwd }],
            env: BTreeMap::new(),
            stdin: "{}".into(),
            outputs: inserted([Name::out()]),
            executable: [].into(),
        };
        let build = BuildAction {
            recipe,
            inputs: inserted([(Name::new("package")?, nar)]),
            sources: [].into(),
        };
        let (world, mut engine) = self.world(&build, &ActionId::from_bytes(seed), None)?;
        let mut world = world.with_terminal(Box::new(Script));
        for (name, content) in std::mem::take(&mut self.dropped) {
            let path = format!("out/{name}");
            let now = world.now();
            let file = execution::create_file(&mut world, path.as_bytes());
            file.and_then(|id| world.vfs.write(id, 0, &content, now))
                .map_err(|error| format!("cannot create `{name}`: {error}"))?;
        }
        let (world, result) = execution::execute(&build, world, &mut engine);
        let failure = result.err().map(|failure| match *failure {
            Failure::Exit { code, .. } => format!("exited with code {code}"),
            other => other.to_string(),
        });
        Ok((self.pack(&world.vfs, &build)?, failure))
    }

    /// Describes the first call at which another execution differs from the last build.
    pub(crate) fn first_difference(&self, other: &Trace) -> Result<Option<String>> {
        let own = self.trace.as_ref().filter(|own| own.action() == other.action());
        let difference = own.ok_or("the trace belongs to another action")?.first_difference(other);
        let name = |event| match event {
            Some(Event::Call(function)) => wasi::function_name(function).unwrap_or("?"),
            Some(Event::Step) => "the next step",
            None => "the end",
        };
        Ok(difference.map(|difference| {
            let own = name(difference.own_event);
            let other = name(difference.other_event);
            let at = format!("call {} of step {}", difference.call, difference.step);
            if own == other {
                format!("{at}, {own}, has other arguments or results")
            } else {
                format!("{at} is {own} here, but {other} there")
            }
        }))
    }
}
