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
  steps: [{ run: '/in/files', args: ['files', 'copy', '/in/' + it, '/out/' + it] } for it in std.objectFields(parts)],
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

/// `alice build` runs `assize build` as Alice, and `plain` is a user without other machines.
/// `gated` makes workers wait after each build while `$RUN/hold` exists, and return `$RUN/false`.
const PRELUDE: &str = r#"
for who in alice bob carol dave erin plain; do eval "$who() { assize --home $who \"\$@\"; }"; mkdir -p $who; done
use() { echo "{ executor: { url: 'grpc://127.0.0.1:$PORT', instance: '$INSTANCE', mine: true } + { $2 }, $3 }" >$1/config.jsonnet; }
has() { grep -qF -- "$1" said; }
lacks() { ! has "$1"; }
says() { local code=0; "${@:2}" &>said || code=$?; cat said; [ $code = $1 ]; }
right() { says 0 $1 build "${@:2}"; has "$(plain -q build $2 | cut -c-56)"; }
remote() { right "$@"; [ -z "$(grep -v 'is disputed' said | grep ' here')" ]; }
await() { for _ in {1..1200}; do eval "$1" && return; sleep 0.1; done 2>/dev/null; false; }
gated() {
  cp "$(type -P assize)" $RUN/assize
  install /dev/stdin $RUN/runner <<END
#!/bin/sh
[ \$2 = remote ] || exec $RUN/assize "\$@"
$RUN/assize "\$@" || exit
[ -f action ] || { echo >>$RUN/compiled; exit; }
echo \$\$ >>$RUN/built
while [ -f $RUN/hold ]; do /bin/sleep 0.1; done
[ ! -f $RUN/false ] || /bin/cp $RUN/false out/out.nar
END
}
GATED="runner: '$RUN/runner',"
held() { rm -f $RUN/built; touch $RUN/hold; "$@" & build=$!; await "[ -s $RUN/built ]"; }
release() { rm $RUN/hold; wait $build; }
set -eE; trap 'echo "failed: $BASH_COMMAND" >&2' ERR
"#;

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
            "export PORT={} PROXY={} RUN={:?} REPOSITORY={:?}; cluster() {{ \"$REPOSITORY\"/node/cluster/local/cluster $1 $RUN; }}\n",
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
        let output = self.sandbox.shell(&format!("{}{PRELUDE}{script}", self.variables));
        assert_eq!(output.code, 0, "{script}\n{}{}", output.out, output.err);
        output.out
    }

    /// Puts nginx in front of the server, at the port `$PROXY`.
    pub(crate) fn proxy(&self, listen: &str, directives: &str) {
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|it| format!("{it}_temp_path .;"))
            .concat();
        self.ok(&format!(r#"echo 'master_process off; pid proxy.pid; events {{}} http {{ {temporary} client_max_body_size 0;
            log_format short "$request_uri $request_length"; access_log access.log short;
            server {{ listen 127.0.0.1:'$PROXY' {listen} http2; {directives} location / {{ grpc_pass 127.0.0.1:'$PORT'; }} }} }}' >nginx.conf
            nginx -p "$PWD" -c nginx.conf -e stderr &>nginx.log"#));
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.sandbox.shell(&format!("{}\ncluster stop; kill $(cat proxy.pid); for it in */node.sock; do assize --home ${{it%/*}} node stop; done", self.variables));
    }
}
