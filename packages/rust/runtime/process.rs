//! `std::process` for build scripts, which run rustc to detect its features, or compile C.
//!
//! A child runs to completion when its parent first needs a result. Pipes are temporary files.

#[path = "/in/process"]
mod host;
#[path = "programs.rs"]
mod programs;

pub use std::process::{ExitCode, Termination, abort, exit};
use std::{
    collections::BTreeMap,
    env,
    ffi::{OsStr, OsString},
    fmt,
    fs::{self, File},
    io::{self, Read, Write},
    os::fd::AsRawFd as _,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
};

use self::programs::Program;

/// The file from which the compiler learns why a script has failed.
const MISSING_PROGRAM: &str = "/tmp/missing-program";

pub fn id() -> u32 {
    1
}

#[derive(Clone, Debug)]
pub struct Stdio(Stream);

#[derive(Clone, Debug)]
enum Stream {
    Inherited,
    Null,
    Piped,
    File(Arc<File>),
}

impl Stdio {
    pub fn inherit() -> Self {
        Self(Stream::Inherited)
    }

    pub fn null() -> Self {
        Self(Stream::Null)
    }

    pub fn piped() -> Self {
        Self(Stream::Piped)
    }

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

impl From<File> for Stdio {
    fn from(file: File) -> Self {
        Self(Stream::File(file.into()))
    }
}

#[derive(Default)]
pub struct Command {
    /// The program and its arguments.
    args: Vec<OsString>,
    env: BTreeMap<OsString, Option<OsString>>,
    directory: Option<PathBuf>,
    stdio: [Option<Stdio>; 3],
}

impl Command {
    pub fn new<S: AsRef<OsStr>>(program: S) -> Self {
        Self { args: vec![program.as_ref().into()], ..Self::default() }
    }

    pub fn arg<S: AsRef<OsStr>>(&mut self, arg: S) -> &mut Self {
        self.args.push(arg.as_ref().into());
        self
    }

    pub fn args<I: IntoIterator<Item = S>, S: AsRef<OsStr>>(&mut self, args: I) -> &mut Self {
        args.into_iter().fold(self, Self::arg)
    }

    pub fn env<K: AsRef<OsStr>, V: AsRef<OsStr>>(&mut self, name: K, value: V) -> &mut Self {
        self.env.insert(name.as_ref().into(), Some(value.as_ref().into()));
        self
    }

    pub fn envs<I, K: AsRef<OsStr>, V: AsRef<OsStr>>(&mut self, variables: I) -> &mut Self
    where
        I: IntoIterator<Item = (K, V)>,
    {
        variables.into_iter().fold(self, |this, (name, value)| this.env(name, value))
    }

    pub fn env_remove<K: AsRef<OsStr>>(&mut self, name: K) -> &mut Self {
        self.env.insert(name.as_ref().into(), None);
        self
    }

    pub fn env_clear(&mut self) -> &mut Self {
        self.env = env::vars_os().map(|(name, _)| (name, None)).collect();
        self
    }

    pub fn current_dir<P: AsRef<Path>>(&mut self, directory: P) -> &mut Self {
        self.directory = Some(directory.as_ref().into());
        self
    }

    pub fn stdin<T: Into<Stdio>>(&mut self, stream: T) -> &mut Self {
        self.stdio[0] = Some(stream.into());
        self
    }

    pub fn stdout<T: Into<Stdio>>(&mut self, stream: T) -> &mut Self {
        self.stdio[1] = Some(stream.into());
        self
    }

    pub fn stderr<T: Into<Stdio>>(&mut self, stream: T) -> &mut Self {
        self.stdio[2] = Some(stream.into());
        self
    }

    pub fn get_program(&self) -> &OsStr {
        &self.args[0]
    }

    pub fn get_args(&self) -> impl ExactSizeIterator<Item = &OsStr> {
        self.args[1..].iter().map(OsString::as_os_str)
    }

    pub fn get_envs(&self) -> impl ExactSizeIterator<Item = (&OsStr, Option<&OsStr>)> {
        self.env.iter().map(|(name, value)| (name.as_os_str(), value.as_deref()))
    }

    pub fn get_current_dir(&self) -> Option<&Path> {
        self.directory.as_deref()
    }

    pub fn spawn(&mut self) -> io::Result<Child> {
        self.prepare(&Stdio::inherit())
    }

    pub fn status(&mut self) -> io::Result<ExitStatus> {
        self.spawn()?.wait()
    }

    pub fn output(&mut self) -> io::Result<Output> {
        self.prepare(&Stdio::piped())?.wait_with_output()
    }

    fn prepare(&self, default: &Stdio) -> io::Result<Child> {
        let directory = env::current_dir()?.join(self.get_current_dir().unwrap_or("".as_ref()));
        let Some(program) = programs::find(&self.args, &directory) else {
            fs::write(MISSING_PROGRAM, self.get_program().as_encoded_bytes())?;
            return Err(io::ErrorKind::NotFound.into());
        };
        let inherited = env::vars_os().chain([("PWD".into(), directory.into())]);
        let env = inherited.map(|(name, value)| (name, Some(value))).chain(self.env.clone());
        let env = BTreeMap::from_iter(env).into_iter().filter_map(|it| Some((it.0, it.1?)));

        let open = |n: usize| self.stdio[n].as_ref().unwrap_or(default).open();
        let [stdin, stdout, stderr] = [open(0)?, open(1)?, open(2)?];
        let files = [stdin.0, stdout.0, stderr.0];
        let status: Execution = Arc::new(LazyLock::new(Box::new(move || {
            let descriptor = |n: usize| files[n].as_ref().map_or(n as i32, |it| it.as_raw_fd());
            ExitStatus(match (program, files[1].as_deref()) {
                (Program::Module(args), _) => host::run(&args, env, [0, 1, 2].map(descriptor)),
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

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.args.fmt(f)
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

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    pub status: ExitStatus,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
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
