//! Machines with nodes in separate processes, on the loopback interface.

use std::{
    io::{BufRead as _, BufReader},
    process::{Child, Command, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use node::{attest, key::Keys, sharing};
use protocol::{
    evidence::Evidence,
    execution_proof::ExecutionProof,
    id::ActionId,
    output::Outputs,
    statement::{Attestation, Body, Statement},
};
use serde_json::Value;
use store::Store;

use crate::{Sandbox, repository};

/// Timeout for a step that takes less than a second on an idle machine.
pub const STEP_TIMEOUT: Duration = Duration::from_mins(3);

/// A store, a project and optionally a running node.
pub struct Machine {
    /// The store and the project.
    pub sandbox: Sandbox,
    /// The node's process, if it is running.
    pub running: Option<Child>,
    log: Option<mpsc::Receiver<String>>,
    /// Additional flags for the node.
    flags: Vec<String>,
    /// The node's network namespace.
    namespace: Option<String>,
    /// The node's memory limit, in MiB.
    memory_limit: Option<u64>,
    /// The node's address, ending in its id. Until the node is first started, this field is empty
    /// or holds the address to listen on.
    pub address: String,
}

impl Machine {
    /// Creates a machine with a project of five packages: three small ones, `a`, `b` and `c`;
    /// `large`, which is 5 MiB; and `small`, which is built from `large`.
    pub fn new(executable: &str) -> Self {
        let sandbox = Sandbox::new(executable).with_compiled(executable, "files");
        let seed = repository().join("packages/stage0/seeds/files.wasm");
        let mut large = vec![0; 5 << 20];
        blake3::Hasher::new().finalize_xof().fill(&mut large);
        sandbox.write("large.bin", large);
        sandbox.write("files.wasm", std::fs::read(seed).expect("the seed")).write(
            "build.jsonnet",
            "local assize = import 'assize.libsonnet';
             local write(name) = assize.derivation({
               name: name, inputs: { files: assize.source('files.wasm') },
               steps: [{ run: '/in/files', args: ['files', 'write', '--json-field', 'text', '/out/text'] }],
               stdin: { text: name },
             });
             local copy(name, of, path) = assize.derivation({
               name: name, inputs: { files: assize.source('files.wasm'), of: of },
               steps: [{ run: '/in/files', args: ['files', 'copy', path, '/out/' + name] }],
             });
             local large = copy('large', assize.source('large.bin'), '/in/of');
             { a: write('a'), b: write('b'), c: write('c'), large: large, small: copy('small', large, '/in/of') }",
        );
        Self {
            sandbox,
            running: None,
            log: None,
            flags: vec![],
            namespace: None,
            memory_limit: None,
            address: String::new(),
        }
    }

    /// Adds a flag for the node.
    pub fn with_flag(mut self, flag: &str) -> Self {
        self.flags.push(flag.to_owned());
        self
    }

    /// Sets the address that the node listens on.
    pub fn with_address(mut self, listen: &str) -> Self {
        listen.clone_into(&mut self.address);
        self
    }

    /// Runs the node in a network namespace, where it listens on `listen`.
    pub fn in_namespace(mut self, namespace: &str, listen: &str) -> Self {
        self.namespace = Some(namespace.to_owned());
        self.with_address(listen)
    }

    /// Limits the node's memory.
    pub fn with_memory_limit(mut self, mib: u64) -> Self {
        self.memory_limit = Some(mib);
        self
    }

    /// Starts the node. After a restart, it listens on the same address as before.
    pub fn start(mut self) -> Self {
        let listen = match self.address.split_once("/p2p/") {
            Some((address, _)) => address.to_owned(),
            // Another test could take an unreserved port while the node is down.
            None if self.address.is_empty() => {
                format!("/ip4/127.0.0.1/tcp/{}", crate::reserve_address().port())
            }
            None => self.address.clone(),
        };
        let mut command =
            self.sandbox.command(["node", "run", "--no-mdns", "--json", "--listen", &listen]);
        command.args(&self.flags);
        if let Some(namespace) = &self.namespace {
            command = wrap(&["ip", "netns", "exec", namespace], &command);
        }
        if let Some(mib) = self.memory_limit {
            // Set only the soft limit, because the node's child processes set their own limits.
            command = wrap(&["prlimit", &format!("--data={}:", mib << 20)], &command);
        }
        let mut child = command.stdout(Stdio::null()).spawn().expect("the program starts");
        let lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
        let (to, log) = mpsc::channel();
        thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| to.send(line)));
        (self.running, self.log) = (Some(child), Some(log));
        let listening = self.wait_for_event("listening");
        self.address = listening["address"].as_str().expect("an address").to_owned();
        self
    }

    /// Waits for an event in the node's log, and returns its data.
    pub fn wait_for_event(&self, event: &str) -> Value {
        let log = self.log.as_ref().expect("the node was started");
        let end = Instant::now() + STEP_TIMEOUT;
        let mut last = String::new();
        loop {
            let line = log.recv_timeout(end.saturating_duration_since(Instant::now()));
            last = line.unwrap_or_else(|error| panic!("no `{event}`: {error}, after {last}"));
            let line: Value = serde_json::from_str(&last).unwrap_or_default();
            if line["data"]["event"] == event {
                return line["data"].clone();
            }
        }
    }

    /// Returns this machine's attester key.
    pub fn key(&self) -> String {
        self.sandbox.ok(["key", "show"]).trim().to_owned()
    }

    /// Adds the key of `other` to the roster under the given name.
    pub fn trust(&self, name: &str, other: &Self) {
        self.sandbox.ok(["trust", "add", name, &other.key()]);
    }

    /// Opens the store the same way a command does.
    pub fn store(&self) -> Store {
        Store::open(self.sandbox.home(), |_| true).expect("the store")
    }

    /// Attests that an action produced these outputs, whether or not that is true, and shares them.
    pub fn attest(
        &self,
        action: ActionId,
        outputs: Outputs,
        execution_proof: Option<ExecutionProof>,
    ) {
        let store = self.store();
        let key = Keys::new(store.home()).load().expect("the key").expect("a key");
        match store.action(&action).expect("the index") {
            Some(action) => sharing::share(&store, &action, &outputs).expect("shared"),
            None => {
                store.share(None, outputs.values().map(|output| &output.nar)).expect("shared");
            }
        }
        let built = Attestation { action, outputs, execution_proof, platform: attest::platform() };
        store
            .append_signed(&key, attest::now(), [Body::Built(built)])
            .expect("the statement was signed");
    }

    /// Signs a conflicting version of this machine's first statement.
    pub fn equivocate(&self) {
        let own = self.key().parse().expect("a key");
        let store = self.store();
        let first = store.statements(&own, 0).next().expect("a statement").expect("the feed");
        let key = Keys::new(store.home()).load().expect("the key").expect("a key");
        let second = Statement { time: 1, ..first.statement().clone() }.sign(&key);
        store.ingest([Evidence::Statement(second.expect("a signature"))]).expect("the store");
    }

    /// Fetches an attribute with one attempt, as a user does.
    #[track_caller]
    pub fn assert_fetches(&self, attribute: &str, nar: &str) {
        assert_eq!(self.sandbox.json(&["fetch", attribute])[0]["nar"], nar);
    }

    pub fn kill(&mut self) {
        if let Some(mut child) = self.running.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Waits until `assize why` exits with `code` for this attribute, and returns its output.
    pub fn wait_for_verdict(&self, attribute: &str, code: i32) -> String {
        let end = Instant::now() + STEP_TIMEOUT;
        loop {
            let output = self.sandbox.run(["why", attribute]);
            if output.code == code {
                return output.out;
            }
            assert!(
                Instant::now() < end,
                "{attribute}: exit code {}, expected {code}\n{}{}the node's log:\n{}",
                output.code,
                output.out,
                output.err,
                Vec::from_iter(self.log.iter().flat_map(mpsc::Receiver::try_iter)).join("\n")
            );
            thread::sleep(Duration::from_millis(100));
        }
    }
}

/// Returns a command that runs `command` under the wrapper `program`.
fn wrap(program: &[&str], command: &Command) -> Command {
    let mut wrapped = Command::new(program[0]);
    wrapped.args(&program[1..]).arg(command.get_program()).args(command.get_args());
    wrapped.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    if let Some(directory) = command.get_current_dir() {
        wrapped.current_dir(directory);
    }
    wrapped.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    wrapped
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.kill();
        // A node that was started in the background is not in `running`.
        if self.sandbox.home().join("node.sock").exists() {
            let _ = self.sandbox.run(["node", "stop"]);
        }
    }
}
