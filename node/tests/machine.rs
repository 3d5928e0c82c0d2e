//! Uses [`Machine`] without the command line.
#![allow(deprecated, reason = "the methods that released programs call must keep working")]

#[allow(unreachable_pub, reason = "the file is also the root of a crate")]
#[path = "../examples/build.rs"]
mod example;

use std::{
    assert_matches, env, fs,
    path::Path,
    process::{Command, ExitCode},
    sync::{Arc, Mutex},
    time::Duration,
};

use node::{
    Machine,
    eval::Mode,
    machine::{
        self, BuildOptions, Builtin, Error, Event, FetchRequest, Frontend, InstallRequest,
        PackageError, Paths, Project, PublishError, PublishOptions,
    },
};

/// A package that contains the tool which builds it.
const PROJECT: &str = "local assize = import 'assize.libsonnet';
{ tool: assize.derivation({
  name: std.trace('evaluated', 'tool'),
  version: '1',
  access: { env: ['EDITOR'] },
  inputs: { files: assize.source('files.wasm') },
  steps: [{ run: '/in/files', args: ['files', 'copy', '/in/files', '/out/bin/tool.wasm'] }],
}) }";

#[derive(Default)]
struct Traces(Mutex<Vec<String>>);

impl Frontend for Traces {
    fn notify(&self, event: Event<'_>) {
        if let Event::Trace(line) = event {
            self.0.lock().unwrap().push(line.into());
        }
    }
}

fn main() -> ExitCode {
    if let Some(code) = machine::worker() {
        return code;
    }
    if env::var_os("AS_EXAMPLE").is_some() {
        return example::main().unwrap();
    }
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    fs::write(root.join("build.jsonnet"), PROJECT).unwrap();
    fs::copy("../packages/stage0/seeds/files.wasm", root.join("files.wasm")).unwrap();

    let nar = package_is_published_and_installed(root);
    let mut example = Command::new(env::current_exe().unwrap());
    example.env("AS_EXAMPLE", "1").current_dir(root).args(["other", ".", "tool"]);
    let output = example.output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{nar}  tool\n"));
    ExitCode::SUCCESS
}

/// Returns the hash of the package.
fn package_is_published_and_installed(root: &Path) -> String {
    let executable = env::current_exe().unwrap();
    let paths = Paths { home: root.join("home"), cache: None, user_config: None, executable };
    let traces = Arc::new(Traces::default());
    let mut machine = Machine::new(paths, Builtin::default(), traces.clone());
    machine.offline = true;
    let store = machine.store().unwrap();
    let project = Project::at(root);

    let (_, evaluation) = machine.evaluate(&project, Some("tool"), Mode::Build).unwrap();
    assert_eq!(*traces.0.lock().unwrap(), ["build.jsonnet:3: evaluated"]);
    let request = FetchRequest { evaluation, actions: vec![], policy: None, wait: Duration::ZERO };
    let fetch = || machine.fetch(&store, &machine.plan_fetch(&store, &request, |_| {})?, |_| {});
    assert_matches!(fetch(), Err(Error::Package(PackageError::Pending)));

    let (node, _) = machine.connect(&store, machine::Reach::LocalNetwork).unwrap();
    assert!(node.is_none(), "the machine is offline");

    let mut strict = machine.default_request();
    strict.policy = Some("local-only".into());
    assert_eq!(machine.call(strict).chosen_policy().unwrap(), Some("local-only".into()));
    assert_eq!(machine.chosen_policy().unwrap(), None, "a request affects only its call");

    let publish = || {
        machine.publish(&store, machine.draft_package(&project, "tool")?, PublishOptions::default())
    };
    let nar = publish().unwrap().0.package.unwrap().output.nar;
    assert_matches!(publish(), Err(Error::Publish(PublishError::Taken { .. })));
    fetch().unwrap();

    let request = InstallRequest { attributes: vec!["self/tool".into()], ..Default::default() };
    for expected in [&["read the variable EDITOR"][..], &[]] {
        let plan = machine.plan_install(&request).unwrap();
        let asked = plan.commands().flat_map(|(_, new)| new).map(ToString::to_string);
        assert_eq!(Vec::from_iter(asked), expected);
        assert_eq!(machine.install(plan, &BuildOptions::default()).unwrap().after["tool"].nar, nar);
    }
    nar.to_string()
}
