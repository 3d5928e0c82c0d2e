//! `assize port`: runs the build system of a C project once, and writes a package that repeats its
//! compilations in builds.
//!
//! ```text
//! source.rs ─▶ system.rs ─▶ tool.rs ─ record.rs ─▶ products.rs ─▶ recipe.rs ─▶ ports/NAME/
//! ```
#![forbid(unsafe_code)]

mod call;
mod products;
mod recipe;
mod record;
mod source;
mod system;
mod tool;

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::ExitCode,
};

use node::{
    eval::{BUILD_FILE, Mode},
    machine::{BuildOptions, Package, Project},
    sets::{self, Origin, Pins},
};
use platform::paths::Real as _;
use protocol::name::Name;
use report::{
    Context,
    exit::{CliError, Code},
    output,
};

use self::{
    recipe::{About, Plan, PlanError, Products, field, quote},
    source::Source,
    system::System,
    tool::Settings,
};

pub use self::tool::run_tool;

const PROLOGUE: &str =
    "local packages = import '@packages';\nlocal assize = import 'assize.libsonnet';\n";

/// A project to package. `assize port --help` explains the fields.
#[derive(Debug)]
pub struct Port {
    pub source: String,
    pub name: Option<String>,
    pub with: Vec<String>,
    pub exceptions: bool,
    pub command: Option<String>,
    pub building: BuildOptions,
    pub args: Vec<String>,
}

/// The temporary directory. It contains the sources (`original`), their working copy (`src`), the
/// toolchain (`clang`, `sysroot`, `port`, `bin`), and the results (`records`, `installed`, `log`).
struct Work(PathBuf);

impl Work {
    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

/// Writes a file, and creates its directory.
fn write(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    fs::write(path, content)
}

impl Port {
    pub fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let source = Source::parse(&self.source)?;
        let (guess, version) = source.name_and_version();
        let name = Name::new(self.name.clone().unwrap_or(guess)).map_err(|error| {
            CliError::from_error(Code::Usage, &error).hint("choose a name with `--name NAME`")
        })?;
        let directory = Path::new("ports").join(name.as_str());
        if directory.symlink_metadata().is_ok() {
            let what = format!("`{}` already exists", directory.display());
            return Err(CliError::new(Code::Failed, what)
                .hint("remove it, or choose another name with `--name NAME`"));
        }
        let set = Name::new("packages").expect("the name is valid");
        let pinned = sets::read(Path::new("."))?.remove(&set);
        let pin = pinned.map_or_else(
            || context.machine.default_call().pin_newest(&set, &Origin::Builtin),
            Ok,
        )?;
        let pins = Pins::from([(set, pin)]);

        let mut temporary = tempfile::Builder::new().prefix("assize-port-").tempdir()?;
        let work = Work(temporary.path().real()?);
        let src = self.prepare(context, &work, &pins, &source, &name)?;
        let system = self.command.clone().map(System::Custom).or_else(|| System::detect(&work));
        let system = system.ok_or_else(|| {
            let what = format!("`{}` has no configure script and no Makefile", self.source);
            CliError::new(Code::NotFound, what)
                .hint("pass the commands that build the project with `--command`")
        })?;
        // After a failure, the user needs files such as `config.log`.
        temporary.disable_cleanup(true);
        let processors = node::priority::processors();
        system.run(context, &work, &self.args, self.building.jobs.unwrap_or(processors))?;
        let about = About {
            name: name.to_string(),
            version: system::variable(&work, "PACKAGE_VERSION").or(version),
            homepage: system::variable(&work, "PACKAGE_URL"),
            src,
            features: self.features(),
            dependencies: self.with.clone(),
            provided: Settings::read(&work)?.provided,
        };
        let products = write_package(context, &work, &about, &directory)?;
        temporary.disable_cleanup(false);
        source.keep(&work, &directory)?;
        sets::write(Path::new("."), pins)?;
        self.finish(context, &name, &directory, &products)?;
        Ok(ExitCode::SUCCESS)
    }

    /// Returns the features of the compiler. `posix` and `setjmp` cost nothing if unused.
    fn features(&self) -> String {
        let exceptions = if self.exceptions { ", exceptions:: true" } else { "" };
        format!("{{ posix:: true, setjmp:: true{exceptions} }}")
    }

    /// Builds an attribute of a file. `pins` replaces the lock file.
    fn build(
        &self,
        context: &Context,
        project: &Project,
        pins: Option<&Pins>,
        attribute: &str,
    ) -> Result<Package, CliError> {
        let request = context.machine.default_call().request(
            project,
            pins.cloned(),
            Some(attribute),
            Mode::Build,
        )?;
        let evaluation = context.machine.default_call().evaluate_request(&request)?;
        let store = context.machine.store()?;
        Ok(context.machine.default_call().build_package(
            &store,
            &request.root,
            &evaluation,
            &self.building,
        )?)
    }

    /// Fills the work directory, and returns the expression for the sources.
    fn prepare(
        &self,
        context: &Context,
        work: &Work,
        pins: &Pins,
        source: &Source,
        name: &Name,
    ) -> Result<String, CliError> {
        fs::write(work.path("toolchain.jsonnet"), include_str!("toolchain.jsonnet"))?;
        let with = self.with.iter().map(|library| quote(library)).collect::<Vec<_>>().join(", ");
        let text = format!(
            "{PROLOGUE}(import 'toolchain.jsonnet')(packages, {}, [{with}]) {{\n\
             unpacked: packages.tools.unpack({{ name: 'source', archive: assize.source('archive') }}) }}",
            self.features()
        );
        fs::write(work.path(BUILD_FILE), text)?;
        let project = Project::at(&work.0);
        let store = context.machine.store()?;
        let build = |attribute| self.build(context, &project, Some(pins), attribute);
        let unpack = |attribute| {
            let archive = store.open_nar(&build(attribute)?.nar)?;
            let unpacked = archive.unpack(&work.path(attribute));
            unpacked.map(drop).map_err(|error| CliError::from_error(Code::Failed, &error))
        };
        unpack("port").map_err(|error| match error.code {
            Code::Evaluation if !self.with.is_empty() => {
                CliError::new(Code::NotFound, format!("cannot use the libraries {with}"))
                    .detail(error.summary().0)
                    .hint("choose C libraries from `assize eval --builtin --list`")
            }
            _ => error,
        })?;
        let src = source.obtain(context, work, name, || unpack("unpacked"))?;
        source::prepare(work)?;
        unpack("sysroot")?;
        let limits = context.machine.config()?.limits;
        let code =
            context.machine.default_call().compile(&build("clang")?, &store, None, limits)?.code;
        // The cache may replace its file while make runs.
        if fs::hard_link(&code, work.path("clang")).is_err() {
            fs::copy(&code, work.path("clang"))?;
        }
        system::write_tools(work, limits.memory)?;
        Ok(src)
    }

    /// Adds the package to a new project, builds it, and prints the result.
    fn finish(
        &self,
        context: &Context,
        name: &Name,
        directory: &Path,
        products: &Products,
    ) -> Result<(), CliError> {
        let file = format!("{}/package.libsonnet", directory.display());
        let line = format!("{}: (import '{file}')(assize, packages),", field(name.as_str()));
        match Path::new(BUILD_FILE).symlink_metadata() {
            Ok(_) => context.tell(&format!("add this line to `{BUILD_FILE}`:\n  {line}")),
            Err(_) => fs::write(BUILD_FILE, format!("{PROLOGUE}{{\n  {line}\n}}\n"))?,
        }
        // An existing build file does not have the package yet.
        let trial = tempfile::Builder::new().suffix(".jsonnet").tempfile_in(directory)?;
        let value = format!(
            "{{ {}: (import 'package.libsonnet')(assize, packages) }}",
            quote(name.as_str())
        );
        fs::write(&trial, format!("{PROLOGUE}{value}"))?;
        let project =
            Project { file: Some(trial.path().into()), root: Some(".".into()), builtin: false };
        let built = self.build(context, &project, None, &format!("\"{name}\""));
        let hint = format!("edit `{file}`, and run `assize build {name}`");
        let nar = built.map_err(|error| error.hint(hint))?.nar;
        let programs = products.programs.keys().map(|program| format!("bin/{program}.wasm"));
        let headers = products.headers.keys().map(|header| format!("include/{header}"));
        let libraries =
            products.libraries.iter().map(|library| format!("lib/lib{}.a", library.name));
        let files: Vec<_> = programs.chain(headers).chain(libraries).collect();
        if context.json {
            let nar = nar.to_string();
            let data =
                serde_json::json!({ "name": name, "file": file, "nar": nar, "files": files });
            return Ok(output::json("port", &data)?);
        }
        output::say(&format!("{nar}  {name}"))?;
        Ok(files.iter().try_for_each(|path| output::say(&format!("  {}", output::plain(path))))?)
    }
}

/// Writes the package and its generated files to `directory`.
fn write_package(
    context: &Context,
    work: &Work,
    about: &About,
    directory: &Path,
) -> Result<Products, CliError> {
    let (units, linked) = record::read_all(&work.path("records"))?;
    let root = work.path("src");
    let failed = |what: String, hint: &str| {
        let files = format!("the files of the build are in `{}`", root.display());
        CliError::new(Code::Failed, what).detail(files).hint(hint)
    };
    let clean_hint = "start from sources without built files, and make the project use $CC";
    let (products, others) = products::find(work, &linked)?;
    if products.programs.is_empty() && products.libraries.is_empty() {
        return Err(failed("the build made no program and no static library".into(), clean_hint));
    }
    let plan = Plan::new(about, &products, &units, &root).map_err(|error| match error {
        PlanError::Unrecorded(name) => {
            failed(format!("`{name}` was not compiled by $CC"), clean_hint)
        }
        PlanError::Outside(path) => failed(
            format!("the compiler read `{}`, which is outside the sources", path.display()),
            "make the project build inside its directory",
        ),
    })?;
    let mut generated = Vec::new();
    for path in &plan.reads {
        let original = fs::read(work.path("original").join(path)).ok();
        let content = fs::read(root.join(path)).map_err(|_| {
            let hint = "keep intermediate files, for example with `.SECONDARY:` in the Makefile";
            failed(format!("the build removed `{path}` after it was compiled"), hint)
        })?;
        if original.as_ref() != Some(&content) {
            generated.push((path, content));
        }
    }
    write(&directory.join("package.libsonnet"), plan.text(!generated.is_empty()))?;
    context.tell(&format!("wrote {}/package.libsonnet", directory.display()));
    for (path, content) in generated {
        let path = directory.join("generated").join(path);
        write(&path, content)?;
        context.tell(&output::plain(&format!("wrote {}", path.display())));
    }
    for path in others {
        context.tell(&output::plain(&format!("left out the installed file {}", path.display())));
    }
    Ok(products)
}
