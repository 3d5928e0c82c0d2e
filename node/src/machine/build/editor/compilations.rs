//! Finds the flags with which a build compiles the project's own C and C++ files.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use eval::{Evaluation, SourceUse};
use protocol::{
    derivation::{Build, Input, Kind},
    name::Name,
};
use store::Store;

use crate::{archives::files, machine::Result};

/// The input under which every build function has its source.
const SOURCE: &str = "src";

/// The input with the commands `cc` and `c++`, in a build that runs make, CMake or Meson.
const DRIVER: &str = "cc";

pub(super) struct Compilation {
    pub(super) file: PathBuf,
    flags: Vec<Flag>,
}

enum Flag {
    Plain(String),
    /// A flag with a path in an input that is not in the project, such as `--sysroot=/in/sysroot`.
    InInput {
        before: String,
        input: Input,
        after: String,
    },
}

impl Compilation {
    pub(super) fn foreign_inputs(&self) -> impl Iterator<Item = &Input> {
        self.flags.iter().filter_map(|flag| match flag {
            Flag::InInput { input, .. } => Some(input),
            Flag::Plain(_) => None,
        })
    }

    /// Returns the command line. `place` returns the directory into which an input is unpacked.
    pub(super) fn arguments(&self, place: impl Fn(&Input) -> PathBuf) -> Vec<String> {
        let mut arguments = vec!["clang".to_owned()];
        arguments.extend(self.flags.iter().map(|flag| match flag {
            Flag::Plain(text) => text.clone(),
            Flag::InInput { before, input, after } => {
                format!("{before}{}{after}", place(input).display())
            }
        }));
        arguments.extend(["-c".into(), self.file.display().to_string()]);
        arguments
    }
}

/// An evaluation, and those of its sources that are in the project.
pub(super) struct OwnSources<'e> {
    evaluation: &'e Evaluation,
    sources: BTreeMap<Input, &'e SourceUse>,
}

impl<'e> OwnSources<'e> {
    pub(super) fn new(evaluation: &'e Evaluation, root: &Path) -> Self {
        let own = evaluation.sources.iter().filter(|source| source.path.starts_with(root));
        Self { evaluation, sources: own.map(|source| (Input::Nar(source.hash), source)).collect() }
    }

    fn producer(&self, input: &Input) -> Option<&'e Build> {
        let Input::Output { derivation, .. } = input else { return None };
        let Kind::Build(build) = self.evaluation.derivations.get(derivation)?.kind() else {
            return None;
        };
        Some(build)
    }

    /// Follows a build's source back through the steps that have patched it, or selected from it.
    fn origin(&self, mut build: &'e Build) -> Option<&'e SourceUse> {
        loop {
            let input = build.inputs.get(SOURCE)?;
            if let Some(source) = self.sources.get(input) {
                return Some(source);
            }
            build = self.producer(input)?;
        }
    }

    pub(super) fn compilations(&self, store: &Store) -> Result<Vec<Compilation>> {
        let mut all = Vec::new();
        for derivation in self.evaluation.derivations.values() {
            let Kind::Build(build) = derivation.kind() else { continue };
            let Some(source) = self.origin(build) else { continue };

            for step in &build.recipe.steps {
                let words = Vec::from_iter(step.args.iter().map(String::as_str));
                if let [_, "clang", flags @ .., "-c", file, "-o", _] = &words[..]
                    && let Some(file) = file.strip_prefix("/in/src/")
                {
                    all.push(self.compilation(build, source, file, flags));
                }
            }

            let Some(settings) = self.driver_settings(build) else { continue };
            for (file, _) in files(&store.open_nar(&source.hash)?) {
                if let Some(flags) = driver_flags(&settings, &file) {
                    let usual = ["-I/in/src", "-I/in/src/include"];
                    all.push(self.compilation(
                        build,
                        source,
                        &file,
                        &Vec::from_iter(flags.lines().chain(usual)),
                    ));
                }
            }
        }

        // Generated files are not in the project.
        all.retain(|compilation| compilation.file.is_file());
        all.sort_by(|left, right| left.file.cmp(&right.file));
        Ok(all)
    }

    /// Returns the variables that packages/shell/compiler.libsonnet writes for the command `cc`.
    fn driver_settings(&self, build: &Build) -> Option<String> {
        let stdin = &self.producer(build.inputs.get(DRIVER)?)?.recipe.stdin;
        let fields: serde_json::Value = serde_json::from_str(stdin).ok()?;
        fields["settings"].as_str().map(String::from)
    }

    fn compilation(
        &self,
        build: &Build,
        source: &SourceUse,
        file: &str,
        flags: &[&str],
    ) -> Compilation {
        // The headers in that directory belong to one version of clang, and clangd has its own.
        let flags = flags.iter().filter(|flag| !flag.starts_with("-resource-dir"));
        let flags = flags
            .map(|flag| self.with_path(build, source, flag).unwrap_or(Flag::Plain((*flag).into())));
        Compilation { file: source.path.join(file), flags: flags.collect() }
    }

    /// Returns `None` for a flag that names no input.
    fn with_path(&self, build: &Build, source: &SourceUse, flag: &str) -> Option<Flag> {
        // `c.units` copies the headers of the input `dependency0` of its scan to this directory.
        if let Some(number) = flag.strip_prefix("/in/src/.dependency") {
            let scan = self.producer(build.inputs.get(SOURCE)?)?;
            return self.with_path(scan, source, &format!("/in/dependency{number}"));
        }

        let (before, path) = flag.split_once("/in/")?;
        let (name, after) = path.split_at(path.find('/').unwrap_or(path.len()));
        let input = build.inputs.get(&Name::new(name).ok()?)?;

        let own = if name == SOURCE { Some(source) } else { self.sources.get(input).copied() };
        Some(match own {
            Some(source) => Flag::Plain(format!("{before}{}{after}", source.path.display())),
            None => {
                Flag::InInput { before: before.into(), input: input.clone(), after: after.into() }
            }
        })
    }
}

/// Returns the flags that `cc` adds for a file, one in each line, or `None` for another language.
fn driver_flags(settings: &str, file: &str) -> Option<String> {
    let variable = match Path::new(file).extension()?.to_str()? {
        "c" => "c_flags='",
        "cc" | "cpp" | "cxx" | "c++" | "C" => "cxx_flags='",
        _ => return None,
    };
    // A quote inside the shell's single quotes has this form, and no flag has a NUL.
    let settings = settings.replace("'\"'\"'", "\0");
    let (_, rest) = settings.split_once(variable)?;
    Some(rest.split('\'').next()?.replace('\0', "'"))
}
