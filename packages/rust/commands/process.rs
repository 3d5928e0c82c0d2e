//! `std::process` on top of `posix_spawn`.

#[path = "/in/command"]
mod command;

pub use std::process::{ExitCode, Termination, abort, exit, id};
use std::{
    env,
    ffi::{CString, OsStr, c_char},
    fmt,
    fs::File,
    io::{self, Read as _},
    os::fd::{AsRawFd as _, FromRawFd as _},
    ptr::null,
    sync::Arc,
};

use command::Stream;
pub use command::{Command, Output, Stdio};

pub type ChildStdin = File;
pub type ChildStdout = File;
pub type ChildStderr = File;

const NO_HANG: i32 = 1;
const POLL_IN: i16 = 1;
const SIGKILL: i32 = 9;

/// `posix_spawn_file_actions_t`, which is empty if it has only zeros.
#[repr(C)]
#[derive(Default)]
struct Actions([u32; 20]);

#[repr(C)]
struct Polled {
    fd: i32,
    wanted: i16,
    found: i16,
}

type List = *const *const c_char;

unsafe extern "C" {
    safe fn pipe(ends: &mut [i32; 2]) -> i32;
    safe fn kill(child: i32, signal: i32) -> i32;
    safe fn waitpid(child: i32, status: &mut i32, options: i32) -> i32;
    safe fn posix_spawn_file_actions_adddup2(all: &mut Actions, fd: i32, to: i32) -> i32;
    safe fn posix_spawn_file_actions_destroy(all: &mut Actions) -> i32;
    fn posix_spawn_file_actions_addchdir_np(all: &mut Actions, path: *const c_char) -> i32;
    fn posix_spawnp(
        child: &mut i32,
        name: *const c_char,
        all: &Actions,
        attributes: usize,
        args: List,
        env: List,
    ) -> i32;
    fn poll(all: *mut Polled, count: usize, timeout: i32) -> i32;
}

impl Drop for Actions {
    fn drop(&mut self) {
        posix_spawn_file_actions_destroy(self);
    }
}

/// Repeats a call that sets `errno` until no signal interrupts it.
fn retry(mut call: impl FnMut() -> i32) -> io::Result<i32> {
    loop {
        match (call(), io::Error::last_os_error()) {
            (result @ 0.., _) => return Ok(result),
            (_, error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
    }
}

fn check(code: i32) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(code)) }
}

fn c_string(text: impl AsRef<OsStr>) -> io::Result<CString> {
    Ok(CString::new(text.as_ref().as_encoded_bytes())?)
}

/// Returns the child's file and the parent's file.
fn open(stream: &Stream, is_input: bool) -> io::Result<(Option<Arc<File>>, Option<File>)> {
    Ok(match stream {
        Stream::Inherited => (None, None),
        Stream::File(file) => (Some(file.clone()), None),
        Stream::Null => {
            (Some(File::options().read(true).write(true).open("/dev/null")?.into()), None)
        }
        Stream::Piped => {
            let mut ends = [0; 2];
            retry(|| pipe(&mut ends))?;
            // SAFETY: The descriptors are new.
            let [reader, writer] = ends.map(|fd| unsafe { File::from_raw_fd(fd) });
            if is_input {
                (Some(reader.into()), Some(writer))
            } else {
                (Some(writer.into()), Some(reader))
            }
        }
    })
}

impl Command {
    fn prepare(&self, default: &Stdio) -> io::Result<Child> {
        let stream = |n: usize| open(&self.stdio[n].as_ref().unwrap_or(default).0, n == 0);
        let [stdin, stdout, stderr] = [stream(0)?, stream(1)?, stream(2)?];
        let mut actions = Actions::default();
        for (to, file) in (0..).zip([&stdin.0, &stdout.0, &stderr.0]) {
            check(file.as_ref().map_or(0, |it| {
                posix_spawn_file_actions_adddup2(&mut actions, it.as_raw_fd(), to)
            }))?;
        }
        if let Some(directory) = self.get_current_dir().map(c_string).transpose()? {
            // SAFETY: The call copies the string.
            check(unsafe {
                posix_spawn_file_actions_addchdir_np(&mut actions, directory.as_ptr())
            })?;
        }
        let entries =
            self.variables(env::vars_os()).map(|(name, value)| [name, value].join("=".as_ref()));
        let env: Vec<_> = entries.map(c_string).collect::<Result<_, _>>()?;
        let args: Vec<_> = self.args.iter().map(c_string).collect::<Result<_, _>>()?;
        let [argv, envp] = [&args, &env]
            .map(|all| Vec::from_iter(all.iter().map(|it| it.as_ptr()).chain([null()])));
        let mut id = 0;
        // SAFETY: Both lists end with null, and their strings outlive the call.
        check(unsafe {
            posix_spawnp(&mut id, argv[0], &actions, 0, argv.as_ptr(), envp.as_ptr())
        })?;
        Ok(Child { stdin: stdin.1, stdout: stdout.1, stderr: stderr.1, id, status: None })
    }
}

#[derive(Debug)]
pub struct Child {
    pub stdin: Option<ChildStdin>,
    pub stdout: Option<ChildStdout>,
    pub stderr: Option<ChildStderr>,
    id: i32,
    status: Option<ExitStatus>,
}

impl Child {
    pub fn id(&self) -> u32 {
        self.id.cast_unsigned()
    }

    pub fn kill(&mut self) -> io::Result<()> {
        if self.status.is_some() { Ok(()) } else { retry(|| kill(self.id, SIGKILL)).map(drop) }
    }

    fn reap(&mut self, options: i32) -> io::Result<Option<ExitStatus>> {
        let mut status = 0;
        if self.status.is_none() && retry(|| waitpid(self.id, &mut status, options))? != 0 {
            self.status = Some(ExitStatus(status));
        }
        Ok(self.status)
    }

    pub fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        self.reap(NO_HANG)
    }

    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        self.stdin = None;
        Ok(self.reap(0)?.expect("the call has waited"))
    }

    pub fn wait_with_output(mut self) -> io::Result<Output> {
        self.stdin = None;
        // In a build, the child runs now.
        self.try_wait()?;
        let mut outputs = [Vec::new(), Vec::new()];
        let pipes = [self.stdout.take(), self.stderr.take()].into_iter().zip(&mut outputs);
        let mut open = Vec::from_iter(pipes.filter_map(|(pipe, output)| Some((pipe?, output))));
        while !open.is_empty() {
            let mut all = Vec::from_iter(open.iter().map(|it| Polled {
                fd: it.0.as_raw_fd(),
                wanted: POLL_IN,
                found: 0,
            }));
            // SAFETY: The list has this length.
            retry(|| unsafe { poll(all.as_mut_ptr(), all.len(), -1) })?;
            let Some(ready) = all.iter().position(|it| it.found != 0) else { continue };
            let mut buffer = [0; 1 << 16];
            match open[ready].0.read(&mut buffer)? {
                0 => drop(open.remove(ready)),
                len => open[ready].1.extend(&buffer[..len]),
            }
        }
        let [stdout, stderr] = outputs;
        Ok(Output { status: self.wait()?, stdout, stderr })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExitStatus(i32);

impl ExitStatus {
    pub fn success(&self) -> bool {
        self.0 == 0
    }

    pub fn code(&self) -> Option<i32> {
        (self.0 & 127 == 0).then_some(self.0 >> 8)
    }
}

impl fmt::Display for ExitStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.code() {
            Some(code) => write!(f, "exit status: {code}"),
            None => write!(f, "signal: {}", self.0 & 127),
        }
    }
}
