//! Judges the packages of a Cargo project by the crates that are compiled with them.

use std::{collections::BTreeSet, io};

use cargo_plan::{
    Outline, Platform,
    modules::{self, Module},
    project::locked_version,
};
use eval::{Mode, Request};

use super::{
    Reason, Remark,
    families::{BUNDLERS, Bundler, FAMILIES, Family, Function, JAVASCRIPT, NATIVE},
    quoted,
    scripts::{self, Command, Script, Tool},
    snapshot::{Snapshot, join},
};
use crate::{
    machine::{Call, Error, PackageOrigin, Result, purpose::Purpose},
    template,
};

/// A package that may be meant for a WebAssembly host.
pub(super) struct Candidate {
    pub(super) module: Module,
    pub(super) bundler: Option<&'static Bundler>,
    /// The script in which Cargo builds the library for WebAssembly.
    script: Option<Script>,
    /// The crates that are compiled with the package, or `None` if they are unknown.
    compiled: Option<BTreeSet<String>>,
}

/// The strength of the signs that a package is meant for a WebAssembly host.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Signs {
    /// The package is native code, or an ordinary program.
    Against,
    None,
    /// A setting mentions a target, but may be meant for another package.
    Weak,
    Strong,
}

impl Candidate {
    fn is_direct(&self, name: &str) -> bool {
        self.module.dependencies.contains_key(name)
    }

    pub(super) fn command(&self) -> Option<&Command> {
        self.script.as_ref()?.commands.first()
    }

    fn named_target(&self) -> Option<Platform> {
        let Module { is_configured, target, mentioned_target, .. } = self.module;
        // A program is built for WASI, even if its workspace also has modules.
        let mentioned = mentioned_target.filter(|_| self.module.is_library);
        let scripted = self.command().and_then(Command::platform);
        scripted.or(is_configured.then_some(target)).or(mentioned)
    }

    fn is_for_browser(&self) -> bool {
        self.bundler.is_some() || self.module.is_configured && !has_wasi(self.module.target)
    }

    /// Returns the family of a direct dependency, or else of any compiled crate.
    pub(super) fn family(&self) -> Option<Family> {
        let is_possible = |family: &Family| match family.function {
            Function::WasmPack if self.module.is_library => {
                self.is_direct(family.sign) || !self.named_target().is_some_and(has_wasi)
            }
            Function::WasmPack => self.is_for_browser(),
            // The other programs in the workspace of a contract are tools for its developers.
            _ => self.module.is_library || family.is_component(),
        };
        let is_compiled = |family: &Family| match &self.compiled {
            Some(names) => names.contains(family.sign),
            None => self.is_direct(family.sign),
        };
        let families = FAMILIES.into_iter().filter(is_possible).filter(is_compiled);
        let found = families.min_by_key(|family| !self.is_direct(family.sign));
        found.or(self.bundler.map(|_| JAVASCRIPT))
    }

    /// Returns the feature that enables the direct dependency which reveals the family.
    pub(super) fn feature(&self) -> Option<String> {
        let found = FAMILIES.iter().find_map(|family| self.module.dependencies.get(family.sign));
        found?.clone().filter(|_| self.module.is_library)
    }

    pub(super) fn function(&self) -> Function {
        match self.family().map_or(Function::Modules, |family| family.function) {
            Function::Modules if !self.module.is_library => Function::Workspace,
            function => function,
        }
    }

    pub(super) fn target(&self) -> Platform {
        let usual = if self.module.is_library { Platform::Unknown } else { Platform::Wasip1 };
        match self.family() {
            Some(family) if family.function == Function::Modules && !family.is_component() => {
                self.named_target().unwrap_or(family.target)
            }
            Some(family) => family.target,
            None => self.named_target().unwrap_or(usual),
        }
    }

    pub(super) fn reason(&self) -> Reason {
        match self.family() {
            Some(Family { sign, host, .. }) => Reason::Crate { name: sign, host },
            None if let Some(script) = &self.script => Reason::Script { file: script.path.clone() },
            None if self.named_target().is_some() => Reason::Settings,
            None => Reason::Guess,
        }
    }

    pub(super) fn signs(&self) -> Signs {
        let is_web = self.is_for_browser() || self.is_direct(JAVASCRIPT.sign);
        match self.family() {
            Some(family) if !self.module.is_library && family.is_component() => Signs::Weak,
            // Libraries for dates and random numbers bring wasm-bindgen to code for any host.
            Some(family) if family.function != Function::WasmPack || is_web => Signs::Strong,
            _ if !self.module.is_library => Signs::Against,
            _ if NATIVE.iter().any(|name| self.is_direct(name)) => Signs::Against,
            _ if self.module.is_configured || self.script.is_some() => Signs::Strong,
            _ if self.named_target().is_some() => Signs::Weak,
            _ => Signs::None,
        }
    }

    /// Returns the expression for the names of the compiled crates.
    fn probe(&self) -> String {
        format!(
            "packages.rust.compiledCrates({{ src: assize.source('.'), directory: {}, packages: [{}], \
             features: {}, target: {} }})",
            quoted(&self.module.workspace),
            quoted(&self.module.name),
            quoted(
                self.command()
                    .map_or(Vec::from_iter(self.feature()), |command| command.features.clone())
            ),
            quoted(self.target()),
        )
    }
}

fn has_wasi(target: Platform) -> bool {
    matches!(target, Platform::Wasip1 | Platform::Wasip2)
}

/// Returns the libraries and the programs of a project, with the crates that each needs.
pub(super) fn find(
    call: &Call,
    snapshot: &mut Snapshot,
    outline: &Outline,
    inside: Option<&str>,
    remarks: &mut Vec<Remark>,
) -> Result<Vec<Candidate>> {
    let mut candidates = Vec::new();
    let all = match inside {
        Some(directory) => modules::candidate_in(outline, directory).map(|module| vec![module]),
        None => modules::candidates(outline),
    };
    let all = all.map_err(io::Error::other)?;
    let is_alone = inside.is_none() && all.iter().filter(|module| module.is_library).count() == 1;
    for module in all {
        let script =
            scripts::find(snapshot, Tool::Cargo, &module, is_alone).filter(|_| module.is_library);
        let is_used = |bundler: &&Bundler| {
            let text = snapshot.read(&join(&module.directory, bundler.file));
            text.is_some_and(|text| text.contains(bundler.text))
        };
        let candidate =
            Candidate { bundler: BUNDLERS.iter().find(is_used), module, script, compiled: None };
        snapshot.add_lock(
            call,
            &candidate.module.workspace,
            candidate.signs() != Signs::Against,
        )?;
        candidates.push(candidate);
    }
    // A program beside a library is a tool for its developers, unless a browser runs it.
    if candidates.iter().any(|candidate| candidate.module.is_library) {
        candidates.retain(|candidate| candidate.module.is_library || candidate.bundler.is_some());
    }
    plan(call, snapshot, &mut candidates, remarks)?;
    Ok(candidates)
}

/// Fills in the compiled crates. That downloads them, so it is skipped if the lock file has no
/// crate that would matter.
fn plan(
    call: &Call,
    snapshot: &Snapshot,
    candidates: &mut [Candidate],
    remarks: &mut Vec<Remark>,
) -> Result<()> {
    let may_change = |candidate: &&mut Candidate| {
        let lock = snapshot.lock(&candidate.module.workspace);
        let is_native = candidate.module.is_library && candidate.signs() == Signs::Against;
        !is_native && FAMILIES.iter().any(|family| locked_version(&lock, family.sign).is_some())
    };
    let mut open = Vec::from_iter(candidates.iter_mut().filter(may_change));
    if open.is_empty() {
        return Ok(());
    }
    let field = |(number, candidate): (usize, &&mut Candidate)| {
        format!("  package{number}: {},\n", candidate.probe())
    };
    let fields = String::from_iter(open.iter().enumerate().map(field));
    let build_file = template::with_imports(&format!("{{\n{fields}}}"));
    let request = snapshot.request(call, &build_file, Mode::Json)?;
    for (number, candidate) in open.iter_mut().enumerate() {
        let mut request =
            Request { attribute: Some(format!("package{number}")), ..request.clone() };
        match call
            .with_purpose(Purpose::Evaluate)
            .run_evaluation(&PackageOrigin::Detached, &mut request)
        {
            Ok(result) => {
                candidate.compiled = serde_json::from_str(&result.json.unwrap_or_default()).ok();
            }
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(error) => remarks.push(Remark::Unplanned {
                package: candidate.module.name.clone(),
                cause: error.to_string().lines().next().unwrap_or_default().into(),
            }),
        }
    }
    Ok(())
}
