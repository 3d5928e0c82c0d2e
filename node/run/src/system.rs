//! The operating system of a core module: WASI preview 1, and requests for what that lacks.
//!
//! wasmtime-wasi is not used, because it has no sockets, no names that are not UTF-8, and no way to
//! lock or duplicate a descriptor.
#![allow(clippy::too_many_arguments, reason = "the standard defines the signatures")]

mod attributes;
pub(crate) mod children;
mod contents;
mod descriptors;
mod errno;
mod listing;
mod locks;
mod lookup;
mod memory;
mod missing;
mod paths;
mod plain;
mod poll;
mod process;
mod requests;
pub(crate) mod socket;
mod terminal;
mod zone;

use std::{
    collections::BTreeSet, ffi::OsString, io, iter, path::PathBuf, sync::Arc, time::Instant,
};

use platform::{
    paths::Real as _,
    posix::{
        fs::{self, Mode, OFlags, Stat},
        io::{Errno, OwnedFd, standard},
    },
};
use sandbox::wasi::MODULE;
use wasmtime::{Caller, Extern, Linker};
use wasmtime_wasi::I32Exit;

use crate::{
    Grant, Grants, RunError, budget::Budget, resolve::open_exactly, signals::Signals, view::View,
};
use descriptors::{Descriptor, Descriptors, Rights, Role};
use memory::Memory;
use socket::Listener;

/// The export that runs a program's signal handlers.
const DELIVER: &str = "assize_signal";

/// The state of a running program.
pub(crate) struct Guest {
    pub(crate) limiter: Budget,
    pub(crate) family: children::Family,
    args: Vec<OsString>,
    env: Vec<OsString>,
    view: Option<Arc<View>>,
    signals: Arc<Signals>,
    memory: Option<wasmtime::Memory>,
    descriptors: Descriptors,
    started: Instant,
    zones: zone::Zones,
    /// `true` once the program has shown that it knows the requests.
    is_greeted: bool,
    /// The mode that the program has requested for its next new files.
    creation_mode: Option<Mode>,
    /// The last attributes that the program has read. A request returns the parts that WASI lacks.
    last_stat: Option<Stat>,
    /// The file whose attributes were read last.
    recent: Option<lookup::Entry>,
    record_locks: locks::Locked,
    directory_locks: plain::Locks,
    /// The new files, which inherit permissions from those that they replace.
    created: BTreeSet<PathBuf>,
    /// The last file that was moved aside, as for a backup.
    moved: Option<paths::Move>,
    /// The part of a script that has been read from stdin.
    piped_script: Vec<u8>,
    /// Ends the program after the current call.
    end: Option<wasmtime::Error>,
    /// Called once if the program tries to accept a connection but has no listener.
    refused: Option<Box<dyn FnOnce() + Send>>,
}

impl Guest {
    /// `args` and `env` replace those in `grants`, which must be UTF-8.
    pub(crate) fn new(
        grants: &Grants,
        args: Vec<OsString>,
        env: &[OsString],
        mut family: children::Family,
        signals: Arc<Signals>,
        listen: impl FnOnce() -> Result<Vec<Listener>, RunError>,
        refused: impl FnOnce() + Send + 'static,
    ) -> Result<Self, RunError> {
        let directories: Result<Vec<_>, _> = match &grants.view {
            Some(view) => {
                iter::once(open_root(view)).chain(grants.mounts.iter().map(open_granted)).collect()
            }
            None => grants.visible().iter().map(open_granted).collect(),
        };
        let directories = directories?;
        let listeners = listen()?;
        let mut added = socket::listen_variables(&listeners);
        added.retain(|(name, _)| grants.env.iter().all(|(given, _)| given != name));
        Ok(Self {
            limiter: Budget::new(grants),
            args,
            env: [env, &variables(&added)].concat(),
            view: grants.view.clone(),
            signals,
            memory: None,
            refused: listeners.is_empty().then(|| Box::new(refused) as _),
            descriptors: preopen(
                listeners,
                directories,
                grants.view.is_none(),
                family.inherited.take(),
            )
            .map_err(|error| RunError::Start(error.to_string()))?,
            family,
            started: Instant::now(),
            zones: zone::Zones::new(grants.view.is_some()),
            is_greeted: false,
            creation_mode: None,
            last_stat: None,
            recent: None,
            record_locks: locks::Locked::default(),
            directory_locks: plain::Locks::new(),
            created: BTreeSet::new(),
            moved: None,
            piped_script: Vec::new(),
            end: None,
        })
    }

    fn exit(&mut self, code: i32) {
        self.end = Some(I32Exit(code).into());
    }
}

/// Returns variables in the form `NAME=VALUE`.
pub(crate) fn variables(pairs: &[(String, String)]) -> Vec<OsString> {
    pairs.iter().map(|(name, value)| format!("{name}={value}").into()).collect()
}

/// Opens the `/` of a program that has a view. The view resolves paths without this descriptor, so
/// `/dev/null` can replace a directory that cannot be opened.
fn open_root(view: &View) -> Result<Descriptor, RunError> {
    // A child can start in a directory that it may only pass through, and can pass the descriptor on.
    let granted =
        Some(view.current()).filter(|directory| view.shows(directory)).ok_or(Errno::ACCESS);
    let fd = granted
        .and_then(|directory| open_exactly(directory, OFlags::DIRECTORY, Mode::empty()))
        .or_else(|_| open_null());
    let fd = fd.map_err(|error| RunError::Start(std::io::Error::from(error).to_string()))?;
    Ok(Descriptor::new(fd, Role::Root, Rights::READ).named("/"))
}

fn open_null() -> Result<OwnedFd, Errno> {
    fs::open(std::path::Path::new("/dev/null"), OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())
}

fn open_granted(grant: &Grant) -> Result<Descriptor, RunError> {
    let open = || -> io::Result<_> {
        let path = grant.host.real()?;
        let fd = open_exactly(&path, OFlags::DIRECTORY, Mode::empty())?;
        let role = Role::File { path, writable: !grant.read_only };
        Ok(Descriptor::new(fd, role, Rights::READ).named(&grant.guest))
    };
    open().map_err(|error| RunError::Directory {
        path: grant.host.clone(),
        reason: error.to_string(),
    })
}

/// Returns the descriptors with which a program starts. After `exec`, `inherited` replaces stdin,
/// stdout and stderr.
fn preopen(
    listeners: Vec<Listener>,
    directories: Vec<Descriptor>,
    adds_null: bool,
    inherited: Option<Vec<(u32, Descriptor)>>,
) -> io::Result<Descriptors> {
    let mut descriptors = Descriptors::default();
    for fd in 0..3 {
        let rights = if fd == 0 { Rights::READ } else { Rights::WRITE };
        descriptors.add(Descriptor::new(standard(fd)?, Role::Stream, rights))?;
    }
    let listeners = listeners.into_iter().map(|listener| {
        Descriptor::new(listener.socket.into(), Role::Listener, Rights::READ).named("")
    });
    for descriptor in listeners.chain(directories) {
        descriptors.add(descriptor)?;
    }
    if adds_null {
        // A libc opens this path as `.` in a directory of that name. Preopening `/dev` would hide
        // the relative path `dev`.
        descriptors
            .add(Descriptor::new(open_null()?, Role::Stream, Rights::BOTH).named("/dev/null"))?;
    }
    if let Some(inherited) = inherited {
        for fd in 0..3 {
            descriptors.close(fd)?;
        }
        for (fd, descriptor) in inherited {
            descriptors.set(fd, descriptor)?;
        }
    }
    Ok(descriptors)
}

/// One call of a program. Each function of WASI is a method.
struct Call<'c> {
    guest: &'c mut Guest,
    memory: Memory<'c>,
}

/// Defines the functions that a program may import.
pub(crate) fn define(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    macro_rules! define {
        ($($name:ident($($arg:ident: $type:ty),*);)*) => {$(
            linker.func_wrap(MODULE, stringify!($name), |mut caller: Caller<'_, Guest>, $($arg: $type),*| {
                perform(&mut caller, stringify!($name), &|call| call.$name($($arg),*))
            })?;
        )*};
    }
    sandbox::with_functions!(define);
    let exit = |code: i32| -> wasmtime::Result<()> { Err(I32Exit(code).into()) };
    linker.func_wrap(MODULE, "proc_exit", exit)?;
    linker.func_wrap(MODULE, "proc_raise", |_: i32| i32::from(errno::number(Errno::NOTSUP)))?;
    // The shell of builds is also that of installed programs, which always have requests.
    linker.func_wrap(sandbox::spawn::MODULE, "requests_enable", || ())?;
    Ok(())
}

/// Runs a call and then the handlers of pending signals, and returns the call's error number. Repeats
/// an interrupted call unless a handler asks for the interruption.
fn perform(
    caller: &mut Caller<'_, Guest>,
    name: &str,
    body: &dyn Fn(&mut Call<'_>) -> Result<(), Errno>,
) -> wasmtime::Result<i32> {
    let memory = caller.data().memory.or_else(|| caller.get_export("memory")?.into_memory());
    let Some(memory) = memory else { wasmtime::bail!("the program exports no memory") };
    loop {
        let (bytes, guest) = memory.data_and_store_mut(&mut *caller);
        guest.memory = Some(memory);
        if !matches!(name, "path_filestat_get" | "fd_advise") {
            // The call may move directories, or wait while another process does.
            guest.recent = None;
        }
        if guest.view.as_ref().is_some_and(|view| view.unit.wait_for_answer()) {
            guest.signals.heed_stop();
        }
        let result = body(&mut Call { guest, memory: Memory(bytes) });
        if let Some(view) = &guest.view {
            view.settle_claims();
        }
        // The program must not see the result of a call that has stopped the run, here or elsewhere.
        guest.signals.heed_stop();
        if let Some(end) = guest.end.take() {
            return Err(end);
        }
        // A sleep that started again would last too long.
        let interrupts = deliver_signals(caller)? || name == "poll_oneoff";
        if result != Err(Errno::INTR) || interrupts {
            return Ok(result.map_or_else(errno::number, |()| 0).into());
        }
    }
}

/// Runs the handlers of pending signals. Returns `true` if one of them interrupts a waiting call.
fn deliver_signals(caller: &mut Caller<'_, Guest>) -> wasmtime::Result<bool> {
    if !caller.data().signals.is_pending() {
        return Ok(false);
    }
    // A program without this export asks for its signals.
    let Some(Extern::Func(deliver)) = caller.get_export(DELIVER) else { return Ok(true) };
    let mut interrupts = false;
    while let Some(signal) = caller.data().signals.take() {
        // The handler may run between a call and the request that belongs to it.
        let last_stat = caller.data().last_stat;
        let creation_mode = caller.data_mut().creation_mode.take();
        interrupts |= deliver.typed::<u32, u32>(&*caller)?.call(&mut *caller, signal)? != 0;
        caller.data_mut().last_stat = last_stat;
        caller.data_mut().creation_mode = creation_mode;
    }
    Ok(interrupts)
}
