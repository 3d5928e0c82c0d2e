//! Runs a build script, and then the compiler with the settings that the script has printed.
//!
//! ```text
//! rustc --build-script SCRIPT [NAME=VALUE | DEPENDENCY]… -- RUSTC ARGUMENT…
//! ```
//!
//! Only the script sees the variables. `DEPENDENCY` is the output of a package with `links`.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, File},
    io,
    os::fd::AsRawFd as _,
    path::Path,
};

use crate::process;

const SOURCE: &str = "/in/src";
const WRITABLE_SOURCE: &str = "/build/writable-src";

const STDOUT: &str = "/tmp/script-output";
const STDERR: &str = "/tmp/script-errors";

/// The file in which the script's runtime names a program that it could not start.
const MISSING_PROGRAM: &str = "/tmp/missing-program";

/// The file in an output that has the `DEP_…` variables for the scripts of dependent packages.
const EXPORTED: &str = "script-variables";

type Variables = BTreeMap<String, String>;

fn assign(variables: &mut Variables, text: &str) {
    variables.extend(text.split_once('=').map(|(name, value)| (name.into(), value.into())));
}

/// Returns the exit code of the compiler.
pub(crate) fn run_and_compile(args: &[String]) -> io::Result<i32> {
    let mut parts = args.splitn(2, |arg| arg == "--");
    let (Some([script, settings @ ..]), Some(command)) = (parts.next(), parts.next()) else {
        return Err(io::Error::other("expected `--build-script SCRIPT … -- RUSTC …`"));
    };
    let mut compiler =
        Compiler { args: command.into(), env: env::vars().collect(), source: SOURCE };
    let mut variables = compiler.env.clone();
    for setting in settings {
        if setting.starts_with('/') {
            let exported = fs::read_to_string(format!("{setting}/{EXPORTED}")).unwrap_or_default();
            let moved = exported.replace("=/out/", &format!("={setting}/"));
            moved.lines().for_each(|line| assign(&mut variables, line));
        } else {
            assign(&mut variables, setting);
        }
    }

    let mut code = run(script, &variables)?;
    // Cargo lets a script write to its source, as many do with their manual pages.
    if code != 0 && read_text(STDERR)?.contains("Read-only file system") {
        move_to_writable_source(&mut compiler, &mut variables)?;
        code = run(script, &variables)?;
    }
    let output = read_text(STDOUT)?;
    if code != 0 {
        return report_failure(code, &output);
    }

    let mut exported = String::new();
    for line in output.lines() {
        if let Some((name, value)) = compiler.apply(line)?
            && let Some(links) = variables.get("CARGO_MANIFEST_LINKS")
        {
            let name = format!("DEP_{links}_{name}").to_uppercase().replace('-', "_");
            exported += &format!("{name}={value}\n");
        }
    }
    if !exported.is_empty() && compiler.has("--crate-type=lib") {
        fs::write(format!("/out/{EXPORTED}"), exported)?;
    }
    Ok(process::run(&compiler.args, compiler.env, [0, 1, 2]))
}

/// Returns the exit code of the script. Its errors are shown only if it fails, because most are
/// from probes for features.
fn run(script: &String, variables: &Variables) -> io::Result<i32> {
    variables.get("OUT_DIR").map_or(Ok(()), fs::create_dir_all)?;
    let [stdout, stderr] = [File::create(STDOUT)?, File::create(STDERR)?];
    Ok(process::run(&[script], variables, [0, stdout.as_raw_fd(), stderr.as_raw_fd()]))
}

fn read_text(path: &str) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned())
}

/// Prepares a second run on a copy of the source. The compiler also gets the copy, because the
/// script may write Rust files.
fn move_to_writable_source(compiler: &mut Compiler, variables: &mut Variables) -> io::Result<()> {
    copy_tree(SOURCE.as_ref(), WRITABLE_SOURCE.as_ref())?;
    variables.get("OUT_DIR").map_or(Ok(()), fs::remove_dir_all)?;

    compiler.source = WRITABLE_SOURCE;
    let values = compiler.env.values_mut().chain(variables.values_mut());
    for text in compiler.args.iter_mut().chain(values) {
        *text = text.replace(SOURCE, WRITABLE_SOURCE);
    }
    Ok(())
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, copy) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy_tree(&entry.path(), &copy)?;
        } else if kind.is_symlink() {
            #[expect(deprecated, reason = "WASI has no other stable function for this")]
            fs::soft_link(fs::read_link(entry.path())?, copy)?;
        } else {
            fs::write(copy, fs::read(entry.path())?)?;
        }
    }
    Ok(())
}

fn report_failure(code: i32, output: &str) -> io::Result<i32> {
    output.lines().filter(|line| !line.contains(":rerun-if-")).for_each(|line| eprintln!("{line}"));
    io::copy(&mut File::open(STDERR)?, &mut io::stderr())?;
    let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
    Err(io::Error::other(match fs::read_to_string(MISSING_PROGRAM) {
        Ok(program) => format!(
            "the build script of `{package}` exited with code {code}\n\
             note: it has tried to start `{program}`, which a build does not have\n\
             help: if it builds a library, use `cc.library`, and replace the script:\n      \
             overrides: {{ '{package}': {{ script: false, libraries: [LIBRARY] }} }}"
        ),
        Err(_) => format!("the build script of `{package}` exited with code {code}"),
    }))
}

struct Compiler {
    args: Vec<String>,
    env: Variables,
    source: &'static str,
}

impl Compiler {
    /// Makes the path in `[KIND=]PATH` absolute. Cargo runs the compiler in the root of the source.
    fn search_path(&self, value: &str) -> String {
        let (kind, path) = value.split_once('=').unwrap_or(("all", value));
        format!("{kind}={}", Path::new(self.source).join(path).display())
    }

    fn has(&self, argument: &str) -> bool {
        self.args.iter().any(|it| it == argument)
    }

    /// Applies a line of the script's output. Returns the metadata in that line, if any.
    fn apply<'l>(&mut self, line: &'l str) -> io::Result<Option<(&'l str, &'l str)>> {
        let instruction = line.trim().strip_prefix("cargo:").map(|it| it.trim_start_matches(':'));
        let Some((key, value)) = instruction.and_then(|it| it.split_once('=')) else {
            return Ok(None);
        };
        let program = self.env.get("CARGO_BIN_NAME").filter(|_| !self.has("--test"));
        let for_linker = match key {
            "rustc-link-arg" => Some(value),
            "rustc-link-arg-bins" => program.and(Some(value)),
            "rustc-link-arg-bin" => {
                program.and_then(|name| value.strip_prefix(&format!("{name}=")))
            }
            "rustc-link-arg-tests" => self.has("--test").then_some(value),
            "rustc-link-arg-cdylib" | "rustc-cdylib-link-arg" => {
                self.has("--crate-type=cdylib").then_some(value)
            }
            _ => None,
        };
        self.args.extend(for_linker.map(|value| format!("-Clink-arg={value}")));
        match key {
            "rustc-cfg" => self.args.push(format!("--cfg={value}")),
            "rustc-env" => assign(&mut self.env, value),
            "rustc-link-lib" => self.args.push(format!("-l{value}")),
            "rustc-link-search" => self.args.push(format!("-L{}", self.search_path(value))),
            "rustc-flags" => self.args.extend(value.split_whitespace().map(Into::into)),
            "warning" => eprintln!("warning: {value}"),
            "error" => return Err(io::Error::other(value)),
            "metadata" => return Ok(value.split_once('=')),
            _ if key.starts_with("rustc-") || key.starts_with("rerun-if-") => {}
            _ => return Ok(Some((key, value))),
        }
        Ok(None)
    }
}
