//! The description of a child. Build scripts and programs each add their own `prepare`.

use std::{
    collections::BTreeMap,
    env,
    ffi::{OsStr, OsString},
    fmt,
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{Child, ExitStatus};

#[derive(Clone, Debug)]
pub struct Stdio(pub(super) Stream);

#[derive(Clone, Debug)]
pub(super) enum Stream {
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
}

impl From<File> for Stdio {
    fn from(file: File) -> Self {
        Self(Stream::File(file.into()))
    }
}

#[derive(Default)]
pub struct Command {
    /// The program and its arguments.
    pub(super) args: Vec<OsString>,
    env: BTreeMap<OsString, Option<OsString>>,
    directory: Option<PathBuf>,
    pub(super) stdio: [Option<Stdio>; 3],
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

    /// Applies the changes to the variables.
    pub(super) fn variables(
        &self,
        inherited: impl Iterator<Item = (OsString, OsString)>,
    ) -> std::vec::IntoIter<(OsString, OsString)> {
        let all = inherited.map(|(name, value)| (name, Some(value))).chain(self.env.clone());
        Vec::from_iter(BTreeMap::from_iter(all).into_iter().filter_map(|it| Some((it.0, it.1?))))
            .into_iter()
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.args.fmt(f)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    pub status: ExitStatus,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}
