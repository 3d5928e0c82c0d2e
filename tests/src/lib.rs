//! Support code for the program's tests: isolated stores and projects, and command output. All
//! helpers panic if something fails.
//!
//! * [`fuzz`]: properties that hold for every decoder, whatever the input.
//! * [`guests`]: generated modules.
//! * [`hostile`]: peers that send whatever a test wants.
//! * [`inside`]: in-process nodes.
//! * [`machine`]: stores with nodes in separate processes.
//! * [`manual`]: commands in the manuals and their expected output.
//! * [`miscompiler`]: a compiler, and a variant with one wrong instruction.
//! * [`npm`]: Node.js scripts.
//! * [`python`]: Python packages.
//! * [`mutation`]: reproducible corruption of inputs.
#![forbid(unsafe_code)]

pub mod fuzz;
pub mod guests;
pub mod hostile;
pub mod inside;
pub mod machine;
pub mod manual;
pub mod miscompiler;
pub mod mutation;
pub mod npm;
pub mod python;
mod seeds;
mod skip;

use std::{
    collections::BTreeMap,
    error::Error,
    ffi::OsStr,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use platform::process::STRICT;
use serde_json::Value;
pub use skip::skip;

/// An isolated store and project in which to run `assize`.
pub struct Sandbox {
    executable: PathBuf,
    directory: tempfile::TempDir,
    home: PathBuf,
    variables: BTreeMap<String, String>,
}

/// The output of a command.
#[derive(Debug)]
pub struct CommandOutput {
    /// The exit code, or 128 plus the number of the signal that killed the command.
    pub code: i32,
    pub out: String,
    pub err: String,
}

impl Sandbox {
    /// Creates an empty project, which is shared with other nodes. `executable` must be
    /// `env!("CARGO_BIN_EXE_assize")`, which Cargo defines for the `cli` package's tests.
    pub fn new(executable: &str) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let home = directory.path().join("home");
        fs::create_dir(directory.path().join("project")).expect("a directory for the project");
        // A fetch that fails on purpose must not turn to public servers.
        let variables = ["ASSIZE_NO_FALLBACK", STRICT].map(|name| (name.into(), "1".into())).into();
        let sandbox = Self { executable: executable.into(), directory, home, variables };
        sandbox.configure("{}");
        sandbox
    }

    /// Replaces the store with the one in `home`.
    pub fn with_home(mut self, home: &Path) -> Self {
        self.home = home.into();
        self
    }

    /// Returns the store directory.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Returns the project directory.
    pub fn project(&self) -> PathBuf {
        self.directory.path().join("project")
    }

    /// Writes a file to the project.
    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) -> &Self {
        let path = self.project().join(path);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).expect("a directory of the project");
        }
        fs::write(path, content).expect("a file of the project");
        self
    }

    /// Writes a project with one attribute, a package that contains the program `wasm`.
    pub fn write_program(&self, attribute: &str, wasm: &[u8]) -> &Self {
        let seed = repository().join("packages/stage0/seeds/files.wasm");
        let build = format!(
            "local assize = import 'assize.libsonnet';
             {{ {attribute}: assize.derivation({{
                 name: '{attribute}',
                 inputs: {{ program: assize.source('program.wasm'), files: assize.source('files.wasm') }},
                 steps: [{{
                   run: '/in/files', args: ['files', 'copy', '/in/program', '/out/bin/{attribute}.wasm'],
                 }}],
             }}) }}"
        );
        self.write("program.wasm", wasm)
            .write("files.wasm", fs::read(seed).expect("the seed"))
            .write("build.jsonnet", build)
    }

    /// Writes the user's configuration. Unless `jsonnet` sets `share`, all projects are shared.
    pub fn configure(&self, jsonnet: &str) -> &Self {
        let directory = self.directory.path().join("config/assize");
        fs::create_dir_all(&directory).expect("a directory for the configuration");
        let config = format!("{{ share: ['/'] }} + (\n{jsonnet}\n)");
        fs::write(directory.join("config.jsonnet"), config).expect("the configuration");
        self
    }

    /// Creates a command that runs in the project directory.
    pub fn command<S: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = S>) -> Command {
        let mut command = Command::new(&self.executable);
        command
            .args(args)
            .current_dir(self.project())
            .env("ASSIZE_HOME", &self.home)
            .env("ASSIZE_CACHE", &self.home)
            .env("XDG_CONFIG_HOME", self.directory.path().join("config"))
            .env("NO_COLOR", "1")
            .envs(&self.variables)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Sets an environment variable for all later commands.
    pub fn set_env(&mut self, name: &str, value: &str) {
        self.variables.insert(name.into(), value.into());
    }

    /// Returns a library for `LD_PRELOAD`, which adds `CALENDAR_OFFSET` to the date.
    pub fn calendar_library(&self) -> String {
        let mut command = Command::new(repository().join("tests/calendar/library"));
        command.arg(self.directory.path());

        let output = run_command(command);
        assert_eq!(output.code, 0, "{}", output.err);
        output.out.trim().into()
    }

    pub fn run<S: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = S>) -> CommandOutput {
        run_command(self.command(args))
    }

    /// Runs a command line in a shell that has `assize` and the installed programs on its `PATH`.
    pub fn shell(&self, line: &str) -> CommandOutput {
        let model = self.command([""; 0]);
        let mut command = Command::new("bash");
        command.envs(model.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let script = format!("PATH=\"${{0%/*}}:$ASSIZE_HOME/bin:$PATH\"; {line}");
        command.arg("-c").arg(script).arg(&self.executable).current_dir(self.project());
        run_command(command)
    }

    /// Runs a shell script whose commands must all succeed, and returns its stdout.
    #[track_caller]
    pub fn script(&self, script: &str) -> String {
        let output = self.shell(&format!("set -e; {script}"));
        assert_eq!(output.code, 0, "{script}\n{}", output.err);
        output.out
    }

    /// Runs a command that must succeed, and returns its stdout.
    #[track_caller]
    pub fn ok<S: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = S>) -> String {
        let output = self.run(args);
        assert_eq!(output.code, 0, "{}", output.err);
        output.out
    }

    /// Runs a command with `--json`, and returns its data. The command must succeed.
    #[track_caller]
    pub fn json(&self, args: &[&str]) -> Value {
        let out = self.ok(args.iter().chain(&["--json"]));
        let value: Value = serde_json::from_str(&out).expect("an envelope");
        assert_eq!(value["v"], 1);
        value["data"].clone()
    }

    /// Runs a command that must fail with `code` and print all `messages`. A line of its stderr
    /// must begin with `error: `.
    #[track_caller]
    pub fn fails(&self, args: &[&str], code: i32, messages: &[&str]) -> CommandOutput {
        let output = self.run(args);
        assert_eq!(output.code, code, "{}", output.err);
        assert!(output.err.lines().any(|line| line.starts_with("error: ")), "{}", output.err);
        assert!(!output.err.contains("panicked"), "{}", output.err);
        for text in messages {
            assert!(output.err.contains(text), "`{text}` is not in:\n{}", output.err);
        }
        output
    }

    /// Builds `attribute`, which must have one output, and returns that output's hash.
    #[track_caller]
    pub fn build(&self, attribute: &str) -> String {
        let data = self.json(&["build", attribute]);
        data[0]["nar"].as_str().expect("a hash").to_owned()
    }

    /// Builds `attribute` and returns the sorted names of the executed actions.
    #[track_caller]
    pub fn executed(&self, attribute: &str) -> Vec<String> {
        let output = self.run(["build", attribute]);
        assert_eq!(output.code, 0, "{}", output.err);
        let done = |line: &str| {
            let rest = line.strip_prefix("✔ built ").or_else(|| line.strip_prefix("✔ fetched "))?;
            Some(rest.split(' ').next()?.to_owned())
        };
        let mut names: Vec<_> = output.err.lines().filter_map(done).collect();
        names.sort();
        names
    }

    /// Returns the content of a file in an output.
    #[track_caller]
    pub fn cat(&self, nar: &str, path: &str) -> String {
        self.ok(["nar", "cat", nar, path])
    }
}

/// Runs a command and waits until it exits.
pub fn run_command(mut command: Command) -> CommandOutput {
    use std::os::unix::process::ExitStatusExt as _;
    let output = command.output().expect("the program starts");
    let code =
        output.status.code().or(output.status.signal().map(|signal| 128 + signal)).unwrap_or(-1);
    CommandOutput {
        code,
        out: String::from_utf8_lossy(&output.stdout).into_owned(),
        err: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

/// Runs a command with the given stdin.
pub fn run_with_stdin(mut command: Command, stdin: &[u8]) -> CommandOutput {
    let mut file = tempfile::tempfile().expect("a temporary file");
    file.write_all(stdin).expect("a temporary file");
    std::io::Seek::rewind(&mut file).expect("a temporary file");
    command.stdin(file);
    run_command(command)
}

/// Returns the root directory of the repository. The path is read at run time, because the test may
/// have been compiled elsewhere, for example by a build cache.
pub fn repository() -> PathBuf {
    let package_dir =
        std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    let package_dir = Path::new(&package_dir);
    package_dir.parent().unwrap_or(package_dir).to_owned()
}

/// Returns a directory outside the repository that persists between test runs. It contains files
/// that take a long time to download or compile.
pub fn cache() -> PathBuf {
    let base = std::env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .or_else(|| std::env::var_os("HOME").map(|home| Path::new(&home).join(".cache")));
    let cache = base.unwrap_or_else(std::env::temp_dir).join("assize-tests");
    fs::create_dir_all(&cache).expect("a cache directory");
    cache
}

/// Creates a store that has the C compiler, and the packages that `tests/packages/fixture` lists.
pub fn copy_fixture(to: &Path) {
    let mut script = Command::new(repository().join("tests/packages/fixture"));
    script.arg("copy").arg(to);
    run_required(script, "the fixture");
}

/// Returns the output of each package in `tests/proved.txt`.
pub fn proved() -> BTreeMap<String, String> {
    let table = fs::read_to_string(repository().join("tests/proved.txt")).expect("the table");
    let rows =
        table.lines().filter_map(|line| Some((line.split(' ').next()?, line.rsplit(' ').next()?)));
    rows.filter(|(_, output)| output.starts_with("nar:"))
        .map(|(name, nar)| (name.into(), nar.into()))
        .collect()
}

/// Copies a directory. Archives and compiled code never change, so they are hard-linked if
/// possible.
pub fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let source = entry.path();
        let target = to.join(entry.file_name());
        if let Ok(link) = fs::read_link(&source) {
            std::os::unix::fs::symlink(link, &target).expect("a symlink");
            continue;
        }
        if source.is_dir() {
            copy_dir(&source, &target);
            continue;
        }
        // A killed command does not remove its socket file.
        if !source.is_file() {
            continue;
        }
        let fixed = source.extension().is_some_and(|kind| kind == "nar" || kind == "cwasm");
        if !fixed || fs::hard_link(&source, &target).is_err() {
            fs::copy(&source, &target).expect("a copy");
        }
    }
}

/// Runs an external program that a test needs. `needed` describes the requirement and is used in
/// the error message.
pub fn run_required(mut command: Command, needed: &str) {
    let output = command.stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| panic!("{error}: this test needs {needed}"));
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "this test needs {needed}:\n{text}");
}

/// Returns an error and its causes on one line.
pub fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}

/// Decodes hexadecimal digits.
pub fn from_hex(text: &str) -> Vec<u8> {
    let digits = text.as_bytes().chunks(2).map(|pair| str::from_utf8(pair).expect("digits"));
    digits.map(|pair| u8::from_str_radix(pair, 16).expect("a hexadecimal number")).collect()
}

/// Returns the type and the content of a test vector (SPEC §0.6). The type of a `.json` file is the
/// name of its directory.
fn read_vector(path: &Path) -> (String, Vec<u8>) {
    let text = |name: Option<&OsStr>| name.and_then(OsStr::to_str).expect("a name").to_owned();
    let bytes = fs::read(path).expect("a vector");
    match text(path.extension()).as_str() {
        "json" => (text(path.parent().and_then(Path::file_name)), bytes),
        "parts" => {
            let description = String::from_utf8(bytes).expect("a description");
            let (kind, parts) = description.split_once('\n').expect("a type");
            (kind.to_owned(), parts.lines().map(expand_part).collect::<Vec<_>>().concat())
        }
        kind => (kind.to_owned(), bytes),
    }
}

/// Expands a line of a `.parts` file: a repeat count followed by hexadecimal digits. Each `#`
/// stands for the repetition's index, written as five ASCII decimal digits.
fn expand_part(line: &str) -> Vec<u8> {
    let (times, pattern) = line.split_once(' ').expect("a number and a pattern");
    let times: usize = times.parse().expect("a number");
    if !pattern.contains('#') {
        return from_hex(pattern).repeat(times);
    }
    let pieces: Vec<_> = pattern.split('#').map(from_hex).collect();
    (0..times).map(|n| pieces.join(format!("{n:05}").as_bytes())).collect::<Vec<_>>().concat()
}

/// Compares the result of `read` for each file in `vectors/` with the `.expect` file of the same
/// name. The arguments to `read` are the path, the type and the content. If `ASSIZE_BLESS` is set,
/// writes missing `.expect` files. Returns the number of files compared.
pub fn check_vectors(read: impl Fn(&Path, &str, Vec<u8>) -> Option<String>) -> usize {
    let mut checked = 0;
    let list = |path: &Path| {
        fs::read_dir(path).expect("a directory").map(|entry| entry.expect("an entry").path())
    };
    for path in list(&repository().join("tests/vectors")).flat_map(|section| list(&section)) {
        let (kind, content) = read_vector(&path);
        let Some(result) = read(&path, &kind, content) else { continue };
        let expect = path.with_extension("expect");
        if !expect.exists() && std::env::var_os("ASSIZE_BLESS").is_some() {
            fs::write(&expect, format!("{result}\n")).expect("a file");
        }
        let expected = fs::read_to_string(&expect);
        let expected = expected
            .unwrap_or_else(|_| panic!("{} has no .expect file; result: {result}", path.display()));
        assert_eq!(result, expected.trim_end(), "{}", path.display());
        checked += 1;
    }
    checked
}

/// Returns a loopback address that stays free for a server with `SO_REUSEADDR`. A closed listener
/// would not do: another test could get its port, or inherit it while starting a process.
pub fn reserve_address() -> std::net::SocketAddr {
    let socket = Box::leak(Box::new(tokio::net::TcpSocket::new_v4().expect("a socket")));
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    socket.set_reuseaddr(true).expect("an option");
    socket.local_addr().expect("an address")
}
