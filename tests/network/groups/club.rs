//! People with their own stores in one directory, who are driven by shell scripts.

use std::fs;

use node::{attest::group::GroupFile, key::Keys};
use tests::{Sandbox, machine::Machine, repository};
use trust::group::{Document, Terms};

use super::servers::Host;

pub(crate) const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// `app` reads `plan` during its evaluation, but has it not as an input.
pub(crate) const SET: &str = "local assize = import 'assize.libsonnet';
local write(name, text) = assize.tools(assize.source('files.wasm'), null).write({ name: name, file: 'text', text: text });
{
  a: write('a', 'first'),
  b: write('b', 'second'),
  plan:: write('plan', 'bin/app.wasm'),
  app: assize.derivation({
    name: 'app',
    version: '1.0',
    description: 'exits',
    inputs: { files: assize.source('files.wasm'), program: assize.source('app.wasm'), part: write('part', 'third') },
    steps: [{ run: '/in/files', args: ['files', 'copy', '/in/program', '/out/' + assize.read($.plan, 'text')] }],
  }),
}";

/// `alice build` runs `assize build` as Alice, and `later=+4d alice build` does so in four days.
/// `field NAME` prints the first text with that name in some JSON. `new_version 2.0` gives `app` that
/// version, and other bytes.
const PEOPLE: &str = r#"
at() { LD_PRELOAD=$($CALENDAR $TOP/..) CALENDAR_OFFSET=$1 "${@:2}"; }
as() { ASSIZE_HOME=$TOP/$1 ASSIZE_CACHE=${cache-$TOP/$1} ${later:+at $later} assize "${@:2}"; }
for who in alice bob carol dave erin job1 job2 job3; do
  eval "$who() { as $who \"\$@\"; }"
  mkdir -p $who $ASSIZE_CACHE/modules && ln -sfn $ASSIZE_CACHE/modules $who/modules
done
TOP=$PWD
field() { grep -o "\"$1\":\"[^\"]*" | sed -n '1s/.*"//p' | tr -d '\n'; }
eventually() { until "$@" &>$TOP/attempt; do ((SECONDS < 300)) || { cat $TOP/attempt; return 1; }; sleep 0.2; done; }
get() { curl -fsS "$URL/$1"; }
feed() { echo feeds/$($1 key show | cut -d: -f2); }
archive() { echo archives/$(alice -q build $1 | cut -c5-56).zst; }
push() { for who; do $who -q push $DEST/$who >/dev/null; done; }
new_version() { sed -i -E "s/version: '[0-9.]+'/version: '$1'/; s/write[(]'part', '[^']*'/write('part', '$1'/" set/build.jsonnet; printf '\0\4\3%s' $1 >>set/app.wasm; }
change() { alice -q group draft "$@" >club.group; alice -q group sign club.group -y; alice -q join club.group -y; }
join() { $1 -q join "$(cat link)" -y; }
save() { for path in heads $(feed alice; feed bob; feed carol); do get $1/$path | install -D /dev/stdin saved/$path; done; }
restore() { for who; do for path in saved/heads saved/feeds/*; do put $who/${path#*/} $path; done; done; }
"#;

pub(crate) struct Club {
    pub(crate) sandbox: Sandbox,
    pub(crate) host: Host,
}

/// The output of a script, with stderr.
pub(crate) struct Said {
    pub(crate) text: String,
}

impl Club {
    pub(crate) fn new(host: Host) -> Self {
        let sandbox = Sandbox::new(ASSIZE).with_compiled(ASSIZE, "files");
        sandbox.configure("{ share: [], fetch: { privateHosts: ['127.0.0.1'] }, network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false } }");
        let program = r#"(module (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
            (memory (export "memory") 1) (func (export "_start") (call $exit (i32.const 42))))"#;
        sandbox
            .write("set/build.jsonnet", SET)
            .write("set/app.wasm", wat::parse_str(program).unwrap())
            .write(
                "set/files.wasm",
                fs::read(repository().join("packages/stage0/seeds/files.wasm")).unwrap(),
            );
        Self { sandbox, host }
    }

    /// Starts a group in which two of Alice, Bob and Carol must agree. Alice is the admin, and Carol
    /// has not built `b`.
    pub(crate) fn found(&self) -> &Self {
        self.found_with("")
    }

    /// Like [`Club::found`], with further options for the first document.
    pub(crate) fn found_with(&self, options: &str) -> &Self {
        self.ok(&format!("change club {options} --as alice --member bob=$(bob key show) carol=$(carol key show) \\
                   --packages set --mirror $URL/{{alice,bob,carol}}
                 alice group build; echo $(alice --json push $DEST/alice | field link) >link
                 join bob; bob group build; join carol; carol group build a app; push bob carol alice bob"));
        self
    }

    #[track_caller]
    pub(crate) fn ok(&self, script: &str) -> Said {
        self.exits(0, script)
    }

    /// Runs a script, which ends at the first command that fails.
    #[track_caller]
    pub(crate) fn exits(&self, code: i32, script: &str) -> Said {
        let checker = repository().join(".ci/check-workflows");
        let checks = format!("check_workflows() {{ {checker:?} \"$@\"; }}");
        let calendar = repository().join("tests/calendar/library");
        let output = self.sandbox.shell(&format!(
            "{}\n{checks}\nCALENDAR={calendar:?}\n{PEOPLE}exec 2>&1; set -e\n{script}",
            self.host.prelude
        ));
        assert_eq!(output.code, code, "{script}\n{}{}", output.out, output.err);
        Said { text: output.out }
    }

    pub(crate) fn machine(&self, name: &str) -> Machine {
        let mut machine = Machine::new(ASSIZE);
        machine.sandbox = Sandbox::new(ASSIZE).with_home(&self.sandbox.project().join(name));
        machine
    }

    /// Lets Alice's key sign a changed successor of her version, and puts it on her mirror.
    pub(crate) fn forge_version(&self, change: impl FnOnce(&mut Terms)) -> Document {
        let home = self.sandbox.project().join("alice");
        let chain = GroupFile::new(&home).read().unwrap().unwrap().chain;
        let mut terms = chain.current().next_terms();
        change(&mut terms);

        let key = Keys::new(&home).load().unwrap().unwrap();
        let mut version = Document::draft(&terms, None).unwrap();
        version
            .add_signature(key.attester(), key.sign_message(&version.message()).unwrap())
            .unwrap();
        self.sandbox.write("forged.group", version.to_string());
        self.ok(&format!("put alice/group/{} forged.group", terms.number));
        version
    }

    /// Lets a member sign that `b` has the output of `a`.
    pub(crate) fn lie(&self, name: &str) {
        self.lie_about(name, "b");
    }

    /// Lets a member sign that a package has the output of `a`.
    pub(crate) fn lie_about(&self, name: &str, package: &str) {
        let [a, b] = ["a", package].map(|attribute| {
            self.ok(&format!("alice -q build {attribute} --json | field action"))
                .text
                .parse()
                .unwrap()
        });
        // Dropping a `Machine` would stop Alice's node.
        let store = store::Store::open(&self.sandbox.project().join("alice"), |_| true).unwrap();
        let outputs = store.realisation(&a).unwrap().unwrap().outputs;
        self.machine(name).attest(b, outputs, None);
    }
}

impl Drop for Club {
    fn drop(&mut self) {
        self.sandbox
            .shell("for socket in */node.sock; do assize --home ${socket%/*} node stop; done");
        self.sandbox.shell("rm -f */dashboard.url");
    }
}

impl Said {
    #[track_caller]
    pub(crate) fn has(&self, part: &str) -> &Self {
        assert!(self.text.contains(part), "`{part}` is not in:\n{}", self.text);
        self
    }

    #[track_caller]
    pub(crate) fn lacks(&self, part: &str) -> &Self {
        assert!(!self.text.contains(part), "`{part}` is in:\n{}", self.text);
        self
    }
}
