//! Recognizes the steps of `packages.sh`, and turns all steps into functions of the shell.

use protocol::{
    derivation::Step,
    name::{GuestPath, Name},
};

/// The directory of the files that `commands.sh` shares with the worker.
pub(super) const STATE: &str = "/tmp/.shell";

const BUSYBOX: &str = "/in/shell/busybox.wasm";

/// The arguments of `sh.step`.
pub struct Script<'s> {
    pub name: &'s str,
    pub text: &'s str,
}

impl<'s> Script<'s> {
    pub fn from_step(step: &'s Step) -> Option<Self> {
        let [_, _, _, name, text] = &step.args[..] else { return None };
        (step.run.as_str() == BUSYBOX).then_some(Self { name, text })
    }
}

/// Returns the name of a step such as `buildPhase`.
pub fn phase(step: &Step) -> Option<&str> {
    let name = Script::from_step(step)?.name;
    (name.ends_with("Phase") && name.bytes().all(|byte| byte.is_ascii_alphabetic())).then_some(name)
}

pub fn shell_input() -> Name {
    Name::new("shell").expect("the name is valid")
}

pub(super) fn script(text: &str) -> Step {
    let run = GuestPath::new(BUSYBOX).expect("the path is valid");
    let args = ["sh", "-c", text].map(String::from).into();
    Step { run, args, stdin: None, stdout: None, cwd: None }
}

/// The guest's shell is the same on every system, unlike that of `platform::shell`.
pub(super) fn quote(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Returns the definitions of `_step_1`, `_step_2` and so on, of the phases, and of `steps`.
pub(super) fn functions(steps: &[Step]) -> String {
    let mut definitions = String::new();
    let mut listing = String::new();
    for (number, step) in (1..).zip(steps) {
        definitions += &format!("_step_{number}() ( {} )\n", command(step));
        if let Some(name) = phase(step) {
            definitions += &format!("{name}() {{ step {number}; }}\n");
        }
        listing += &format!("{number}  {}\n", describe(step).replace('\n', "\n     "));
    }
    definitions + &format!("steps() {{ printf %s {}; }}\n", quote(&listing))
}

/// Returns a script with its name, or a program with its arguments.
pub fn describe(step: &Step) -> String {
    match Script::from_step(step) {
        Some(Script { name, text }) => format!("{name}: {}", text.trim_end()),
        None => format!("{} {}", step.run, step.args.get(1..).unwrap_or_default().join(" ")),
    }
}

fn command(step: &Step) -> String {
    let path = |path: &GuestPath| quote(path.as_str());
    let directory = step.cwd.as_ref().map_or("/".into(), path);
    let stdin = step.stdin.as_ref().map_or(format!("{STATE}/stdin"), path);
    let redirection = step.stdout.as_ref().map(path).map_or(String::new(), |file| {
        format!("/bin/mkdir -p \"$(/bin/dirname {file})\" && exec >{file} &&")
    });
    let mut words = step.args.iter().map(|word| quote(word));
    let name = words.next().unwrap_or_else(|| path(&step.run));
    let arguments = Vec::from_iter(words).join(" ");
    let program = path(&step.run);
    format!("command cd {directory} && {redirection} exec -a {name} {program} {arguments} <{stdin}")
}
