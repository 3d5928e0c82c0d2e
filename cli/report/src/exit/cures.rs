//! The remedies for known symptoms in the end of a failed build's log.

use std::collections::{BTreeMap, BTreeSet};

/// The headers, linker options and further names of each library in the built-in set.
const LIBRARIES: &str = include_str!("../../../../packages/provides.json");

/// The packages that build scripts commonly run, under the same names.
const TOOLS: &str =
    "bc bzip2 file gperf m4 nasm patch perl python ruby tar unzip xsltproc xz yacc zip zstd";

/// The words with which compilers, linkers, pkg-config and build systems report something missing.
const SIGNS_OF_ABSENCE: [&str; 9] = [
    "not found",
    "not be found",
    "not find",
    "can't find",
    "unable to find",
    "no package",
    "configure: error",
    "is missing",
    "is required",
];

/// The beginnings of the lines in which CMake and muon mention what may be optional.
const STATUS_MARKS: [&str; 2] = ["-- ", "warn "];

const SIGNS_OF_THREADS: [&str; 3] = ["failed to spawn thread", "os_pipe", "Failed to create pipe"];

/// The complaints of Autoconf and CMake about a test that would have to run a native program.
const SIGNS_OF_NATIVE_TESTS: [&str; 3] = [
    "cannot run test program while cross compiling",
    "cannot run C compiled programs",
    "try_run() invoked in cross-compiling mode",
];

pub(super) const NEWER_RUST: &str = "the code needs a newer or a nightly Rust";

pub(super) fn cure(tail: &str) -> Option<String> {
    if tail.contains("E0658") {
        return Some(format!(
            "{NEWER_RUST}; name an older version of the crate, as `crate:NAME@VERSION` or with `cargo update NAME --precise VERSION`"
        ));
    }
    if tail.contains("LLVM ERROR: out of memory") {
        return Some(
            "the compiler and the linker have only 4 GiB; if a link has failed, set `lto = false` in Cargo's profile, or leave out `-flto`"
                .into(),
        );
    }
    if SIGNS_OF_NATIVE_TESTS.iter().any(|symptom| tail.contains(symptom)) {
        return Some(
            "builds cannot run native programs or components, so this test has no result; give its answer in `configureFlags`"
                .into(),
        );
    }
    if tail.lines().any(reports_native_program) {
        let advice = if tail.contains("error: the build script of") {
            "patch or skip that script with `overrides`"
        } else {
            "build that program as a package without `target`, and add it to `inputs`"
        };
        return Some(format!(
            "builds run only WebAssembly, so they cannot start a native program; {advice}"
        ));
    }
    if SIGNS_OF_THREADS.iter().any(|symptom| tail.contains(symptom)) {
        return Some(
            "builds have no threads; if a build script uses the crate `cc`, run `cargo update cc`"
                .into(),
        );
    }
    if tail.lines().any(|line| line.starts_with("files patch: ") && line.contains("not apply")) {
        return Some(
            "`/in/patch0` is the first patch; if the source still needs the failed one, leave it out and make it again with `--shell=start`"
                .into(),
        );
    }
    let tail = tail.to_lowercase();
    let lines = Vec::from_iter(tail.lines());
    let cure_at =
        |position: usize| cure_for_line(lines[position], lines.get(position + 1).unwrap_or(&""));
    let last = (0..lines.len()).rfind(|position| cure_at(*position).is_some())?;
    // The linker and pkg-config list all that they lack. What was missing earlier may be optional.
    let listed = lines[..last].iter().rev().take_while(|line| reports_absence(line)).count();
    let cures = BTreeSet::from_iter((last - listed..=last).filter_map(cure_at));
    Some(Vec::from_iter(cures).join("; "))
}

/// Returns `true` if the shell or make has found a program, but the sandbox could not load it.
fn reports_native_program(line: &str) -> bool {
    let command = line.strip_suffix(": Not supported").and_then(|start| start.rsplit_once(": "));
    command.is_some_and(|(_, path)| path.contains('/') && !path.contains([' ', '\'']))
}

fn reports_absence(line: &str) -> bool {
    !STATUS_MARKS.iter().any(|mark| line.starts_with(mark))
        && SIGNS_OF_ABSENCE.iter().any(|sign| line.contains(sign))
}

fn cure_for_line(line: &str, next: &str) -> Option<String> {
    if let Some(name) = missing_for_muon(line, next) {
        return library(&name);
    }
    // Most of Autoconf's checks may fail. Only the one before its error has been needed.
    let is_absent =
        line.ends_with("... no") && next.starts_with("configure: error") || reports_absence(line);
    match missing_command(line) {
        Some(command) => tool(command),
        None => library(line).filter(|_| is_absent),
    }
}

/// Returns the library that muon lacks. Only the quoted code after its error has the name.
fn missing_for_muon(error: &str, code: &str) -> Option<String> {
    let (place, message) = error.split_once(": error ")?;
    let prefix = match message {
        "library not found" => "-l",
        "required dependency not found" => "",
        _ => return None,
    };
    let column: usize = place.rsplit(':').next()?.parse().ok()?;
    let argument = code.split_once("| ")?.1.get(column.checked_sub(1)?..)?;
    Some(format!("{prefix}{}", argument.split('\'').nth(1)?))
}

/// Returns the command in a complaint of the shell or of make.
fn missing_command(line: &str) -> Option<&str> {
    let from_make =
        line.strip_suffix(": no such file or directory").filter(|_| line.starts_with("make"));
    line.strip_suffix(": not found").or(from_make)?.rsplit([' ', '/']).next()
}

fn tool(command: &str) -> Option<String> {
    let inputs = match command {
        "pkg-config" | "pkgconf" => {
            return Some(format!(
                "`{command}` comes with the libraries; add those to the package's `dependencies`"
            ));
        }
        "bison" | "flex" => "packages.sh.generators".into(),
        _ => TOOLS
            .split(' ')
            .find(|tool| *tool == command)
            .map(|tool| format!("{{ {tool}: packages.{tool} }}"))?,
    };
    Some(format!("the build lacks `{command}`; add `inputs+:: {inputs}` to the package"))
}

fn library(line: &str) -> Option<String> {
    let libraries: BTreeMap<&str, &str> =
        serde_json::from_str(LIBRARIES).expect("a test parses the table");
    // A compiler's message begins with the path of the project's own file.
    let message = line.split_once("error: ").map_or(line, |(_, message)| message);
    let is_separator =
        |character: char| !character.is_alphanumeric() && !"-_./".contains(character);
    let mut words = message.split(is_separator).map(|word| word.trim_end_matches('.'));
    words.find_map(|word| {
        let is_meant = |name: &str| name == word || name.ends_with('/') && word.starts_with(name);
        let (package, _) = libraries
            .iter()
            .find(|(package, names)| is_meant(package) || names.split(' ').any(is_meant))?;
        Some(format!("`packages.{package}` has `{word}`; add it to the package's `dependencies`"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starting_native_code_is_explained() {
        for (tail, is_native) in [
            ("make: ./gen: Not supported\nmake: *** [Makefile:2: a] Error 127", true),
            ("script: line 1: tools/gen: Not supported", true),
            ("configure: error: cannot run test program while cross compiling", true),
            ("CMake Error: try_run() invoked in cross-compiling mode, please set", true),
            ("chown: can't change 'a/b': Not supported", false),
        ] {
            assert_eq!(cure(tail).is_some_and(|cure| cure.contains("native")), is_native, "{tail}");
        }
    }

    #[test]
    fn each_build_system_gets_the_missing_package() {
        for (tail, package) in [
            ("webp/a.c:1:10: fatal error: 'zlib.h' file not found\nmake: *** Error 1", "zlib"),
            ("a.c:1:10: fatal error: 'libxml/parser.h' file not found", "libxml2"),
            ("wasm-ld: error: unable to find library -lbz2", "libbz2"),
            (
                "checking for png.h... no\nchecking for x in -lgmp... no\nconfigure: error: stop",
                "libgmp",
            ),
            ("Package 'libpcre2-8', required by 'virtual:world', not found", "pcre2"),
            ("  Could NOT find JPEG (missing: JPEG_LIBRARY JPEG_INCLUDE_DIR)", "libjpeg"),
            ("meson.build:2:16: error library not found\n  2 | c.find_library('z')", "zlib"),
            (
                "meson.build:2:22: error required dependency not found\n  2 | f('zlib', dependency('libpng'))",
                "libpng",
            ),
            (
                "err required dependency ['zlib'] not found\nmeson.build:2:12: error required dependency not found\n  2 | dependency(name)",
                "zlib",
            ),
            ("/bin/sh: bzip2: not found", "bzip2"),
            ("make[1]: perl: No such file or directory", "perl"),
            ("./gen: line 3: bison: not found", "sh.generators"),
        ] {
            assert!(cure(tail).unwrap().contains(&format!("packages.{package}")), "{tail}");
        }
    }

    #[test]
    fn all_libraries_of_the_last_complaint_are_named() {
        let tail = "gmp not found\ncc a.o\nunable to find library -lpng\n\
            unable to find library -lown\nunable to find library -lz";
        let hint = cure(tail).unwrap();
        assert!(hint.contains("packages.libpng") && hint.contains("packages.zlib"), "{hint}");
        assert!(!hint.contains("gmp"), "{hint}");
    }

    #[test]
    fn check_and_error_of_autoconf_get_one_cure() {
        let hint = cure("checking for gmp.h... no\nconfigure: error: gmp is required").unwrap();
        assert_eq!(hint.matches("packages.libgmp").count(), 1, "{hint}");
    }

    #[test]
    fn limits_of_rust_name_their_remedy() {
        for (tail, remedy) in [
            (
                "For more information about this error, try `rustc --explain E0658`.",
                "older version",
            ),
            ("LLVM ERROR: out of memory\nAllocation failed", "`lto = false`"),
        ] {
            assert!(cure(tail).unwrap().contains(remedy), "{tail}");
        }
    }

    #[test]
    fn pkg_config_comes_with_libraries() {
        assert!(cure("/bin/sh: pkg-config: not found").unwrap().contains("`dependencies`"));
    }

    #[test]
    fn mere_mention_gets_no_cure() {
        for tail in [
            "cc -Wno-missing-braces a.c -lz",
            "-- Could NOT find PNG",
            "warn dependency ['zlib'] not found\nerror",
            "checking for zlib.h... no\nerror",
            "error: 'own/png.h' file not found",
        ] {
            assert_eq!(cure(tail), None, "{tail}");
        }
    }

    #[test]
    fn tables_agree_with_catalogue() {
        let libraries: BTreeMap<&str, &str> = serde_json::from_str(LIBRARIES).unwrap();
        let catalogue = include_str!("../../../../docs/catalogue.md");
        for package in libraries.keys().copied().chain(TOOLS.split(' ')) {
            let package = package.split('.').next().unwrap();
            assert!(catalogue.contains(&format!("| [`{package}`]")), "{package}");
        }
        for row in catalogue.lines().filter(|row| row.contains("| Library ")) {
            assert!(libraries.contains_key(row.split('`').nth(1).unwrap()), "{row}");
        }
    }
}
