//! The worker process of a shell.

use std::{
    io,
    process::ExitCode,
    sync::{Arc, mpsc},
};

use platform::process;
use protocol::{action::BuildAction, derivation::Step, nar};
use sandbox::{
    execution::{self, create_file},
    failure::Failure,
    vfs::{FileType, OwnedArchive, ROOT},
    wasi::World,
};

use super::{
    console::{self, Console, Screen, send},
    messages::{self, Event, Input, ShellJob},
    steps::{self, STATE, quote},
};
use crate::{
    files::open_archive,
    loader::Loader,
    worker::{Result, Wasmtime, confine_to, guest_thread, prepare, setup},
};

const COMMANDS: &str = include_str!("commands.sh");

/// Maximum number of messages that wait for the guest's thread. Only interruptions come unasked.
const INPUTS_MAX: usize = 1024;

/// Implements `assize worker shell`.
pub fn main() -> ExitCode {
    process::die_with_parent();
    let Ok(Some(job)) = messages::receive::<ShellJob>(&mut io::stdin().lock()) else {
        return ExitCode::FAILURE;
    };
    let (sender, inputs) = mpsc::sync_channel(INPUTS_MAX);
    let started = confine_to(&job.job, job.modules.values().chain([&job.shell])).and_then(|()| {
        let guest = move || {
            let result = std::panic::catch_unwind(|| run(&job, inputs));
            let result = result.unwrap_or_else(|_| Err(setup("the worker has panicked")));
            send(&result.map_or_else(|failure| Event::Failed(*failure), Event::Exited));
        };
        guest_thread().spawn(guest).map_err(setup)
    });
    match started {
        Ok(_) => console::listen(&sender),
        Err(failure) => send(&Event::Failed(*failure)),
    }
    ExitCode::SUCCESS
}

/// Returns the exit code of the shell.
fn run(shell: &ShellJob, inputs: mpsc::Receiver<Input>) -> Result<u32> {
    let (build, world) = prepare(&shell.job, Box::new(Screen))?;
    let execute = |steps: &[Step], modules, world: World| {
        let loader = Loader::new(&world.vfs, modules).interruptible();
        let mut part = build.clone();
        part.recipe.steps = steps.into();
        execution::execute(&part, world, &mut Wasmtime::new(loader, shell.job.limits, |_| {}))
    };
    // Up to here, the world is exactly that of the build.
    let (mut world, result) =
        execute(&build.recipe.steps[..shell.steps], &shell.job.modules, world);
    send(&Event::Opened(result.err().map(|failure| *failure)));
    furnish(&mut world, &build, shell)?;

    let phases = build.recipe.steps.iter().filter_map(steps::phase);
    let functions = phases.chain(["changes", "edit", "help", "step", "steps"]).map(String::from);
    world = world.with_terminal(Box::new(Console::new(inputs, functions.collect())));
    let interactive = [steps::script(&format!("ENV={STATE}/commands exec /bin/sh -i"))];
    console::reset();
    let code = loop {
        let result;
        (world, result) = execute(&interactive, &shell.modules, world);
        let was_usable = console::reset();
        match result.map_err(|failure| *failure) {
            Ok(()) => break 0,
            Err(failure) if !was_usable => return Err(failure.into()),
            Err(Failure::Exit { code, .. }) => break code,
            Err(failure) => send(&Event::Restarted(failure)),
        }
    };
    let save = [steps::script(&format!("exec /bin/sh -c '. {STATE}/commands; _save'"))];
    execute(&save, &shell.modules, world).1.map(|()| code)
}

/// Adds the shell and its files to a build.
fn furnish(world: &mut World, build: &BuildAction, shell: &ShellJob) -> Result<()> {
    let vfs = &mut world.vfs;
    let inputs = vfs.find(ROOT, b"in", false).map_err(setup)?;
    vfs.mount(inputs, "shell", open_archive(&shell.shell).map_err(setup)?);
    let is_tree =
        vfs.find(inputs, b"src", false).map(|id| vfs.file_type(id)) == Ok(FileType::Directory);
    let mut tree = String::from("/build");
    if let Some(source) = shell.job.inputs.get("src").filter(|_| is_tree) {
        vfs.mount(inputs, ".src", open_archive(source).map_err(setup)?);
        // A build without phases reads its source in place, so that must become writable.
        if build.recipe.steps.iter().all(|step| steps::phase(step).is_none()) {
            tree = format!("{STATE}/src");
            vfs.mount(inputs, "src", Arc::new(symlink(&tree)?));
        }
    }
    let commands = format!(
        "_name={} _state={STATE} _tree={tree}\n{}{COMMANDS}",
        quote(&shell.name),
        steps::functions(&build.recipe.steps)
    );
    let stdin = build.stdin_document();
    for (name, text) in [("commands", &*commands), ("directory", "/build"), ("stdin", &stdin)] {
        let file = create_file(world, format!(".{STATE}/{name}").as_bytes()).map_err(setup)?;
        world.vfs.write(file, 0, text.as_bytes(), world.now()).map_err(setup)?;
    }
    Ok(())
}

fn symlink(target: &str) -> Result<OwnedArchive> {
    let mut bytes = Vec::new();
    let mut writer = nar::Writer::new(&mut bytes);
    writer.symlink(target.as_bytes()).and_then(|()| writer.finish()).map_err(setup)?;
    OwnedArchive::new(bytes).map_err(setup)
}
