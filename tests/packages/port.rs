//! Packages small projects with `assize port`.

use std::fs;

use tests::{Sandbox, copy_fixture, manual::commands, repository};

/// A configure script that tests the compiler as those of Autoconf do.
const CONFIGURE: &str = r##"#!/bin/sh
PACKAGE_URL='https://example.org/tally'
has() {
  echo "char $1(); int main(void) { return $1(); }" > conftest.c
  $CC conftest.c $2 -o conftest && echo "#define HAVE_$1 1" >> config.h
}
: > config.h
has strdup
has chroot
echo '#include <linux/types.h>' | $CC -E - > /dev/null && exit 1
if [ "$1" = --enable-gzip ]; then
  has crc32 -lz || { echo 'zlib is missing'; exit 1; }
  libs=-lz
fi
rm -f conftest conftest.c
sed "s/@LIBS@/$libs/" Makefile.in > Makefile
"##;

const MAKEFILE: &str = "\
all: tally unused
lib/count.o: lib/count.c
\tcd lib && $(CC) -I.. -Wall -DSTEP=2 -MD -MF count.d -c count.c -o tmp.o && mv tmp.o count.o
table.c:
\techo 'int first = 40;' > $@
libtally.a: lib/count.o table.o
\t$(AR) cr $@ $^ && $(RANLIB) $@
tally: main.c libtally.a
\t$(CC) -Ilib main.c -L. -ltally @LIBS@ -lm -o $@
unused: main.c libtally.a
\t$(CC) -Ilib -DUNUSED main.c libtally.a -o $@
install:
\tmkdir -p $(DESTDIR)/usr/bin $(DESTDIR)/usr/include/tally $(DESTDIR)/usr/share/tally
\tcp tally libtally.a $(DESTDIR)/usr/bin
\tcp lib/count.h $(DESTDIR)/usr/include/tally
\tcp Makefile $(DESTDIR)/usr/share/tally/data
";

const COUNT: &str = r#"#include "config.h"
#include "count.h"
#if !HAVE_strdup || HAVE_chroot
#error wrong configuration
#endif
extern int first;
#if HAVE_crc32
#include <zlib.h>
int count(void) { return crc32(0, (const Bytef *)"a", 1) % 100; }
#else
int count(void) { return first + STEP; }
#endif
"#;

const MAIN: &str = r#"#include <count.h>
#include <stdio.h>
int main(void) {
#ifdef UNUSED
  puts("unused");
#endif
  printf("%d\n", count() + EXTRA);
}
"#;

/// Creates a directory with the project `tally-1.0`. Its store has clang and zlib.
fn sandbox() -> Sandbox {
    let mut sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
    copy_fixture(sandbox.home());
    for (path, text) in [
        ("configure", CONFIGURE),
        ("Makefile.in", MAKEFILE),
        ("lib/count.c", COUNT),
        ("lib/count.h", "int count(void);\n#ifndef EXTRA\n#define EXTRA 0\n#endif\n"),
        ("main.c", MAIN),
    ] {
        sandbox.write(&format!("tally-1.0/{path}"), text);
    }
    // Failures keep their work directory.
    let temporary = sandbox.home().with_file_name("tmp");
    fs::create_dir(&temporary).expect("a directory");
    sandbox.set_env("TMPDIR", temporary.to_str().expect("UTF-8"));
    sandbox
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn configured_project_becomes_a_package() {
    let sandbox = sandbox();
    let output = sandbox.run(["port", "tally-1.0"]);
    let files: Vec<_> = output.out.lines().skip(1).map(str::trim).collect();
    assert_eq!(files, ["bin/tally.wasm", "include/tally/count.h", "lib/libtally.a"], "{output:?}");
    assert!(output.err.contains("left out the installed file /usr/share/tally/data"), "{output:?}");
    assert_eq!(sandbox.script("ls ports/tally/generated"), "config.h\ntable.c\n");
    assert_eq!(sandbox.script("LC_ALL=C ls tally-1.0"), "Makefile.in\nconfigure\nlib\nmain.c\n");
    assert_eq!(sandbox.script("ls $TMPDIR"), "");
    let package = sandbox.script("cat ports/tally/package.libsonnet");
    assert!(package.contains("version:: '1.0',\n  homepage:: 'https://example.org/tally'"));
    assert!(!package.contains("assize-port-") && !package.contains("UNUSED"), "{package}");
    assert!(output.out.starts_with(&sandbox.build("tally")));
    assert_eq!(sandbox.ok(["run", "tally"]), "42\n");
    sandbox.fails(&["port", "tally-1.0"], 1, &["`ports/tally` already exists"]);

    // The package can be overridden, and used as a library.
    sandbox.write("user/user.c", "#include <tally/count.h>\nint main(void) { return count(); }");
    sandbox.write(
        "more.jsonnet",
        "local assize = import 'assize.libsonnet', cc = (import '@packages').cc;
         local tally = (import 'build.jsonnet').tally;
         { more: tally { flags+:: ['-DEXTRA=1'] },
           user: cc.program({ name: 'user', libraries: [tally], objects: cc.units({
             name: 'user', src: assize.source('user'), files: ['user.c'], dependencies: [tally],
           }) }) }",
    );
    assert_eq!(sandbox.ok(["run", "-f", "more.jsonnet", "more"]), "43\n");
    assert_eq!(sandbox.run(["run", "-f", "more.jsonnet", "user"]).code, 42);
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn dependency_is_found_only_if_it_is_named() {
    let sandbox = sandbox();
    let messages = ["`./configure --enable-gzip` failed", "zlib is missing"];
    sandbox.fails(&["port", "tally-1.0", "--", "--enable-gzip"], 100, &messages);
    sandbox.fails(&["port", "tally-1.0", "--with", "zlip"], 4, &["zlip"]);
    assert_eq!(sandbox.script("ls"), "tally-1.0\n");
    sandbox.ok(["port", "tally-1.0", "--with", "zlib", "--", "--enable-gzip"]);
    // The CRC of `a` is 3904355907.
    assert_eq!(sandbox.ok(["run", "tally"]), "7\n");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn archive_with_plain_makefile_joins_existing_project() {
    let sandbox = sandbox();
    sandbox.write("a/Makefile", "CXX = g++\nhi: hi.o\n\t$(CXX) hi.o -o hi -lstdc++\n");
    sandbox
        .write("a/hi.cpp", "#include <cstdio>\nint main() { std::printf(\"%d\", *new int(7)); }");
    sandbox.write("build.jsonnet", "{}").script("tar czf hi-2.tar.gz a");
    let data = sandbox.json(&["port", "hi-2.tar.gz"]);
    assert_eq!(data["files"], serde_json::json!(["bin/hi.wasm"]));
    assert_eq!(sandbox.script("cat build.jsonnet; rm -r a hi-2.tar.gz"), "{}");
    let package = "import 'ports/hi/package.libsonnet'";
    let build = format!("({package})(import 'assize.libsonnet', import '@packages')");
    assert_eq!(sandbox.write("build.jsonnet", build).ok(["run"]), "7");
}

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn unusable_builds_are_explained() {
    let sandbox = sandbox();
    let port = |command, code, message| {
        sandbox.fails(&["port", "tally-1.0", "--command", command], code, &[message]);
    };
    port("true", 1, "no program and no static library");
    port("$CC -shared main.c", 100, "WASI has none");
    port("echo x > x.o; $AR cr libx.a x.o", 1, "`x.o` was not compiled by $CC");
    port("echo > x.c; $CC -c x.c; rm x.c; $AR cr libx.a x.o", 1, "removed `x.c`");
    sandbox.fails(&["port", "tally-1.0/lib"], 4, &["no configure script and no Makefile"]);
    assert_eq!(sandbox.script("ls"), "tally-1.0\n");
}

/// A program that writes a packet to a page and reads it back.
const OGG_PROGRAM: &str = r#"#include <ogg/ogg.h>
#include <stdio.h>

int main(void) {
  ogg_stream_state writer, reader;
  ogg_packet in = { .packet = (unsigned char *)"hello", .bytes = 6 }, out;
  ogg_page page;
  ogg_stream_init(&writer, 1);
  ogg_stream_init(&reader, 1);
  ogg_stream_packetin(&writer, &in);
  ogg_stream_flush(&writer, &page);
  if (ogg_stream_pagein(&reader, &page) || ogg_stream_packetout(&reader, &out) != 1) return 1;
  printf("%.4s %s\n", page.header, out.packet);
}
"#;

/// A project that uses and checks the library which the manual ports.
const OGG_PROJECT: &str = "local assize = import 'assize.libsonnet';
local packages = import '@packages';
local cc = packages.cc;
{
  libogg: (import 'ports/libogg/package.libsonnet')(assize, packages) {
    description:: 'A library for Ogg streams',
    license:: 'BSD-3-Clause',
    check:: packages.tools.expect({ name: 'libogg-check', tool: $.pages, contains: ['OggS hello'] }),
  },
  pages: cc.program({
    name: 'pages',
    objects: cc.units({ name: 'pages', src: assize.source('pages'), files: ['*.c'], dependencies: [$.libogg] }),
    libraries: [$.libogg],
  }),
}
";

#[test]
#[ignore = "run `.ci/test tests/packages`"]
fn manual_has_documented_output() {
    let manual =
        fs::read_to_string(repository().join("docs/packaging/porting.md")).expect("the manual");
    let sandbox = sandbox();
    for command in commands(&manual, &[""]) {
        let output = sandbox.shell(command.line);
        assert!(command.matches(output.code, &output.out), "{command:?}\n{output:?}");
    }
    sandbox.write("pages/pages.c", OGG_PROGRAM).write("build.jsonnet", OGG_PROJECT);
    assert_eq!(sandbox.ok(["run", "pages"]), "OggS hello\n");
    sandbox.build("libogg.check");
}
