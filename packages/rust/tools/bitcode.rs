//! Turns the official standard library into bitcode that wasm-ld can optimize with other crates.
//!
//! ```text
//! bitcode DIRECTORY ARCHIVE TRIPLE PROCESSOR debug|strip
//! ```
//!
//! Each official object also contains its bitcode, but in the form for ThinLTO, which the linker
//! would keep apart. The bitcode names its processor only in attributes, so it can serve another.

#[path = "/in/process"]
mod process;

use std::{
    env,
    fs::{self, File},
    io,
    os::fd::AsRawFd as _,
};

/// The crates that only tests and macros use. These are never optimized as a whole.
const UNUSED: [&str; 3] = ["libgetopts-", "libproc_macro-", "libtest-"];

/// The crates that remain rlibs. Calls into `compiler_builtins` appear only after the optimization.
/// The compiler asks for the C library only when it finds the rlib of `libc`.
const RUNTIME: [&str; 2] = ["libcompiler_builtins-", "liblibc-"];

/// The directory for the members of the archive.
const CRATES: &str = "/tmp/crates";

/// Runs a tool of LLVM, and returns its output. No argument has a space.
fn llvm(line: &str) -> io::Result<Vec<u8>> {
    let args = Vec::from_iter(["/in/clang/llvm.core.wasm"].into_iter().chain(line.split(' ')));
    let output = File::create("/tmp/output")?;
    match process::run(&args, [], [0, output.as_raw_fd(), 2]) {
        0 => fs::read("/tmp/output"),
        code => Err(io::Error::other(format!("`{line}` exited with code {code}"))),
    }
}

struct Settings {
    triple: String,
    processor: String,
    keeps_debug: bool,
}

impl Settings {
    /// Compiles the bitcode in `object` again.
    fn compile(&self, object: &str, flags: &str) -> io::Result<()> {
        let clang = format!("clang -w --target={} -mcpu=mvp", self.triple);
        llvm(&format!("objcopy --dump-section .llvmbc=/tmp/a.bc {object} -"))?;
        let text = llvm(&format!("{clang} -S -emit-llvm /tmp/a.bc -o -"))?;
        let mut text = String::from_utf8_lossy(&text)
            .replace(r#""target-cpu"="generic""#, &format!(r#""target-cpu"="{}""#, self.processor));
        if !self.keeps_debug {
            // LLVM drops debug information of another version. Linking is then much faster.
            text = text.replace(r#"Debug Info Version", i32 3"#, r#"Debug Info Version", i32 0"#);
        }
        fs::write("/tmp/a.ll", text)?;
        llvm(&format!("{clang} -O2 -Xclang=-disable-llvm-passes -c /tmp/a.ll {flags}")).map(drop)
    }

    fn convert(&self, from: &str, to: &str) -> io::Result<()> {
        let is_runtime = RUNTIME.iter().any(|it| from.contains(it));
        if !from.ends_with(".rlib")
            || UNUSED.iter().any(|it| from.contains(it))
            || is_runtime && self.processor == "generic"
        {
            return copy(from, to);
        }
        llvm(&format!("ar x --output=/build {from}"))?;
        let names = String::from_utf8_lossy(&llvm(&format!("ar t {from}"))?).into_owned();
        let members = Vec::from_iter(names.lines().map(|it| format!("/build/{it}")));
        let objects = Vec::from_iter(members.iter().filter(|it| it.ends_with(".rcgu.o")));
        match objects[..] {
            _ if is_runtime => {
                objects.iter().try_for_each(|it| self.compile(it, &format!("-o {it}")))?;
                llvm(&format!("ar rcsD {to} {}", members.join(" "))).map(drop)
            }
            [only] if members.len() == 2 => {
                self.compile(only, &format!("-flto -o {}", to.replace(".rlib", ".o")))
            }
            // Besides its metadata, this rlib has C code.
            _ => copy(from, to),
        }
    }
}

fn copy(from: &str, to: &str) -> io::Result<()> {
    fs::write(to, fs::read(from)?)
}

/// Returns the sorted names of the files in a directory. The C library is in a subdirectory.
fn names(directory: &str) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        names.extend(entry.path().is_file().then(|| entry.file_name().display().to_string()));
    }
    names.sort();
    Ok(names)
}

fn main() -> io::Result<()> {
    let Ok([_, from, to, triple, processor, debug]) =
        <[_; 6]>::try_from(Vec::from_iter(env::args()))
    else {
        return Err(io::Error::other("expected five arguments"));
    };
    let settings = Settings { triple, processor, keeps_debug: debug == "debug" };
    fs::create_dir_all(CRATES)?;
    for name in names(&from)? {
        settings.convert(&format!("{from}/{name}"), &format!("{CRATES}/{name}"))?;
    }
    let members = Vec::from_iter(names(CRATES)?.iter().map(|name| format!("{CRATES}/{name}")));
    llvm(&format!("ar rcSD --format=gnu /tmp/crates.a {}", members.join(" ")))?;
    copy("/tmp/crates.a", &to)
}
