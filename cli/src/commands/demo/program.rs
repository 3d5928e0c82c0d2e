//! The story of `assize demo PACKAGE`: a user gets a real program by quorum, and a member who has
//! changed it is caught.

use std::time::Instant;

use node::{
    config::Settings,
    machine::{Call, Project},
};
use protocol::{id::NarHash, name::Name, nar::Node};
use report::{
    exit::{CliError, Code},
    output::duration,
};
use serde_json::json;

use super::{
    club::Club,
    machine::{Built, Machine},
    screen::{heading, print_line, show_command, transcript},
    tampering,
};

/// The arguments that are tried in turn if the user gives none. No option suits all programs.
const USUAL_ARGS: [&[&str]; 4] = [&["--version"], &["-v"], &["--help"], &[]];

/// Maximum number of lines that are shown of the program's output.
const OUTPUT_LINES_MAX: usize = 3;

const CHOICE_HINT: &str = "choose a small program, as in `assize demo lua`";

pub(super) struct Story {
    package: String,
    args: Vec<String>,
    /// The user's own settings.
    settings: Settings,
}

/// The program that Dave has installed.
struct Program {
    command: Name,
    /// The path of the module in the package's output.
    path: String,
}

impl Story {
    pub(super) fn new(call: &Call, package: String, args: Vec<String>) -> Result<Self, CliError> {
        let (entry, _) = call.within_store().describe(&Project::builtin(), &package)?;
        if entry.about.prebuilt.is_some() {
            let message = format!("`{package}` is prebuilt, so no node can build it from source");
            return Err(CliError::new(Code::Usage, message).hint(CHOICE_HINT));
        }

        let (_, settings) = call.machine.settings()?;
        Ok(Self { package, args, settings })
    }

    pub(super) fn play(&self, club: &Club) -> Result<(), CliError> {
        let begun = Instant::now();
        self.configure(club)?;
        print_line(
            "Alice, Bob and Carol run the nodes of a group, in which two of three must agree.",
        )?;
        let link = club.alice.with_progress(|| club.found("builtin", &self.package))?;

        self.build(club, &link)?;
        let program = self.install(&club.dave, &link)?;
        self.run(&club.dave, &program)?;
        self.tamper(club, &program)?;
        self.refuse(&club.dave)?;
        self.audit(club)?;

        club.stop()?;
        print_line(&format!(
            "Finished in {}. Dave has never run Carol's copy.",
            duration(begun.elapsed())
        ))
    }

    fn configure(&self, club: &Club) -> Result<(), CliError> {
        let builder = json!({
            // The sources may only be reachable through the user's mirrors.
            "fetch": self.settings.get("fetch").unwrap_or(&json!({})),
            // With a baseline, clang would be compiled twice.
            "baselineCompiler": false,
            // The built-in set is no foreign code, so a system without a process sandbox will do.
            "buildUnconfined": true,
            "watch": { "jobs": platform::priority::processors() },
        });
        club.alice.configure(builder.clone())?;
        club.bob.configure(builder)?;

        club.carol.configure(json!({ "watch": { "secondsPerDay": 0 } }))?;
        club.dave.configure(json!({ "baselineCompiler": false }))
    }

    fn build(&self, club: &Club, link: &str) -> Result<(), CliError> {
        heading(
            1,
            &format!("Two nodes build {} from source, which can take some minutes.", self.package),
        )?;
        self.await_build(&club.alice)?;

        // Bob begins only now, so that he finds the machine code of the compiler in the cache.
        club.admit(&club.bob, link)?;
        self.await_build(&club.bob)?;

        club.admit(&club.carol, link)?;
        club.spread(&club.alice)?;
        club.spread(&club.bob)
    }

    fn await_build(&self, member: &Machine) -> Result<(), CliError> {
        let begun = Instant::now();
        member.with_progress(|| member.wait_for_build())?;
        let took = duration(begun.elapsed());

        let Built { nar, .. } = member.build(&self.package)?;
        print_line(&format!("  {:<6} {nar}  {took}", member.name))
    }

    fn install(&self, dave: &Machine, link: &str) -> Result<Program, CliError> {
        heading(
            2,
            "Dave joins with the group's link. He downloads the program, and builds nothing.",
        )?;
        dave.ok(&["join", link, "--yes"])?;
        show(dave, &["install", &self.package, "--yes"], |line| line.starts_with("installed"))
            .map_err(|error| error.hint(CHOICE_HINT))?;
        show(dave, &["why", &self.package], |line| line.contains("the same bytes"))?;

        let installed = dave.json(&["list", "--offline"])?;
        let program = installed.as_object().and_then(|programs| {
            let (command, program) =
                programs.get_key_value(&self.package).or(programs.iter().next())?;
            Some(Program { command: command.parse().ok()?, path: program["path"].as_str()?.into() })
        });
        program.ok_or_else(|| self.unsuitable())
    }

    fn run(&self, dave: &Machine, program: &Program) -> Result<(), CliError> {
        let command = program.command.as_str();
        let mut args = Vec::from_iter(self.args.iter().map(String::as_str));
        if args.is_empty() {
            let works =
                |args: &&[&str]| dave.launch(command, args).is_ok_and(|ran| ran.status.success());
            args.extend(USUAL_ARGS.into_iter().find(works).unwrap_or_default());
        }

        let ran = dave.launch(command, &args)?;
        let failure = (!ran.status.success()).then(|| format!("[{}]", ran.status));
        let text = ran.text();
        let lines = text.lines().filter(|line| !line.trim().is_empty()).take(OUTPUT_LINES_MAX);
        transcript(dave, command, &args, lines.chain(failure.as_deref()))
    }

    fn tamper(&self, club: &Club, program: &Program) -> Result<(), CliError> {
        heading(3, "Carol changes one instruction, and signs that copy as her build.")?;
        let genuine = club.carol.fetch(&self.package)?;
        let nar = self.add_changed_copy(&club.carol, &genuine.nar, &program.path)?;

        club.carol.sign_falsely(genuine.action, nar)?;
        club.spread(&club.carol)?;
        print_line(&format!("  {:<6} {nar}", club.carol.name))
    }

    fn add_changed_copy(
        &self,
        carol: &Machine,
        nar: &NarHash,
        path: &str,
    ) -> Result<NarHash, CliError> {
        let store = carol.store()?;
        let archive = store.open_nar(nar)?;
        let mut bytes = archive.bytes().to_vec();

        let file = archive.index().lookup(path.as_bytes(), &bytes);
        let Some(Node::File { at, len, .. }) = file.map(|file| archive.index().node_of(file))
        else {
            return Err(self.unsuitable());
        };
        let module = &mut bytes[at as usize..][..len as usize];
        tampering::change_instruction(module).ok_or_else(|| self.unsuitable())?;

        let copy = store
            .add_archive(&bytes[..], None, u64::MAX)
            .map_err(|error| CliError::from_error(Code::Failed, &error))?
            .hash;
        store.share(None, [&copy]).map_err(|error| CliError::from_error(Code::Failed, &error))?;
        Ok(copy)
    }

    fn refuse(&self, dave: &Machine) -> Result<(), CliError> {
        heading(4, "One vote against is enough to stop Dave's next download.")?;
        show_command(dave, &["fetch", &self.package], |line| line.starts_with('✘'))
    }

    fn audit(&self, club: &Club) -> Result<(), CliError> {
        heading(5, "The audit finds the change, and one more build shows who has lied.")?;
        show(&club.dave, &["audit", "diff", &self.package], |line| {
            ["-", "+", "function"].iter().any(|start| line.trim_start().starts_with(start))
        })?;
        show(&club.alice, &["audit", "reproduce", &self.package, "--times", "1"], |line| {
            line.contains(": got ")
        })
    }

    fn unsuitable(&self) -> CliError {
        CliError::new(
            Code::Failed,
            format!("`{}` has no program that Carol can change", self.package),
        )
        .hint(CHOICE_HINT)
    }
}

/// Runs a command that must succeed, and prints the lines for which `is_shown` is `true`.
fn show(machine: &Machine, args: &[&str], is_shown: impl Fn(&str) -> bool) -> Result<(), CliError> {
    let text = machine.ok(args)?.text();
    transcript(machine, "assize", args, text.lines().filter(|line| is_shown(line)))
}
