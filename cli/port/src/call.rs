//! Parses the arguments that a build system passes to a C compiler.

use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

/// Options whose value is a path that the preprocessor reads. The value may follow without a space.
const PATH_OPTIONS: [&str; 6] = ["-I", "-isystem", "-iquote", "-idirafter", "-include", "-imacros"];

/// Other options whose value may follow without a space.
const JOINED_OPTIONS: [&str; 9] = ["-o", "-D", "-U", "-L", "-l", "-x", "-MF", "-MT", "-MQ"];

/// Options whose value is the next argument.
const SEPARATE_OPTIONS: [&str; 4] = ["-mllvm", "-Xclang", "-Xlinker", "--param"];

/// Options that mean nothing for static WebAssembly programs without threads.
const IGNORED: [&str; 12] = [
    "-fPIC",
    "-fpic",
    "-fPIE",
    "-fpie",
    "-pie",
    "-pipe",
    "-pthread",
    "-rdynamic",
    "-static",
    "-MD",
    "-MMD",
    "-MP",
];

/// Options of linkers for ELF that do not change what a program does.
const IGNORED_BY_LINKER: [&str; 8] = [
    "-E",
    "-export-dynamic",
    "--export-dynamic",
    "--as-needed",
    "--no-as-needed",
    "--start-group",
    "--end-group",
    "-zrelro",
];

/// The last stage that a call runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Stage {
    /// Preprocessing, or a question about the compiler.
    Query,
    Compile,
    #[default]
    Link,
}

/// An input of the linker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Input {
    Source(PathBuf),
    /// An object or an archive.
    File(PathBuf),
    /// The value of `-l`.
    Library(String),
}

/// The options of a compilation. Each path in them is absolute.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Options {
    pub(super) flags: Vec<String>,
    /// The values of `-I`.
    pub(super) include: Vec<String>,
}

/// The meaning of the arguments of one call to the compiler.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Call {
    pub(super) stage: Stage,
    pub(super) options: Options,
    pub(super) inputs: Vec<Input>,
    pub(super) output: Option<PathBuf>,
    /// The file in which the build system expects the dependencies.
    pub(super) dependency_file: Option<PathBuf>,
    pub(super) library_directories: Vec<PathBuf>,
    pub(super) ldflags: Vec<String>,
}

impl Call {
    /// Parses the arguments of a compiler that runs in `cwd`.
    pub(super) fn parse(arguments: &[String], cwd: &Path) -> Result<Self, String> {
        let mut call = Self::default();
        let mut arguments = arguments.iter().map(String::as_str);
        while let Some(argument) = arguments.next() {
            let joined = PATH_OPTIONS.iter().chain(&JOINED_OPTIONS);
            let option = joined
                .copied()
                .find(|option| argument.starts_with(option))
                .or(SEPARATE_OPTIONS.into_iter().find(|option| argument == *option));
            let Some(option) = option else {
                call.add_word(argument, cwd)?;
                continue;
            };
            let value = Some(&argument[option.len()..]).filter(|value| !value.is_empty());
            let value = value.or_else(|| arguments.next());
            call.add_option(option, value.ok_or(format!("`{option}` needs a value"))?, cwd)?;
        }
        if call.inputs.is_empty() {
            call.stage = Stage::Query;
        }
        Ok(call)
    }

    fn add_option(&mut self, option: &str, value: &str, cwd: &Path) -> Result<(), String> {
        let path = resolve(cwd, value);
        let text = path.to_string_lossy().into_owned();
        let flags = &mut self.options.flags;
        match option {
            "-o" => self.output = Some(path),
            "-MF" => self.dependency_file = Some(path),
            "-MT" | "-MQ" => {}
            "-L" => self.library_directories.push(path),
            // The C++ library is always linked.
            "-l" if ["stdc++", "c++", "c++abi"].contains(&value) => {}
            "-l" => self.inputs.push(Input::Library(value.into())),
            "-Xlinker" => self.add_linker_options(value)?,
            "-I" if self.options.include.contains(&text) => {}
            "-I" => self.options.include.push(text),
            "-D" | "-U" | "-x" => flags.push(format!("{option}{value}")),
            // A file that is not in the working directory is found on the include path.
            "-include" | "-imacros" if !path.exists() => {
                flags.extend([option.into(), value.into()])
            }
            _ if PATH_OPTIONS.contains(&option) => flags.extend([option.into(), text]),
            _ => flags.extend([option.into(), value.into()]),
        }
        Ok(())
    }

    fn add_word(&mut self, word: &str, cwd: &Path) -> Result<(), String> {
        match word {
            "-shared" => return Err("cannot link a shared library, because WASI has none".into()),
            "-r" => return Err("partial linking with `-r` is not supported".into()),
            "-c" if self.stage == Stage::Link => self.stage = Stage::Compile,
            "-c" => {}
            "-E" | "-M" | "-MM" | "-S" | "-fsyntax-only" => {
                self.stage = Stage::Query;
                self.options.flags.push(word.into());
            }
            "-s" => self.ldflags.push("--strip-all".into()),
            "-" => self.inputs.push(Input::Source(word.into())),
            // Debug information needs time and space, and backtraces have names without it.
            _ if IGNORED.contains(&word) || word.starts_with("-g") => {}
            _ if word.starts_with("-Wp,-M") => {}
            _ if word.starts_with("-Wl,") => self.add_linker_options(&word["-Wl,".len()..])?,
            _ if word.starts_with('-') => self.options.flags.push(word.into()),
            _ if [".o", ".obj", ".a"].iter().any(|suffix| word.ends_with(suffix)) => {
                self.inputs.push(Input::File(resolve(cwd, word)));
            }
            _ => self.inputs.push(Input::Source(resolve(cwd, word))),
        }
        Ok(())
    }

    fn add_linker_options(&mut self, list: &str) -> Result<(), String> {
        let list = list.replace("-z,", "-z").replace("-rpath,", "-rpath=");
        for option in list.split(',') {
            if option == "--whole-archive" {
                return Err("linking with `--whole-archive` is not supported".into());
            }
            if !IGNORED_BY_LINKER.contains(&option) && !option.starts_with("-rpath=") {
                self.ldflags.push(option.into());
            }
        }
        Ok(())
    }
}

/// Returns `path` as an absolute path without `.` and `..`.
pub(super) fn resolve(cwd: &Path, path: &str) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in cwd.join(path).components() {
        match component {
            Component::ParentDir => _ = resolved.pop(),
            _ => resolved.push(component),
        }
    }
    resolved
}

/// Returns the prerequisites in a dependency file of clang.
pub(super) fn prerequisites(rule: &str) -> Vec<String> {
    let (_, list) = rule.split_once(": ").unwrap_or_default();
    let list = list.replace("\\\n", " ").replace("\\ ", "\0").replace("\\#", "#");
    list.split_whitespace().map(|path| path.replace('\0', " ").replace("$$", "$")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Call, String> {
        Call::parse(&line.split(' ').map(String::from).collect::<Vec<_>>(), Path::new("/p/lib"))
    }

    #[test]
    fn compilation_of_automake_is_parsed() {
        let line = "-D A=1 -I. -I .. -I./ -isystem ../x -g -O2 -fPIC -MT a.lo -MD -MP -MF .deps/a \
                    -mllvm -o -c ./a.c -o .libs/a.o";
        let call = parse(line).unwrap();
        assert_eq!(call.stage, Stage::Compile);
        assert_eq!(call.options.flags, ["-DA=1", "-isystem", "/p/x", "-O2", "-mllvm", "-o"]);
        assert_eq!(call.options.include, ["/p/lib", "/p"]);
        assert_eq!(call.inputs, [Input::Source("/p/lib/a.c".into())]);
        assert_eq!(call.output, Some("/p/lib/.libs/a.o".into()));
        assert_eq!(call.dependency_file, Some("/p/lib/.deps/a".into()));
    }

    #[test]
    fn link_keeps_the_order_of_inputs() {
        let call = parse("-lm a.o b.c -L.. -Wl,-rpath,/x,--wrap=f -Wl,-z,relro c.a").unwrap();
        let inputs = [
            Input::Library("m".into()),
            Input::File("/p/lib/a.o".into()),
            Input::Source("/p/lib/b.c".into()),
            Input::File("/p/lib/c.a".into()),
        ];
        assert_eq!((call.stage, call.inputs), (Stage::Link, inputs.into()));
        assert_eq!(call.ldflags, ["--wrap=f"]);
        assert_eq!(call.library_directories, [Path::new("/p")]);
    }

    #[test]
    fn questions_and_preprocessing_are_queries() {
        for line in ["--version", "-E a.c", "-E -c a.c", "-c -MM a.c"] {
            assert_eq!(parse(line).unwrap().stage, Stage::Query, "{line}");
        }
    }

    #[test]
    fn unsupported_calls_fail() {
        for line in ["-shared a.o", "a.c -o", "-Wl,--whole-archive a.a"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn prerequisites_are_unescaped() {
        assert_eq!(prerequisites("x: a.c \\\n  b\\ c.h $$.h\n"), ["a.c", "b c.h", "$.h"]);
    }
}
