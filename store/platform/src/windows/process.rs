//! Processes and their limits. Watchdogs enforce the limits, because those of jobs cannot be tested
//! under Wine.

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    os::windows::{
        io::{AsHandle as _, AsRawHandle as _, OwnedHandle},
        process::CommandExt as _,
    },
    process::{self, Child, Command, ExitCode, ExitStatus},
    ptr::null,
    sync::{LazyLock, Mutex},
    thread,
};

use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};
use windows_sys::Win32::{
    Foundation as base,
    System::{Diagnostics::ToolHelp as list, JobObjects as job, Threading as api},
};

pub use std::env::current_exe as own_executable;

use super::{
    checked, owned,
    system::{self, terminate},
};

use crate::{types::Death, watchdog};

pub(crate) const SYSTEM_VARIABLES: &[&str] = &["LOCALAPPDATA", "SystemRoot"];

/// The stack of a main thread on Linux. Windows gives an eighth.
const STACK_BYTES: usize = 8 << 20;

const KILLED: i32 = base::STATUS_NO_MEMORY;
const TIME_UP: i32 = base::STATUS_QUOTA_EXCEEDED;

/// The job of each process from [`spawn_apart`].
static JOBS: Mutex<BTreeMap<u32, OwnedHandle>> = Mutex::new(BTreeMap::new());

pub fn main(body: fn() -> ExitCode) -> ExitCode {
    super::terminal::enable_escapes();
    match thread::Builder::new().name("main".into()).stack_size(STACK_BYTES).spawn(body) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => body(),
    }
}

pub fn die_with_parent() {
    watchdog::die_with_parent(parent_id, kill_self)
}

pub fn kill_self() {
    terminate(KILLED)
}

/// Returns 0 once the parent has ended.
pub fn parent_id() -> u32 {
    static PARENT: LazyLock<io::Result<(u32, OwnedHandle)>> = LazyLock::new(|| {
        let mut entry = list::PROCESSENTRY32W {
            dwSize: size_of::<list::PROCESSENTRY32W>() as u32,
            ..Default::default()
        };
        // SAFETY: Both handles are new, and the structure states its size.
        unsafe {
            let snapshot = owned(list::CreateToolhelp32Snapshot(list::TH32CS_SNAPPROCESS, 0))?;
            checked(list::Process32FirstW(snapshot.as_raw_handle(), &mut entry))?;
            while entry.th32ProcessID != process::id() {
                checked(list::Process32NextW(snapshot.as_raw_handle(), &mut entry))?;
            }
            Ok((
                entry.th32ParentProcessID,
                owned(api::OpenProcess(api::PROCESS_SYNCHRONIZE, 0, entry.th32ParentProcessID))?,
            ))
        }
    });
    PARENT.as_ref().ok().filter(|(_, handle)| !has_ended(handle)).map_or(0, |(id, _)| *id)
}

fn has_ended(process: &impl std::os::windows::io::AsRawHandle) -> bool {
    // SAFETY: The handle is open.
    unsafe { api::WaitForSingleObject(process.as_raw_handle(), 0) == base::WAIT_OBJECT_0 }
}

/// No shell suspends a process.
pub fn is_suspended(_: u32) -> bool {
    false
}

pub fn limit_self(memory: u64) {
    watchdog::limit_memory(memory, system::anonymous_memory, kill_self)
}

pub fn limit_cpu(seconds: u64) {
    watchdog::when(
        move || system::cpu_time(process::id()).is_some_and(|time| time.as_secs() >= seconds),
        || terminate(TIME_UP),
    );
}

pub fn raise_descriptors() {}

pub fn address_space_limit() -> Option<u64> {
    None
}

pub fn lower_priority() {
    // SAFETY: The call takes only numbers.
    unsafe { api::SetPriorityClass(api::GetCurrentProcess(), api::BELOW_NORMAL_PRIORITY_CLASS) };
}

pub fn death(status: ExitStatus) -> Option<(Death, i32)> {
    let number = status.code().filter(|code| *code < 0)?;
    let cause = match number {
        TIME_UP => Death::TimeUp,
        KILLED => Death::Killed,
        base::STATUS_STACK_BUFFER_OVERRUN => Death::Aborted,
        base::STATUS_ACCESS_VIOLATION | base::STATUS_STACK_OVERFLOW => Death::InvalidAddress,
        _ => Death::Other,
    };
    Some((cause, number))
}

/// Puts a child into a new job with these limit flags.
fn job_for(child: &Child, flags: u32) -> io::Result<OwnedHandle> {
    let mut limits = job::JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default();
    limits.BasicLimitInformation.LimitFlags = flags;
    // SAFETY: The handle is new, and this class has this structure.
    unsafe {
        let handle = owned(job::CreateJobObjectW(null(), null()))?;
        checked(job::SetInformationJobObject(
            handle.as_raw_handle(),
            job::JobObjectExtendedLimitInformation,
            (&raw const limits).cast(),
            size_of_val(&limits) as u32,
        ))?;
        checked(job::AssignProcessToJobObject(handle.as_raw_handle(), child.as_raw_handle()))
            .map(|()| handle)
    }
}

/// A child would otherwise keep these pipes open, and their reader would wait for it.
fn withhold_streams() {
    for handle in
        [io::stdin().as_raw_handle(), io::stdout().as_raw_handle(), io::stderr().as_raw_handle()]
    {
        // SAFETY: An invalid handle only makes the call fail.
        unsafe { base::SetHandleInformation(handle, base::HANDLE_FLAG_INHERIT, 0) };
    }
}

pub fn spawn_apart(command: &mut Command) -> io::Result<Child> {
    withhold_streams();
    let child =
        command.creation_flags(api::CREATE_NEW_PROCESS_GROUP | api::CREATE_NO_WINDOW).spawn()?;
    if let (Ok(job), Ok(mut jobs)) = (job_for(&child, 0), JOBS.lock()) {
        jobs.insert(child.id(), job);
    }
    Ok(child)
}

pub fn has_exited(child: &Child) -> io::Result<bool> {
    Ok(has_ended(child))
}

pub fn kill_tree(child: &mut Child) -> io::Result<ExitStatus> {
    match JOBS.lock().ok().and_then(|mut jobs| jobs.remove(&child.id())) {
        // SAFETY: The handle is open.
        Some(handle) => checked(unsafe {
            job::TerminateJobObject(handle.as_raw_handle(), KILLED.cast_unsigned())
        })?,
        None => child.kill()?,
    }
    child.wait()
}

/// Waits for the command, which alone reacts to Ctrl-C, and dies if this process is killed.
pub fn run_in_place(command: &mut Command, _held: Option<File>) -> io::Error {
    withhold_streams();
    let status = super::signals::watch(std::iter::empty(), drop).and_then(|()| {
        let mut child = command.spawn()?;
        let _job = job_for(
            &child,
            job::JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE | job::JOB_OBJECT_LIMIT_SILENT_BREAKAWAY_OK,
        );
        child.wait()
    });
    match status {
        Ok(status) => process::exit(status.code().unwrap_or(1)),
        Err(error) => error,
    }
}

/// [`spawn_apart`] passes nothing on.
pub fn drop_inherited() -> io::Result<()> {
    Ok(())
}

pub fn unbuffered_stdout() -> io::Result<File> {
    Ok(io::stdout().as_handle().try_clone_to_owned()?.into())
}

pub fn shutdown_requested() -> io::Result<impl Future<Output = ()>> {
    let mut interrupt = ctrl_c()?;
    let mut quit = ctrl_break()?;
    let mut close = ctrl_close()?;
    let mut shutdown = ctrl_shutdown()?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = quit.recv() => {}
            _ = close.recv() => {}
            _ = shutdown.recv() => {}
        }
    })
}
