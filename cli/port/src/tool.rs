//! The compiler that a project's build system calls. It runs the packaged clang, and records what
//! it compiled and linked.

use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::run::{Grant, Grants};
use report::{
    exit::{CliError, Code},
    output,
};
use serde::Deserialize;

use super::{
    Work,
    call::{Call, Input, Stage, prerequisites, resolve},
    record::{Archive, Library, Object, Program, Record, Unit, file_name, hash},
};

/// The content of `settings.json`, which `toolchain.jsonnet` writes.
#[derive(Debug, Deserialize)]
pub(super) struct Settings {
    argv: BTreeMap<String, Vec<String>>,
    c: Vec<String>,
    cxx: Vec<String>,
    include: Vec<String>,
    startup: Vec<String>,
    runtime: Vec<String>,
    /// The names under which the linker finds the dependencies.
    pub(super) provided: Vec<String>,
}

impl Settings {
    pub(super) fn read(work: &Work) -> io::Result<Self> {
        Ok(serde_json::from_slice(&fs::read(work.path("port/settings.json"))?)?)
    }
}

/// The reason why a tool stops.
enum Stop {
    /// clang has printed its own message.
    Exit(i32),
    Failed(String),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The state of one call to a tool.
struct Compiler {
    work: Work,
    memory: u64,
    settings: Settings,
    cwd: PathBuf,
}

/// Acts as the compiler or another tool, for the port in the directory `work`.
pub fn run_tool(
    work: PathBuf,
    memory: u64,
    tool: &str,
    args: &[String],
) -> Result<ExitCode, CliError> {
    let work = Work(work);
    let settings = Settings::read(&work)?;
    let compiler = Compiler { work, memory, settings, cwd: env::current_dir()? };
    let result = match tool {
        "cc" | "c++" => compiler.drive(args),
        tool => compiler.pass_on(tool, args),
    };
    match result {
        Ok(()) => Ok(ExitCode::SUCCESS),
        Err(Stop::Exit(code)) => Ok(ExitCode::from(code as u8)),
        Err(Stop::Failed(what)) => Err(CliError::new(Code::Failed, output::plain(&what))),
    }
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

impl Compiler {
    /// Runs a tool of LLVM. It sees only the work directory, and no headers of this machine.
    fn run(&self, tool: &str, args: Vec<String>) -> Result<(), Stop> {
        let grant = |host, guest: &str, read_only| Grant { host, guest: guest.into(), read_only };
        let grants = Grants {
            args: [self.settings.argv[tool].clone(), args].concat(),
            directories: vec![
                grant(self.work.0.clone(), &text(&self.work.0), false),
                grant(self.work.path("sysroot"), "/in/sysroot", true),
                grant(self.work.path("port"), "/in/port", true),
            ],
            memory: self.memory,
            ..Grants::default()
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        match runtime.block_on(node::run::run(&self.work.path("clang"), grants, |_| {})) {
            Ok(0) => Ok(()),
            Ok(code) => Err(Stop::Exit(code)),
            Err(error) => Err(Stop::Failed(format!("{tool}: {error}"))),
        }
    }

    /// Runs a tool that needs no record. WASI has no working directory, so paths become absolute.
    fn pass_on(&self, tool: &str, args: &[String]) -> Result<(), Stop> {
        let mut passed = Vec::new();
        for (n, arg) in args.iter().enumerate() {
            if tool == "ar" && n == 0 {
                let extracts = !arg.starts_with("--") && arg.contains('x');
                passed.push(arg.clone());
                passed.extend(extracts.then(|| format!("--output={}", text(&self.cwd))));
            } else if arg.starts_with('-') {
                passed.push(arg.clone());
            } else {
                passed.push(text(&resolve(&self.cwd, arg)));
            }
        }
        self.run(tool, passed)
    }

    /// Does the work of clang's driver, which cannot start the linker under WASI.
    fn drive(&self, args: &[String]) -> Result<(), Stop> {
        let call = Call::parse(args, &self.cwd).map_err(Stop::Failed)?;
        let sources = call.inputs.iter().filter_map(|input| match input {
            Input::Source(path) => Some(path.as_path()),
            _ => None,
        });
        match call.stage {
            Stage::Query => {
                let sources: Vec<_> = sources.collect();
                let mut args = self.flags(&call, sources.first().copied());
                args.extend(sources.into_iter().map(text));
                args.extend(call.output.iter().map(|path| format!("-o{}", text(path))));
                self.run("clang", args)?;
            }
            Stage::Compile => {
                for source in sources {
                    let beside = || self.cwd.join(file_name(&source.with_extension("o")));
                    let object = call.output.clone().unwrap_or_else(beside);
                    let scratch = tempfile::tempdir_in(self.work.path("tmp"))?;
                    let built = scratch.path().join(file_name(&object));
                    self.compile(&call, source, &built)?;
                    // clang would replace `/dev/null` instead of writing to it.
                    fs::write(object, fs::read(built)?)?;
                }
            }
            Stage::Link => self.link(&call)?,
        }
        // The project is built only once, so it needs no dependencies.
        Ok(call.dependency_file.map_or(Ok(()), |path| fs::write(path, ""))?)
    }

    fn flags(&self, call: &Call, source: Option<&Path>) -> Vec<String> {
        let extension = source.and_then(Path::extension).and_then(|extension| extension.to_str());
        let is_cxx = matches!(extension, Some("cpp" | "cc" | "cxx" | "c++" | "C"));
        let own = if is_cxx { &self.settings.cxx } else { &self.settings.c };
        let include: Vec<_> =
            call.options.include.iter().map(|directory| format!("-I{directory}")).collect();
        // Tests of `configure` fail on warnings about our own flags.
        let quiet = ["-Qunused-arguments".to_owned()];
        [own, &quiet[..], &call.options.flags, &include, &self.settings.include].concat()
    }

    /// Compiles `source` to `object`, which is in a temporary directory.
    fn compile(&self, call: &Call, source: &Path, object: &Path) -> Result<(), Stop> {
        let rule = object.with_file_name("rule.d");
        let mut args = self.flags(call, Some(source));
        args.extend(["-MD", "-MT", "object", "-MF"].map(String::from));
        args.extend([text(&rule), "-c".into(), text(source), "-o".into(), text(object)]);
        self.run("clang", args)?;
        // Assembly without the preprocessor has no rule.
        let reads = prerequisites(&fs::read_to_string(rule).unwrap_or_default());
        let reads = reads.iter().map(|path| resolve(&self.cwd, path)).chain([source.into()]);
        self.record(&Record::Compiled(Unit {
            object: Object::read(object)?,
            source: source.into(),
            options: call.options.clone(),
            reads: reads.filter(|path| !path.starts_with("/in")).collect(),
        }))
    }

    fn link(&self, call: &Call) -> Result<(), Stop> {
        let scratch = tempfile::tempdir_in(self.work.path("tmp"))?;
        let mut args = [self.settings.startup.clone(), call.ldflags.clone()].concat();
        let mut objects = Vec::new();
        let mut libraries = Vec::new();
        for (n, input) in call.inputs.iter().enumerate() {
            let path = match input {
                Input::File(path) => path.clone(),
                Input::Source(source) => {
                    let directory = scratch.path().join(n.to_string());
                    fs::create_dir(&directory)?;
                    let object = directory.join(file_name(&source.with_extension("o")));
                    self.compile(call, source, &object)?;
                    object
                }
                Input::Library(name) => {
                    let Some(path) = self.built_library(call, name) else {
                        args.push(format!("-l{name}"));
                        libraries.push(Library::Named(name.clone()));
                        continue;
                    };
                    path
                }
            };
            let unreadable =
                |error| Stop::Failed(format!("cannot read `{}`: {error}", path.display()));
            if path.extension().is_some_and(|extension| extension == "a") {
                libraries.push(Library::Built(Archive::read(&path).map_err(unreadable)?));
            } else {
                objects.push(Object::read(&path).map_err(unreadable)?);
            }
            args.push(text(&path));
        }
        let output = call.output.clone().unwrap_or_else(|| self.cwd.join("a.out"));
        let linked = scratch.path().join("program");
        args.extend(self.settings.runtime.iter().cloned().chain(["-o".into(), text(&linked)]));
        self.run("wasm-ld", args)?;
        let module = fs::read(linked)?;
        fs::write(&output, &module)?;
        if output.is_file() {
            platform::files::set_executable(&output, true)?;
        }
        let ldflags = call.ldflags.clone();
        self.record(&Record::Linked(Program { hash: hash(&module), objects, libraries, ldflags }))
    }

    /// Returns the archive that `-lNAME` stands for, if the project has built it.
    fn built_library(&self, call: &Call, name: &str) -> Option<PathBuf> {
        call.library_directories
            .iter()
            .filter(|directory| directory.starts_with(&self.work.0))
            .map(|directory| directory.join(format!("lib{name}.a")))
            .find(|path| path.exists())
    }

    /// Appends a record. The lock keeps the lines of parallel jobs apart.
    fn record(&self, record: &Record) -> Result<(), Stop> {
        let line = serde_json::to_string(record).map_err(io::Error::from)? + "\n";
        let mut file = fs::File::options().append(true).open(self.work.path("records"))?;
        file.lock()?;
        Ok(file.write_all(line.as_bytes())?)
    }
}
