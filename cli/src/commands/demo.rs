//! `assize demo`: runs a real group on this machine to show why verified builds matter.
//!
//! Simulates four machines, each with its own store and key. Their nodes communicate on
//! the loopback interface. The demonstration shows the output of real commands. Only
//! the false statements are signed by calling library functions, because no command can sign a lie.

mod machine;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::mpsc::{self, Sender},
    time::Instant,
};

use node::attest;
use platform::paths::Real as _;
use protocol::{
    evidence::Evidence,
    feed::Head,
    id::{ActionId, NarHash},
    name::Name,
    output::{Output, Outputs},
    statement::{Attestation, Body, Statement},
};
use report::{
    exit::{CliError, Code},
    output::{self, Style, duration},
};

use self::machine::{Built, Machine, Node};
use crate::context::Context;

/// The demo's project files. Building these packages requires no downloads.
const PROJECT_FILES: [(&str, &[u8]); 4] = [
    (
        "build.jsonnet",
        b"(import 'numbers.libsonnet')(import 'assize.libsonnet', (import 'assize.libsonnet').source('wat.wasm'))\n",
    ),
    ("numbers.libsonnet", include_bytes!("../../../packages/numbers/numbers.libsonnet")),
    ("numbers.wat", include_bytes!("../../../packages/numbers/numbers.wat")),
    ("wat.wasm", include_bytes!("../../../packages/stage0/seeds/wat.wasm")),
];

/// Additional project files for a C program. Building it requires clang, which must be downloaded.
const CLANG_FILES: [(&str, &[u8]); 6] = [
    (
        "build.jsonnet",
        b"local assize = import 'assize.libsonnet';
local stage0 = { files: assize.source('files.wasm'), unpack: assize.source('unpack.wasm') };
local tools = assize.tools(stage0.files, stage0.unpack);
local compiler = (import 'clang.libsonnet')(assize, stage0, tools);
local cc = assize.c { clang:: compiler.clang, sysroot:: compiler.sysroot, tools:: tools, module:: 'llvm.core.wasm' };
(import 'numbers.libsonnet')(assize, assize.source('wat.wasm')) + { hello: (import 'hello/hello.libsonnet')(assize, { cc: cc }) }
",
    ),
    ("clang.libsonnet", include_bytes!("../../../packages/clang.libsonnet")),
    ("hello/hello.libsonnet", include_bytes!("../../../packages/hello/hello.libsonnet")),
    ("hello/hello.c", include_bytes!("../../../packages/hello/hello.c")),
    ("files.wasm", include_bytes!("../../../packages/stage0/seeds/files.wasm")),
    ("unpack.wasm", include_bytes!("../../../packages/stage0/seeds/unpack.wasm")),
];

/// Join a group, and see what happens when builders agree, lie and copy
///
/// Runs a group of real nodes on this machine, builds real packages, and removes everything at the
/// end. Does not need a network connection.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize demo"))]
pub(crate) struct Demo {
    /// First build a C program with clang, which downloads the compiler and takes several minutes
    #[arg(long)]
    with_clang: bool,

    /// Keep the stores and the project in this new directory, to practise `assize audit` on them
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
}

/// Creates the directory for `--keep`, and returns its absolute path.
fn create_kept(path: &Path) -> Result<PathBuf, CliError> {
    fs::create_dir(path).and_then(|()| path.real()).map_err(|error| {
        CliError::new(Code::Failed, format!("cannot create `{}`: {error}", path.display()))
            .hint("choose a path that does not exist yet")
    })
}

impl Demo {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        if context.json {
            return Err(CliError::new(Code::Usage, "`assize demo` does not support `--json`"));
        }
        // The directory is removed at the end, even after an error or Ctrl-C.
        let dir = tempfile::Builder::new().prefix("assize-demo-").tempdir()?;
        let kept = self.keep.as_deref().map(create_kept).transpose()?;
        let path = kept.as_deref().unwrap_or(dir.path()).to_owned();
        let (done, ended) = mpsc::sync_channel(1);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        // The nodes stay in this channel, so that this thread can stop them at any time.
        let (started, nodes) = mpsc::channel();
        let story = std::thread::spawn(move || {
            let result = Story::begin(&path, self.with_clang, &started)
                .and_then(|story| story.run_chapters());
            let _ = done.send(());
            result
        });
        let interrupted = runtime.block_on(async {
            let watched = tokio::task::spawn_blocking(move || ended.recv());
            tokio::select! {
                _ = watched => false,
                _ = tokio::signal::ctrl_c() => true,
            }
        });
        nodes.try_iter().for_each(drop);
        if interrupted {
            output::print_error("interrupted");

            let _ = dir.close();
            std::process::exit(130);
        }
        let result = story.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        dir.close()?;
        result?;
        if let Some(kept) = kept {
            context.tell(&format!(
                "to investigate as Dave, run `assize audit list --home ../dave` in `{}`",
                kept.join("project").display()
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// The machines, and the steps of the demonstration.
struct Story {
    alice: Machine,
    bob: Machine,
    carol: Machine,
    dave: Machine,
    begun: Instant,
    first: &'static str,
    link: String,
}

impl Story {
    fn begin(dir: &Path, with_clang: bool, nodes: &Sender<Node>) -> Result<Self, CliError> {
        let begun = Instant::now();
        let project = dir.join("project");
        let files =
            PROJECT_FILES.iter().chain(with_clang.then_some(&CLANG_FILES).into_iter().flatten());
        for (name, content) in files {
            let path = project.join(name);
            fs::create_dir_all(path.parent().unwrap_or(&project))?;
            fs::write(path, content)?;
        }
        let [alice, bob, carol, dave] =
            ["alice", "bob", "carol", "dave"].map(|name| Machine::new(name, dir));
        let first = if with_clang { "hello" } else { "numbers" };
        let mut story = Self {
            alice: alice?,
            bob: bob?,
            carol: carol?,
            dave: dave?,
            begun,
            first,
            link: String::new(),
        };
        story.link = story.found(nodes)?;
        Ok(story)
    }

    fn members(&self) -> [&Machine; 3] {
        [&self.alice, &self.bob, &self.carol]
    }

    /// Starts the group and its nodes, and returns its link.
    fn found(&self, nodes: &Sender<Node>) -> Result<String, CliError> {
        print_line("A group has three members. Each has a key, and runs a node:")?;
        print_line("")?;
        let mut start = format!("group start club --packages . --only {} --yes", self.first);
        for machine in self.members() {
            let name = machine.name;
            let key = machine.key()?;
            print_line(&format!("  {name:<6} {key}"))?;
            start += &format!(" --member {name}={key}");
        }
        let group = self.alice.json(&Vec::from_iter(start.split(' ')))?;
        let link = group["link"].as_str().unwrap_or_default();
        for machine in self.members() {
            if machine.name != self.alice.name {
                machine.ok(&["join", link, "--yes"])?;
            }
            let _ = nodes.send(machine.spawn_node()?);
            machine.wait("start", || Ok(machine.run(&["node", "status"])?.status.success()))?;
        }
        Ok(link.into())
    }

    /// Waits until every member's node has all statements of `author`.
    fn spread(&self, author: &Machine) -> Result<(), CliError> {
        let key = author.key()?;
        let signed = author.store()?.head(&key)?.len();
        self.members().iter().try_for_each(|member| {
            member.wait("receive a vote", || Ok(member.store()?.head(&key)?.len() >= signed))
        })
    }

    fn run_chapters(&self) -> Result<(), CliError> {
        self.agree()?;
        let squares = self.lie()?;
        self.equivocate(&squares)?;
        self.copy()?;
        for member in self.members() {
            member.ok(&["node", "stop"])?;
        }
        self.end()
    }

    fn agree(&self) -> Result<(), CliError> {
        let first = self.first;
        chapter(1, "Three machines build the same package, and get the same bytes.")?;
        for machine in self.members() {
            let Built { nar, took, .. } = machine.build(first)?;
            self.spread(machine)?;
            print_line(&format!(
                "  {:<6} {nar}  {first}  {}",
                machine.name,
                Style::Dim.paint(&duration(took))
            ))?;
        }
        chapter(
            2,
            "Dave joins with one link. He installs what they agree on, and builds nothing.",
        )?;
        self.show_command(&self.dave, &["join", &self.link, "--yes"], |line| {
            line.starts_with(['T', 'W', ' ', 'j'])
        })?;
        self.show_command(&self.dave, &["install", first], |line| line.starts_with(['✔', 'i']))?;
        self.show_command(&self.dave, &["why", first], |line| {
            line.contains("accepted") || line.contains("agrees")
        })
    }

    /// Carol signs the output of another package.
    fn lie(&self) -> Result<Built, CliError> {
        chapter(3, "Alice and Bob build `squares`. Carol lies: she signs a list of primes.")?;
        let squares = self.alice.build("squares")?;
        self.bob.build("squares")?;
        let lie =
            attestation(squares.action, self.carol.build("primes")?.nar, &self.carol.store()?)?;
        self.carol.store()?.append_signed(
            &self.carol.secret()?,
            attest::now(),
            [Body::Built(lie)],
        )?;
        self.members().iter().try_for_each(|member| self.spread(member))?;
        self.show_command(&self.dave, &["fetch", "squares"], |_| false)?;
        print_line(
            "  Dave does not download disputed outputs. Builds are deterministic, so he can find out who is right by building the package himself.",
        )?;
        self.dave.build("squares")?;
        self.dave.ok(&["audit", "diff", "squares"])?;
        self.show_command(&self.dave, &["why", "squares"], |line| {
            ["alice  ", "bob  ", "carol  ", "self  "]
                .iter()
                .any(|who| line.trim_start().starts_with(who))
                || line.starts_with(['✔', '·'])
        })?;
        Ok(squares)
    }

    /// Carol signs two contradictory statements for the same entry of her feed, and sends them to
    /// different people.
    fn equivocate(&self, squares: &Built) -> Result<(), CliError> {
        chapter(4, "Carol regrets her lie, and tells Bob that she never signed it.")?;
        let secret = self.carol.secret()?;
        let store = self.carol.store()?;
        let key = secret.attester();
        let lie = store.head(&key)?.len().saturating_sub(1);
        let mut before = Head::empty(key);
        for signed in store.statements(&key, 0).take(usize::try_from(lie).unwrap_or(usize::MAX)) {
            before = before
                .follow(&signed?)
                .map_err(|error| CliError::from_error(Code::Failed, &error))?;
        }
        let body = Body::Built(attestation(squares.action, squares.nar, &self.bob.store()?)?);
        let other = Statement {
            attester: key,
            seq: before.len(),
            prev: before.last(),
            time: attest::now(),
            body,
        };
        let other =
            other.sign(&secret).map_err(|error| CliError::from_error(Code::Failed, &error))?;
        self.bob.store()?.ingest([Evidence::Statement(other)])?;
        self.alice.wait("receive the proof", || {
            Ok(self.alice.ok(&["audit", "list"])?.contains("equivocation"))
        })?;
        self.show_command(&self.dave, &["why", "squares"], |line| line.contains("not counted"))?;
        print_line(
            "  Both statements are signed, and both claim to be the same entry in her feed. Every member keeps this proof and passes it on.",
        )
    }

    /// Bob signs the result that Alice published, without building it.
    fn copy(&self) -> Result<(), CliError> {
        chapter(
            5,
            "Bob saves himself the work: he signs Alice's result for `cubes` without building it.",
        )?;
        let cubes = self.alice.build("cubes")?;
        self.bob_copies(&cubes)?;

        print_line(
            "  Two agree. But each signature comes with an execution proof, which cannot be copied. Everyone who",
        )?;
        print_line("  builds the same package can check the proofs of all others. Dave does:")?;
        self.dave.build("cubes")?;
        self.show_command(&self.dave, &["why", "cubes"], |line| {
            line.contains("not counted: bob") || line.trim_start().starts_with("alice  ")
        })
    }

    fn bob_copies(&self, cubes: &Built) -> Result<(), CliError> {
        let copied = self
            .alice
            .store()?
            .claims(&cubes.action)?
            .pop()
            .map(|signed| signed.statement().body.clone());
        self.bob.store()?.append_signed(&self.bob.secret()?, attest::now(), copied)?;
        self.spread(&self.bob)
    }

    fn end(&self) -> Result<(), CliError> {
        print_line("")?;
        print_line("  name   signed  result")?;
        for (machine, what) in [
            (&self.alice, "honest: her execution proofs are correct"),
            (
                &self.bob,
                "copied `cubes`: his execution proof is wrong, so this vote does not count",
            ),
            (
                &self.carol,
                "lied, then signed two contradicting statements: her key has lost all its votes",
            ),
        ] {
            let key = machine.key()?;
            let signed = self.dave.store()?.head(&key)?.len();
            print_line(&format!("  {:<6} {signed:>6}  {what}", machine.name))?;
        }
        print_line("")?;
        print_line(&format!(
            "Finished in {}. To join a real group, run `assize join LINK`.",
            duration(self.begun.elapsed())
        ))
    }

    /// Runs a command. Prints the command line, its errors, and the output lines for which `shown`
    /// returns `true`.
    fn show_command(
        &self,
        machine: &Machine,
        args: &[&str],
        shown: impl Fn(&str) -> bool,
    ) -> Result<(), CliError> {
        print_line(&format!(
            "  {}",
            Style::Bold.paint(&format!("{}$ assize {}", machine.name, args.join(" ")))
        ))?;
        let output = machine.run(args)?;
        let out = String::from_utf8_lossy(&output.stdout);
        let err = String::from_utf8_lossy(&output.stderr);
        for line in err.lines().filter(|line| line.starts_with("error") || shown(line)) {
            print_line(&format!("    {}", output::plain(line)))?;
        }
        for line in out.lines().filter(|line| shown(line)) {
            print_line(&format!("    {}", output::plain(line)))?;
        }
        Ok(())
    }
}

fn print_line(line: &str) -> Result<(), CliError> {
    Ok(output::say(line)?)
}

fn chapter(n: usize, title: &str) -> Result<(), CliError> {
    print_line("")?;
    print_line(&Style::Bold.paint(&format!("{n}. {title}")))
}

/// Creates an attestation without an execution proof.
fn attestation(
    action: ActionId,
    nar: NarHash,
    store: &store::Store,
) -> Result<Attestation, CliError> {
    let outputs =
        Outputs::from([(Name::out(), Output { nar, size: store.open_nar(&nar)?.size() })]);
    Ok(Attestation { action, outputs, execution_proof: None, platform: attest::platform() })
}
