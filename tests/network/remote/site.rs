//! A project with its users and servers, driven by shell scripts.

use std::{fs, os::unix::fs::PermissionsExt as _};

use tempfile::TempDir;
use tests::{Sandbox, repository, reserve_address};

pub(crate) const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

const PROJECT: &str = "local assize = import 'assize.libsonnet';
local files = assize.source('files.wasm');
local write(name) = assize.tools(files, null).write({ name: name, file: 'text', text: name });
local run(name) = assize.derivation({ name: name, inputs: { tool: assize.source(name + '.wasm') }, steps: [{ run: '/in/tool', args: [name] }] });
local join(name, parts) = assize.derivation({
  name: name,
  inputs: parts { files: files },
  steps: [{ run: '/in/files', args: ['files', 'copy', '/in/' + part, '/out/' + part] } for part in std.objectFields(parts)],
});
{
  a: write('a'),
  b: write('b'),
  both: join('both', { a: $.a, b: $.b }),
  many: join('many', { ['p' + n]: write('p' + n) for n in std.range(1, 12) }),
  large: join('large', { data: assize.source('data') }),
  fails: assize.derivation({ name: 'fails', inputs: { files: files }, steps: [{ run: '/in/files', args: ['files', 'copy', '/in/absent', '/out/x'] }] }),
  invalid: run('invalid'),
  endless: run('endless'),
}";

/// The functions that the tests call.
const SCRIPTS: &str = concat!(
    include_str!("site.sh"),
    include_str!("executors.sh"),
    include_str!("faults.sh"),
    include_str!("peers.sh"),
    include_str!("trust.sh")
);

pub(crate) struct Site {
    pub(crate) sandbox: Sandbox,
    variables: String,
    _run: TempDir,
}

impl Site {
    pub(crate) fn new() -> Self {
        let sandbox = Sandbox::new(ASSIZE);
        let endless =
            r#"(module (memory (export "memory") 1) (func (export "_start") (loop br 0)))"#;
        sandbox
            .write("build.jsonnet", PROJECT)
            .write("invalid.wasm", "\0asm")
            .write("endless.wasm", wat::parse_str(endless).unwrap())
            .write(
                "files.wasm",
                fs::read(repository().join("packages/stage0/seeds/files.wasm")).unwrap(),
            );
        // Workers may belong to another user.
        let run = tempfile::tempdir_in("/var/tmp").unwrap();
        fs::set_permissions(run.path(), fs::Permissions::from_mode(0o777)).unwrap();
        let variables = format!(
            "export PORT={} PROXY={} RUN={:?} REPOSITORY={:?}\n",
            reserve_address().port(),
            reserve_address().port(),
            run.path(),
            repository()
        );
        Self { sandbox, variables, _run: run }
    }

    pub(crate) fn buildgrid() -> Self {
        let mut site = Self::new();
        site.variables += "INSTANCE=main";
        site.ok("cluster start; use alice");
        site
    }

    pub(crate) fn justbuild() -> Self {
        let mut site = Self::new();
        site.variables += "INSTANCE=remote-execution";
        site.ok("cluster justbuild; use alice");
        site
    }

    #[track_caller]
    pub(crate) fn ok(&self, script: &str) -> String {
        let output = self.sandbox.shell(&format!("{}\n{SCRIPTS}{script}", self.variables));
        assert_eq!(output.code, 0, "{script}\n{}{}", output.out, output.err);
        output.out
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.sandbox.shell(&format!("{}\n{SCRIPTS}stop_all", self.variables));
    }
}
