//! Tests that stored data survives other versions, full disks and moves, and that nothing becomes
//! public by accident.

mod disks;
mod kills;
mod newer;
mod older;
mod surprises;

use tests::{Sandbox, repository};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

const PRELUDE: &str = "local assize = import 'assize.libsonnet';
    local files = assize.source('files.wasm');
    local tools = assize.tools(files, null);
    local text(content) = tools.write({ name: 'text', file: 'text', text: content });";

/// Returns a project with the texts `a` and `b`, the program `tool`, and the source `all`.
fn project() -> Sandbox {
    let sandbox = Sandbox::new(ASSIZE);
    let seed = std::fs::read(repository().join("packages/stage0/seeds/files.wasm")).unwrap();
    let packages = "{
        a: text('a'), b: text('b'),
        all: tools.select({ name: 'all', from: assize.source('src'), globs: ['*.txt'] }),
        tool: tools.wrap({
          name: 'tool', add: { 'tool.wasm': files, share: $.a },
          programs: { tool: { module: 'tool.wasm', args: ['concat'], mounts: { '/data': 'share' } } },
        }),
    }";
    sandbox.write("files.wasm", seed).write("build.jsonnet", [PRELUDE, packages].concat());
    sandbox
}

fn feed_length(sandbox: &Sandbox) -> usize {
    sandbox.ok(["--json", "attest", "list", "self"]).lines().count()
}
