//! The programs that a build script or a macro can start.

use std::{env, ffi::OsString, path::Path};

/// The module that contains all tools of LLVM. Its first argument selects one.
const LLVM: &str = "/in/clang/llvm.core.wasm";

/// The shell, which only builds for a native target have.
const SHELL: &str = "/in/shell/busybox.wasm";

/// The directories of the commands that such a build can have: compilers and make, CMake, and the
/// shell's own.
const COMMANDS: [&str; 3] = ["/in/cc/bin", "/in/cmake/bin", "/in/shell/bin"];

pub(super) enum Program {
    /// The path of a module, and its arguments.
    Module(Vec<OsString>),
    /// The line that the program would print.
    Answer(&'static str),
}

/// Returns the equivalent of a command line that is run in `directory`.
pub(super) fn find(line: &[OsString], directory: &Path) -> Option<Program> {
    let (program, args) = line.split_first()?;
    let start = match Path::new(program).file_stem()?.to_str()?.trim_start_matches("llvm-") {
        "rustc" => vec![env::var_os("RUSTC").unwrap_or("/in/rustc".into())],
        _ if is_shell_command(Path::new(program), directory) => {
            return Some(Program::Module(in_shell(line, directory)));
        }
        "cc" | "gcc" | "clang" => clang("gcc", args, directory),
        "c++" | "g++" | "clang++" => clang("g++", args, directory),
        tool @ ("ar" | "ranlib") => vec![LLVM.into(), tool.into()],
        // Macros find the names of their dependencies in this file.
        "cargo" if args.first()? == "locate-project" && args.contains(&"--workspace".into()) => {
            let is_plain = args.iter().any(|it| it.as_encoded_bytes().ends_with(b"plain"));
            return is_plain.then_some(Program::Answer("/in/src/Cargo.toml"));
        }
        _ => return None,
    };
    Some(Program::Module([&start, args].concat()))
}

fn is_shell_command(program: &Path, directory: &Path) -> bool {
    if !Path::new(SHELL).exists() {
        return false;
    }

    let name = program.strip_prefix("/bin").or(program.strip_prefix("/usr/bin")).unwrap_or(program);
    if name.components().count() > 1 {
        return directory.join(program).exists();
    }
    COMMANDS.iter().any(|commands| Path::new(commands).join(name).exists())
}

fn in_shell(line: &[OsString], directory: &Path) -> Vec<OsString> {
    let start = [SHELL, "sh", "-c", r#"cd "$0" && exec "$@""#].map(OsString::from);
    [&start[..], &[directory.into()], line].concat()
}

fn clang(mode: &str, args: &[OsString], directory: &Path) -> Vec<OsString> {
    let line = format!(
        "{LLVM} clang --driver-mode={mode} --sysroot=/in/sysroot -resource-dir=/in/sysroot \
         -working-directory"
    );
    // Some versions of the crate `cc` link to test a flag. That would fail, and the flag would be lost.
    let is_probe = args.iter().any(|it| Path::new(it).ends_with("flag_check"));
    line.split(' ')
        .map(Into::into)
        .chain([directory.into()])
        .chain(is_probe.then(|| "-c".into()))
        .collect()
}
