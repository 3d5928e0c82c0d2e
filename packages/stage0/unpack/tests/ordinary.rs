//! Archives as other systems and programs make them.

mod support;

use std::fs;
use std::process::Command;

use support::{
    Bench, choice, directory, entry, file, hard_link, refuses, stored, symlink, tar, unpacks, zip,
};

const APPLE: &str = "\0\x05\x16\x07Mac OS X";

/// Returns what a shell script prints. It runs in an empty directory.
fn made_by(script: &str) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    let output = Command::new("sh").args(["-ec", script]).current_dir(&dir).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

/// Returns a zip archive from Windows. A `#` in a name stands for the byte 0x81.
fn from_windows(names: &[&str]) -> Vec<u8> {
    let mut archive = zip(&names.iter().map(|name| stored(name, "")).collect::<Vec<_>>());
    for at in 0..archive.len() {
        match archive[at..] {
            [b'P', b'K', 1, 2, ..] => archive[at + 5] = 0,
            [b'#', b'a'..=b'z', ..] => archive[at] = 0x81,
            _ => {}
        }
    }
    archive
}

fn stripped(archive: &[u8]) -> String {
    Bench::new("archive", archive).unpack(&choice("strip=1")).unwrap().join(" ")
}

#[test]
fn backslashes_separate_only_on_windows() {
    unpacks(
        &from_windows(&[r"a\", r"a\b/c", r"a\gr#n"]),
        "a/ a/b/ a/b/c= a/grün= [read as code page 437, because the name is not UTF-8: a/grün]",
    );
    refuses(&from_windows(&[r"..\a"]), r"..\a: path contains `..`");
    unpacks(
        &from_windows(&["a/b", r"a\b"]),
        "a/ a/b= [in the archive twice, so the later entry counts: a/b]",
    );
    unpacks(&zip(&[stored(r"a\x2db", "")]), r"a\x2db=");
}

#[test]
fn names_in_other_encodings_stay_distinct() {
    let latin = |name| entry(name, b'0', b"", b"");
    unpacks(
        &tar(&[latin(b"\xe9"), latin(b"\xe8"), file("é", ""), entry(b"l", b'2', b"\xe9", b"")]),
        "%E8= %E9= l->%E9 é= [renamed, because the name is not UTF-8: %E9, %E8]",
    );
    refuses(&tar(&[latin(b"\xe9"), file("%E9", "")]), "%E9: would get the same path as `%E9`");
}

#[test]
fn metadata_of_macos_is_left_out_but_similar_names_stay() {
    assert_eq!(
        stripped(&zip(&[
            stored("t/a", "1"),
            stored("__MACOSX/t/", ""),
            stored("__MACOSX/t/._a", APPLE)
        ])),
        "a=1 [left out metadata of macOS: __MACOSX/t/._a]"
    );
    assert_eq!(
        stripped(&tar(&[file("._t", APPLE), file("t/._a", APPLE), file("t/._b", "my text")])),
        "._b=my text [left out metadata of macOS: ._t, ._a]"
    );
}

#[test]
fn losses_and_merges_are_reported() {
    assert_eq!(
        stripped(&tar(&[file("README", ""), file("x/a", ""), file("y/b", "")])),
        "a= b= [`strip` merged directories: x, y] [left out, because `strip` removes the whole name: README]"
    );
    unpacks(
        &tar(&[file("a", "1"), file("./a", "2")]),
        "a=2 [in the archive twice, so the later entry counts: a]",
    );
    unpacks(
        &zip(&[stored("a", "1"), stored("a", "2")]),
        "a=2 [in the archive twice, so the later entry counts: a]",
    );
    unpacks(
        &[tar(&[file("a", "1")]), tar(&[file("b", "2")])].concat(),
        "a=1 [ignored: more data after the end of the archive]",
    );
    unpacks(
        &tar(&[
            directory("d"),
            symlink("l", "d"),
            symlink("m", "l"),
            file("m/f", "1"),
            hard_link("g", "m/f"),
        ]),
        "d/ d/f=1 g=1 l->d m->l [unpacked through a symlink: m/f as d/f]",
    );
    unpacks(&tar(&[file("/a", "")]), "a= [removed the leading `/`: a]");
    unpacks(&file("a", "1"), "a=1 [the archive may be incomplete: it has no end marker]");
    let pipes: Vec<_> =
        (0..21).map(|n| entry(format!("d/{n}").as_bytes(), b'6', b"", b"")).collect();
    assert!(stripped(&tar(&pipes)).ends_with("18, 19, and 1 more]"));
}

#[test]
fn links_that_stay_inside_are_kept() {
    unpacks(&tar(&[symlink("l", "d/../a"), directory("d")]), "d/ l->d/../a");
    unpacks(&tar(&[symlink("l", "a"), hard_link("m", "l")]), "l->a m->a");
    unpacks(&made_by("echo 1 >a; tar -c a a"), "a=1");
}

#[test]
fn holes_become_zeros() {
    let holes =
        "for n in $(seq 60); do truncate -s +20000 a; echo $n >>a; done; truncate -s +9000 a";
    for format in ["gnu", "pax --sparse-version=0.0", "pax --sparse-version=0.1", "pax"] {
        let bench = Bench::new(
            "archive",
            &made_by(&format!("{holes}; echo 1 >b; tar -cS -H {format} a b")),
        );
        assert_eq!(bench.unpack(&choice("")).unwrap(), ["a: 1209171 bytes", "b=1"]);
        assert!(
            fs::read(bench.root().join("out/a")).unwrap() == made_by(&format!("{holes}; cat a"))
        );
    }
}

#[test]
fn rarer_kinds_of_archives_are_read() {
    unpacks(&[b"#!/bin/sh\n", &zip(&[stored("a", "1")])[..]].concat(), "a=1");
    unpacks(&made_by("mkdir d; echo 1 >d/a; tar -cG d"), "d/ d/a=1");
    // From `echo 1 | zip FILE -`, `7z a -mm=Deflate64`, `zip -Z bzip2` and `tar --lzip`.
    unpacks(include_bytes!("fixtures/piped.zip"), "-=1");
    unpacks(include_bytes!("fixtures/deflate64.zip"), "a: 1000 bytes");
    unpacks(include_bytes!("fixtures/bzip2.zip"), "a: 1000 bytes");
    unpacks(include_bytes!("fixtures/lzip.tar.lz"), "a: 1000 bytes");
}

#[test]
fn old_compressors_are_read() {
    // The change of content makes `compress` empty its table.
    let content = "seq 99999; yes | head -9999; seq 99999 | tr 0-9 a-j";
    for program in ["compress", "compress -b 10", "lzma", "lzma -0"] {
        let bench =
            Bench::new("archive", &made_by(&format!("({content}) >a; tar -c a | {program}")));
        bench.unpack(&choice("")).unwrap();
        assert!(fs::read(bench.root().join("out/a")).unwrap() == made_by(content), "{program}");
    }
    for damaged in [&b"\x1f\x9d\x91"[..], b"\x1f\x9d\x90\x01\x01", b"\x1f\x9d\x90a\xfe\xff"] {
        refuses(damaged, "damaged: invalid code in a .Z file");
    }
    unpacks(&tar(&[file("]", "1")]), "]=1");
}
