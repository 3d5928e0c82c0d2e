//! The `includes` command. See README.md.

#![forbid(unsafe_code)]

mod directives;
mod scan;

use std::path::Path;
use std::process::ExitCode;

use stage0::command::Failure;
use stage0::glob::Selection;
use stage0::tree::{self, Kind};

use crate::scan::Scanner;

const USAGE: Failure = Failure::Usage(
    "includes [--tree DIR PLACE]... [--headers GLOB]... [--unit FILE TO]... -- FLAG...",
);

fn main() -> ExitCode {
    stage0::command::run("includes", run)
}

fn run(arguments: &[String]) -> Result<(), Failure> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let mut trees = Vec::new();
    let mut globs = Vec::new();
    let mut units = Vec::new();
    let mut rest = arguments.as_slice();
    let flags = loop {
        match *rest {
            ["--tree", directory, place, ..] => trees.push((directory, place)),
            ["--unit", file, to, ..] => units.push((file, to)),
            ["--headers", glob, ..] => globs.push(glob),
            ["--", ..] => break &rest[1..],
            _ => return Err(USAGE),
        }
        rest = &rest[if rest[0] == "--headers" { 2 } else { 3 }..];
    };
    let selection = Selection::new(globs);
    let mut headers = Vec::new();
    for (directory, place) in &trees {
        for entry in tree::walk(Path::new(directory))? {
            let path = entry.path.as_str();
            if entry.kind != Kind::Directory && (*place != "." || selection.has(path)) {
                headers.push(format!("{directory}/{path}"));
            }
        }
    }
    let mut scanner = Scanner::new(flags, headers);
    for (file, to) in units {
        tree::kind(Path::new(file))?;
        let reads = scanner.reads(file)?;
        let copy_of = |path: &str| {
            trees.iter().find_map(|(directory, place)| {
                let inside = path.strip_prefix(directory)?.strip_prefix('/')?;
                Some(Path::new(to).join(place).join(inside))
            })
        };
        for directory in reads.directories.iter().filter_map(|path| copy_of(path)) {
            tree::make_directory(&directory)?;
        }
        for (path, text) in &reads.files {
            if let Some(copy) = copy_of(path) {
                tree::make_parent(&copy)?;
                std::fs::write(&copy, text).map_err(tree::TreeError::at(&copy))?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the entries that are copied for `src/a.c`. `@` in a flag is the top directory.
    fn copied(files: &[(&str, &str)], flags: &str) -> String {
        let top = tempfile::tempdir().unwrap();
        for (name, text) in files {
            tree::make_parent(&top.path().join(name)).unwrap();
            std::fs::write(top.path().join(name), text).unwrap();
        }
        tree::make_directory(&top.path().join("lib")).unwrap();
        let line = "--tree @/src . --tree @/lib .lib --headers **/*.h --unit @/src/a.c @/out --";
        let line = format!("{line} {flags}").replace('@', top.path().to_str().unwrap());
        run(&line.split_whitespace().map(String::from).collect::<Vec<_>>()).unwrap();
        let entries = tree::walk(&top.path().join("out")).unwrap();
        entries.iter().map(|entry| entry.path.as_str()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_reachable_files_are_copied() {
        let files = [
            ("src/a.c", "#include \"a.inc\"\n#include <z.h>\n#include <missing.h>"),
            ("src/a.inc", "#include \"a.c\"\n#include <b.h>"),
            ("src/i/b.h", ""),
            ("src/i/unused.h", ""),
            ("lib/z.h", ""),
            ("lib/unused.h", ""),
        ];
        assert_eq!(copied(&files, "-I@/src/i -isystem @/lib"), ".lib .lib/z.h a.c a.inc i i/b.h");
    }

    #[test]
    fn system_header_can_read_a_source_header() {
        let files =
            [("src/a.c", "#include <s.h>"), ("system/s.h", "#include <t.h>"), ("src/t.h", "")];
        assert_eq!(copied(&files, "-I@/src -I@/system"), "a.c t.h");
    }

    #[test]
    fn directory_before_two_dots_is_created() {
        let files = [("src/a.c", "#include <../b.h>"), ("src/b.h", ""), ("src/i/unused.h", "")];
        assert_eq!(copied(&files, "-I@/src/i"), "a.c b.h i");
    }

    #[test]
    fn flags_and_macros_name_files() {
        let files = [
            ("src/a.c", "#include A\n#include \"define.h\""),
            ("src/define.h", "#define A B"),
            ("src/x.h", ""),
            ("src/y.inc", ""),
        ];
        assert_eq!(copied(&files, ""), "a.c define.h");
        assert_eq!(copied(&files, "-DB=\"y.inc\""), "a.c define.h y.inc");
        assert_eq!(copied(&files, "-DB(x)=#x"), "a.c define.h x.h");
        assert_eq!(copied(&files, "-include @/src/y.inc"), "a.c define.h y.inc");
        assert_eq!(copied(&files, "-include y.inc -I@/src"), "a.c define.h y.inc");
    }
}
