//! The story of plain `assize demo`, in which members lie, contradict themselves and copy.

use std::{fs, path::Path, time::Instant};

use node::attest;
use protocol::{
    evidence::Evidence,
    feed::Head,
    statement::{Body, Statement},
};
use report::{
    exit::{CliError, Code},
    output::{Style, duration},
};

use super::{
    club::Club,
    machine::Built,
    screen::{chapter, print_line, show_command},
};

/// The demo's project files. Building these packages requires no downloads.
const PROJECT_FILES: [(&str, &[u8]); 4] = [
    (
        "build.jsonnet",
        b"(import 'numbers.libsonnet')(import 'assize.libsonnet', (import 'assize.libsonnet').source('wat.wasm'))\n",
    ),
    ("numbers.libsonnet", include_bytes!("../../../../packages/numbers/numbers.libsonnet")),
    ("numbers.wat", include_bytes!("../../../../packages/numbers/numbers.wat")),
    ("wat.wasm", include_bytes!("../../../../packages/stage0/seeds/wat.wasm")),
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
    ("clang.libsonnet", include_bytes!("../../../../packages/clang.libsonnet")),
    ("hello/hello.libsonnet", include_bytes!("../../../../packages/hello/hello.libsonnet")),
    ("hello/hello.c", include_bytes!("../../../../packages/hello/hello.c")),
    ("files.wasm", include_bytes!("../../../../packages/stage0/seeds/files.wasm")),
    ("unpack.wasm", include_bytes!("../../../../packages/stage0/seeds/unpack.wasm")),
];

pub(super) fn play(club: &Club, with_clang: bool) -> Result<(), CliError> {
    let begun = Instant::now();
    write_files(&club.project, &PROJECT_FILES)?;
    if with_clang {
        write_files(&club.project, &CLANG_FILES)?;
    }

    print_line("A group has three members. Each has a key, and runs a node:")?;
    print_line("")?;
    for member in club.members() {
        print_line(&format!("  {:<6} {}", member.name, member.key()?))?;
    }

    let first = if with_clang { "hello" } else { "numbers" };
    let link = club.found(".", first)?;
    club.admit(&club.bob, &link)?;
    club.admit(&club.carol, &link)?;

    club.agree(first, &link)?;
    let squares = club.lie()?;
    club.equivocate(&squares)?;
    club.copy()?;
    club.stop()?;
    club.end(begun)
}

fn write_files(project: &Path, files: &[(&str, &[u8])]) -> Result<(), CliError> {
    for (name, content) in files {
        let path = project.join(name);
        fs::create_dir_all(path.parent().unwrap_or(project))?;
        fs::write(path, content)?;
    }
    Ok(())
}

impl Club {
    fn agree(&self, first: &str, link: &str) -> Result<(), CliError> {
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
        show_command(&self.dave, &["join", link, "--yes"], |line| {
            line.starts_with(['F', 'T', ' ', 'j'])
        })?;
        show_command(&self.dave, &["install", first], |line| line.starts_with(['✔', 'i']))?;
        show_command(&self.dave, &["why", first], |line| {
            line.contains("accepted") || line.contains("agrees")
        })
    }

    /// Carol signs the output of another package.
    fn lie(&self) -> Result<Built, CliError> {
        chapter(3, "Alice and Bob build `squares`. Carol lies: she signs a list of primes.")?;
        let squares = self.alice.build("squares")?;
        self.bob.build("squares")?;
        self.carol.sign_falsely(squares.action, self.carol.build("primes")?.nar)?;
        self.members().iter().try_for_each(|member| self.spread(member))?;
        show_command(&self.dave, &["fetch", "squares"], |_| false)?;
        print_line(
            "  Dave does not download disputed outputs. Builds are deterministic, so he can find out who is right by building the package himself.",
        )?;
        self.dave.build("squares")?;
        self.dave.ok(&["audit", "diff", "squares"])?;
        show_command(&self.dave, &["why", "squares"], |line| {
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
        let body = Body::Built(self.bob.attestation(squares.action, squares.nar)?);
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
        self.alice.wait("receive the evidence", || {
            Ok(self.alice.ok(&["audit", "list"])?.out.contains("equivocation"))
        })?;
        show_command(&self.dave, &["why", "squares"], |line| line.contains("not counted"))?;
        print_line(
            "  Both statements are signed, and both claim to be the same entry in her feed. Every member keeps this evidence and passes it on.",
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
        print_line(
            "  builds the same package can check the execution proofs of all others. Dave does:",
        )?;
        self.dave.build("cubes")?;
        show_command(&self.dave, &["why", "cubes"], |line| {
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

    fn end(&self, begun: Instant) -> Result<(), CliError> {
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
            duration(begun.elapsed())
        ))
    }
}
