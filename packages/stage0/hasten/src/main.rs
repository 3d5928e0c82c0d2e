//! Makes a module from wasm-ld faster, on the assumption that its assertions hold. README.md is the
//! manual.
//!
//! ```text
//! each function, after those that it calls:
//! decode ─▶ prune ─▶ inline ─▶ values, frames ─▶ prune ─▶ encode
//! ```

#![forbid(unsafe_code)]

mod code;
mod decode;
mod effects;
mod encode;
mod frames;
mod inline;
mod module;
mod opcode;
mod prune;
mod values;

use std::{fs, path::Path, process::ExitCode};

use code::{Function, Result};
use decode::Assumptions;
use effects::Effects;
use module::{Body, Module};
use stage0::{
    command::Failure,
    tree::{self, TreeError},
};

const USAGE: &str = "hasten IN.wasm OUT.wasm [--never FUNCTION]... [--zero ADDRESS]...";

/// Maximum number of instructions in a function that is inlined.
const INLINED_MAX: usize = 32;

fn main() -> ExitCode {
    stage0::command::run("hasten", run)
}

fn run(arguments: &[String]) -> std::result::Result<(), Failure> {
    let [from, to, options @ ..] = arguments else { return Err(Failure::Usage(USAGE)) };
    let mut assumptions = Assumptions::default();
    for option in options.chunks(2) {
        match (option[0].as_str(), option.get(1).and_then(|number| number.parse().ok())) {
            ("--never", Some(function)) => assumptions.never_called.push(function),
            ("--zero", Some(address)) => assumptions.zero_bytes.push(address),
            _ => return Err(Failure::Usage(USAGE)),
        }
    }
    let hastened = fs::read(from).map_err(Into::into).and_then(|old| hasten(&old, &assumptions));
    let hastened = hastened.map_err(|error| Failure::Failed(format!("{from}: {error}")))?;
    tree::make_parent(Path::new(to))?;
    Ok(fs::write(to, hastened).map_err(TreeError::at(Path::new(to)))?)
}

fn hasten(bytes: &[u8], assumptions: &Assumptions) -> Result<Vec<u8>> {
    let module = Module::parse(bytes)?;
    let count = module.functions.len();
    let mut known = Known { effects: vec![Effects::ANYTHING; count], small: vec![None; count] };
    let mut bodies = vec![None; count];
    let mut is_begun = vec![false; count];
    let mut tasks = Vec::from_iter(module.roots.iter().rev().map(|root| Task::Begin(*root)));
    while let Some(task) = tasks.pop() {
        match task {
            Task::Begin(index) if index < module.imports || is_begun[index] => {}
            Task::Begin(index) => {
                is_begun[index] = true;
                let function = decode::function(&module, index, assumptions)?;
                let callees =
                    Vec::from_iter(function.callees().filter(|callee| !is_begun[*callee]));
                tasks.push(Task::Finish(index, function.into()));
                tasks.extend(callees.into_iter().rev().map(Task::Begin));
            }
            Task::Finish(index, mut function) => {
                known.effects[index] = known.improve(&mut function);
                let callees = function.callees().collect();
                bodies[index] = Some(Body { bytes: encode::function(&function, bytes), callees });
                known.small[index] = (function.code.len() <= INLINED_MAX).then_some(*function);
            }
        }
    }
    Ok(module.write(&bodies))
}

/// A step of the search through the calls. Their chains are too long for recursion.
enum Task {
    Begin(usize),
    Finish(usize, Box<Function>),
}

/// The knowledge about each finished function.
struct Known {
    effects: Vec<Effects>,
    small: Vec<Option<Function>>,
}

impl Known {
    fn improve(&self, function: &mut Function) -> Effects {
        prune::prune(function, &self.effects);
        // Inlining can hide where a pointer comes from.
        let before = effects::find(function, &self.effects);
        if !inline::calls(function, &self.small) && !function.has_frame() {
            return before;
        }
        frames::rewrite(function, &values::analyze(function));
        prune::prune(function, &self.effects);
        before.intersection(effects::find(function, &self.effects))
    }
}
