//! Gets the output that contains a program, and compiles the program to machine code.

use std::{path::PathBuf, sync::Arc};

use eval::Evaluation;
use exec::{Limits, Modules};
use protocol::{id::NarHash, name::Name, output::Outputs, wrapper::Wrapper};
use run::program::{self, ProgramError};
use store::{Archive, Store};
use trust::verdict::Outcome;

use crate::machine::{
    BuildOptions, Call, Event, PackageError, PackageOrigin, Project, Reach, Result, choose_output,
    label, single_root,
};

/// An output that should contain a program.
#[derive(Clone)]
pub struct Package {
    /// The name to show in messages.
    pub label: String,
    /// The name of the derivation.
    pub name: Name,
    pub nar: NarHash,
    /// The `mainProgram` set by the package author.
    pub main: Option<String>,
}

/// A program that is ready to run.
pub struct Compiled {
    /// The file containing the machine code.
    pub code: PathBuf,
    /// The path of the program in the output.
    pub path: String,
    pub wrapper: Option<Wrapper>,
    /// The hash of the module.
    pub module: blake3::Hash,
}

impl Call {
    /// Downloads or builds the only root of an evaluation.
    #[doc(hidden)]
    pub fn build_package_from(
        &self,
        store: &Arc<Store>,
        origin: &PackageOrigin,
        evaluation: &Evaluation,
        options: &BuildOptions,
    ) -> Result<Package> {
        let root = single_root(evaluation, "")?;
        let label = label(root);
        let realised = self.download_or_build(store, origin, evaluation, options)?;

        let outputs = realised.roots.get(&root.derivation).map(|(_, outputs)| outputs);
        let nar = choose_output(outputs.unwrap_or(&Outputs::new()), root.output.as_ref())?;
        Ok(Package { label, name: root.name.clone(), nar, main: root.main.clone() })
    }

    /// Returns the output of an action, which must be accepted and in the store. Downloading is
    /// left to `assize fetch`, because the user must check the sources listed by that command.
    pub fn accepted_package(&self, store: &Arc<Store>, id: &str) -> Result<Package> {
        let action = self.find_action(store, &Project::default(), id)?;
        let (node, _local) = self.node(store, Reach::Peers)?;
        let trust = self.judgement(store, None)?;
        let judged = self.judge_provenance(store, node, &trust, action)?;

        for (action, verdict) in
            judged.verdicts.iter().filter(|(_, verdict)| verdict.reasoning.alarm)
        {
            self.machine.notify(Event::Alarm { action, verdict });
        }
        self.machine.report_provenance(store, &trust, &judged)?;

        let Some(outputs) = &judged.outputs else {
            let is_disputed =
                judged.open_verdicts().values().any(|verdict| verdict.outcome == Outcome::Disputed);
            return Err(PackageError::NotAccepted { action, is_disputed }.into());
        };
        let nar = choose_output(outputs, None)?;
        if !store.contains(&nar) {
            return Err(PackageError::NotStored(action).into());
        }
        Ok(Package { label: id.into(), name: Name::unknown(), nar, main: None })
    }

    /// Compiles the program at the path `chosen`, or else the main program.
    pub fn compile(
        &self,
        package: &Package,
        store: &Arc<Store>,
        chosen: Option<&str>,
        limits: Limits,
    ) -> Result<Compiled> {
        let label = &package.label;
        store.check_nar(&package.nar)?;
        let archive = store.open_nar(&package.nar)?;

        let path = match chosen {
            Some(path) => path.to_owned(),
            None => main_program(package, &archive)?,
        };
        let (wasm, wrapper) = program::resolve(&archive, &path).map_err(|error| match error {
            ProgramError::NoFile(_) => PackageError::NoProgram {
                label: label.clone(),
                error,
                programs: program::executables(&archive),
            },
            source => PackageError::Program { label: label.clone(), source },
        })?;

        let compiling = self
            .machine
            .frontend
            .compiling(if path.is_empty() { label } else { &path }, wasm.len());
        let builder =
            self.machine.builder(store).with_baseline(self.machine.config()?.uses_baseline());
        let memory = limits.process_memory();
        let code = builder.modules().compiled(wasm, memory, limits.code(), compiling);
        let code = self
            .block_on(code)?
            .map_err(|source| PackageError::Module { label: label.clone(), source })?;
        Ok(Compiled { code, path, wrapper, module: Modules::hash(wasm) })
    }
}

/// Returns the path of the program that the package declares, or else of the likeliest one.
fn main_program(package: &Package, archive: &Archive) -> Result<String> {
    if let Some(path) =
        package.main.clone().or_else(|| program::guess(archive, package.name.as_str()))
    {
        return Ok(path);
    }

    // If no executable is WebAssembly, asking the user to choose one would not help. Returning any
    // of them leads to the error that explains the real problem.
    let mut programs = program::executables(archive);
    if !programs.iter().any(|path| is_wasm(archive, path))
        && let Some(native) = programs.pop()
    {
        return Ok(native);
    }
    Err(PackageError::NoMainProgram { label: package.label.clone(), programs }.into())
}

/// Returns `true` if a path leads to a WebAssembly module, which a broken wrapper does not.
fn is_wasm(archive: &Archive, path: &str) -> bool {
    program::resolve(archive, path).is_ok_and(|(content, _)| content.starts_with(b"\0asm"))
}
