//! `std::process` for build scripts, which run rustc to detect its features, or compile C.
//!
//! A child runs to completion when its parent first needs a result. Pipes are temporary files.

#[path = "command.rs"]
mod command;
#[path = "/in/process"]
mod host;
#[path = "programs.rs"]
mod programs;

pub use std::process::{ExitCode, Termination, abort, exit};
use std::{
    env,
    ffi::OsString,
    fmt,
    fs::{self, File},
    io::{self, Read, Seek as _, SeekFrom, Write},
    mem::ManuallyDrop,
    os::fd::{AsRawFd as _, FromRawFd as _, RawFd},
    path::Path,
    sync::{Arc, LazyLock},
};

pub use self::command::{Command, Output, Stdio};
use self::{command::Stream, programs::Program};

/// The file from which the compiler learns why a script has failed.
const MISSING_PROGRAM: &str = "/tmp/missing-program";

pub fn id() -> u32 {
    1
}

impl Stdio {
    /// Returns the child's file and the parent's file.
    fn open(&self) -> io::Result<(Option<Arc<File>>, Option<File>)> {
        const PATH: &str = "/tmp/pipe";
        let open = || File::options().read(true).write(true).create(true).open(PATH);
        match &self.0 {
            Stream::Inherited => Ok((None, None)),
            Stream::File(file) => Ok((Some(file.clone()), None)),
            Stream::Null | Stream::Piped => {
                let ends =
                    (Some(open()?.into()), matches!(self.0, Stream::Piped).then_some(open()?));
                fs::remove_file(PATH).map(|()| ends)
            }
        }
    }
}

/// Runs a module. A child has its own offsets in the files, so the next writer would overwrite its
/// output unless we skipped that.
fn run(
    args: &[OsString],
    env: impl Iterator<Item = (OsString, OsString)>,
    stdio: [RawFd; 3],
) -> i32 {
    let code = host::run(args, env, stdio);
    for descriptor in &stdio[1..] {
        // SAFETY: the descriptor is open, and stays so.
        let mut file = ManuallyDrop::new(unsafe { File::from_raw_fd(*descriptor) });
        // This fails for the log of the build, which has no offset.
        let _ = file.seek(SeekFrom::End(0));
    }
    code
}

/// Fails for a native program, as starting it would in any build for another processor.
fn refuse_native(program: &Path) -> io::Result<()> {
    let mut magic = [0; 4];
    let is_read = File::open(program).and_then(|mut file| file.read_exact(&mut magic)).is_ok();
    if !is_read || magic != *b"\x7fELF" {
        return Ok(());
    }

    // The script may hide the error, and Assize explains a line in the words of the shell.
    eprintln!("exec: {}: Not supported", program.display());
    Err(io::ErrorKind::Unsupported.into())
}

impl Command {
    fn prepare(&self, default: &Stdio) -> io::Result<Child> {
        let directory = env::current_dir()?.join(self.get_current_dir().unwrap_or("".as_ref()));
        if self.get_program().as_encoded_bytes().contains(&b'/') {
            refuse_native(&directory.join(self.get_program()))?;
        }
        let Some(program) = programs::find(&self.args, &directory) else {
            fs::write(MISSING_PROGRAM, self.get_program().as_encoded_bytes())?;
            return Err(io::ErrorKind::NotFound.into());
        };
        let env = self.variables(env::vars_os().chain([("PWD".into(), directory.into())]));
        let open = |n: usize| self.stdio[n].as_ref().unwrap_or(default).open();
        let [stdin, stdout, stderr] = [open(0)?, open(1)?, open(2)?];
        let files = [stdin.0, stdout.0, stderr.0];
        let status: Execution = Arc::new(LazyLock::new(Box::new(move || {
            let descriptor = |n: usize| files[n].as_ref().map_or(n as i32, |it| it.as_raw_fd());
            ExitStatus(match (program, files[1].as_deref()) {
                (Program::Module(args), _) => run(&args, env, [0, 1, 2].map(descriptor)),
                (Program::Answer(line), Some(mut to)) => writeln!(to, "{line}").is_err().into(),
                (Program::Answer(line), None) => writeln!(io::stdout(), "{line}").is_err().into(),
            })
        })));
        Ok(Child {
            stdin: stdin.1.map(ChildStdin),
            stdout: stdout.1.map(|file| ChildStdout(file, status.clone())),
            stderr: stderr.1.map(|file| ChildStdout(file, status.clone())),
            status,
        })
    }
}

type Execution = Arc<LazyLock<ExitStatus, Box<dyn FnOnce() -> ExitStatus + Send>>>;

#[derive(Debug)]
pub struct Child {
    pub stdin: Option<ChildStdin>,
    pub stdout: Option<ChildStdout>,
    pub stderr: Option<ChildStderr>,
    status: Execution,
}

impl Child {
    pub fn kill(&mut self) -> io::Result<()> {
        Ok(())
    }

    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        Ok(**self.status)
    }

    pub fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        self.wait().map(Some)
    }

    pub fn wait_with_output(self) -> io::Result<Output> {
        let mut output = Output { status: **self.status, stdout: Vec::new(), stderr: Vec::new() };
        self.stdout.map(|mut pipe| pipe.read_to_end(&mut output.stdout)).transpose()?;
        self.stderr.map(|mut pipe| pipe.read_to_end(&mut output.stderr)).transpose()?;
        Ok(output)
    }
}

#[derive(Debug)]
pub struct ChildStdin(File);

impl Write for ChildStdin {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Debug)]
pub struct ChildStdout(File, Execution);

pub type ChildStderr = ChildStdout;

impl Read for ChildStdout {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        LazyLock::force(&self.1);
        self.0.read(to)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExitStatus(i32);

impl ExitStatus {
    pub fn success(&self) -> bool {
        self.0 == 0
    }

    pub fn code(&self) -> Option<i32> {
        Some(self.0)
    }
}

impl fmt::Display for ExitStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "exit status: {}", self.0)
    }
}
