//! Builds and compiles a package's program, and reports how the program exited.

use std::{
    io,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use node::{
    build::{Limits, Modules},
    eval::Evaluation,
    program::{self, ProgramError},
    realise::RealiseOptions,
    run::{ListenError, RunError},
};
use protocol::{id::NarHash, name::Name, output::Outputs, wrapper::Wrapper};
use store::{Archive, Store};

use crate::{
    build_args::BuildArgs,
    context::{Context, label},
    exit::{CliError, Code},
    output::{self, Style},
    progress::{Display, Meter},
    target,
};

/// The exit code that shells report for a program that has aborted.
const ABORTED: u8 = 134;

/// An output that should contain a program.
pub(crate) struct Package {
    /// The name to show in messages.
    pub(crate) label: String,
    /// The name of the derivation.
    pub(crate) name: Name,
    pub(crate) nar: NarHash,
    /// The `mainProgram` set by the package author.
    pub(crate) main: Option<String>,
}

/// A program that is ready to run.
pub(crate) struct Compiled {
    /// The file containing the machine code.
    pub(crate) code: PathBuf,
    /// The path of the program in the output.
    pub(crate) path: String,
    pub(crate) wrapper: Option<Wrapper>,
    /// The hash of the module.
    pub(crate) module: blake3::Hash,
}

/// Downloads or builds the only root of an evaluation.
pub(crate) fn realise(
    context: &Context,
    store: &Arc<Store>,
    building: &BuildArgs,
    directory: &Path,
    evaluation: &Evaluation,
) -> Result<Package, CliError> {
    context.add_sources(store, evaluation)?;
    let root = target::single_root(evaluation, "")?;
    let label = label(root);
    let display = Display::new(label.clone(), context.quiet, context.json);
    let (substituter, _local) = building.substitutes(context, store, evaluation)?;
    let options = building.project_options(context, store, directory, evaluation)?;
    let options = RealiseOptions { substituter, ..options };
    let realiser = context.realiser(store, options, display.observer());
    let realised = context.realise(&realiser, evaluation)?;
    let outputs = realised.roots.get(&root.derivation).map(|(_, outputs)| outputs);
    let nar = choose_output(outputs.unwrap_or(&Outputs::new()), root.output.as_ref())?;
    Ok(Package { label, name: root.name.clone(), nar, main: root.main.clone() })
}

/// Like [`program::choose_output`], but fails if there are no outputs.
pub(crate) fn choose_output(outputs: &Outputs, name: Option<&Name>) -> Result<NarHash, CliError> {
    let output = program::choose_output(outputs, name);
    Ok(output.ok_or_else(|| CliError::new(Code::NotFound, "the package has no outputs"))?.nar)
}

impl Package {
    /// Compiles the program at the path `chosen`, or else the main program.
    pub(crate) fn compile(
        &self,
        context: &Context,
        store: &Arc<Store>,
        chosen: Option<&str>,
        limits: Limits,
    ) -> Result<Compiled, CliError> {
        let label = &self.label;
        store.check_nar(&self.nar)?;
        let archive = store.open_nar(&self.nar)?;
        let missing = |what| CliError::new(Code::NotFound, what).hint(program_hint(&archive));
        let path = chosen.or(self.main.as_deref()).map(str::to_owned);
        let path = path
            .or_else(|| program::guess(&archive, self.name.as_str()))
            .ok_or_else(|| missing(format!("`{label}` has no main program")))?;
        let cannot_run = || CliError::new(Code::Failed, format!("cannot run `{label}`"));
        let (wasm, wrapper) = program::resolve(&archive, &path).map_err(|error| match error {
            ProgramError::NoFile(_) => missing(format!("{error} in `{label}`")),
            _ => cannot_run().caused_by(Some(&error)),
        })?;
        let compiling =
            Meter::compiling(context, if path.is_empty() { label } else { &path }, wasm.len());
        let builder = context.builder(store).with_baseline(context.config()?.uses_baseline());
        let memory = limits.process_memory();
        let code = builder.modules().compiled(wasm, memory, limits.code(), compiling);
        let code = context.block_on(code)?.map_err(|e| cannot_run().caused_by(Some(&e)))?;
        Ok(Compiled { code, path, wrapper, module: Modules::hash(wasm) })
    }
}

fn program_hint(archive: &Archive) -> String {
    let mut programs = program::executables(archive);
    programs.truncate(8);
    match programs.is_empty() {
        true => "choose a package that contains a program".into(),
        false => format!("choose one with `--program`: {}", programs.join(", ")),
    }
}

/// Returns the exit code of a program that has terminated. Reports traps.
pub(crate) fn exit_code(
    label: &str,
    ended: Result<i32, RunError>,
    json: bool,
) -> Result<ExitCode, CliError> {
    let error = match ended {
        Ok(code) => return Ok(ExitCode::from(code as u8)),
        Err(RunError::Trap { trap, backtrace }) => {
            let error = CliError::new(Code::Failed, format!("`{label}` trapped: {trap}"));
            backtrace.iter().fold(error, |error, frame| error.detail(format!("at {frame}")))
        }
        Err(RunError::Abort(abort)) => CliError::new(Code::Failed, format!("`{label}` {abort}"))
            .hint("to allow more memory, raise `limits.memory` in the configuration"),
        Err(error @ RunError::Directory { .. }) => {
            return Err(CliError::from_error(Code::NotFound, &error)
                .hint("choose an existing directory with `--dir PATH`"));
        }
        Err(RunError::Listen(error)) => return Err(unavailable(error)),
        Err(error @ RunError::NeedsComponent(_)) => {
            return Err(CliError::from_error(Code::Usage, &error)
                .hint("compile the program with `--target wasm32-wasip2`"));
        }
        Err(error @ RunError::NeedsAddress) => {
            return Err(CliError::from_error(Code::Usage, &error)
                .hint("use `assize run` with `--net 127.0.0.1:8080`"));
        }
        Err(error) => return Err(CliError::from_error(Code::Failed, &error)),
    };
    error.report(json);
    Ok(ABORTED.into())
}

/// Returns `true` if a program exited with a non-zero code. Traps and closed pipes do not count.
pub(crate) fn has_failed(ended: &Result<i32, RunError>) -> bool {
    !matches!(ended, Ok(0 | node::run::CLOSED_PIPE) | Err(_))
}

pub(crate) fn tell_failed_request(context: &Context, error: &RunError) {
    context.tell(&output::plain(&format!("cannot handle a request: {error}")));
}

/// Formats a hint that is not attached to an error.
pub(crate) fn hint(text: &str) -> String {
    format!("{}: {}", Style::Hint.paint("hint"), output::plain(text))
}

/// Converts a failure to listen on an address into a `CliError`.
fn unavailable(error: ListenError) -> CliError {
    let hint = match error.source.kind() {
        io::ErrorKind::AddrInUse => "choose another port, or use port 0 for a free one",
        io::ErrorKind::PermissionDenied => "choose a port above 1023, or use port 0 for a free one",
        _ => "use 127.0.0.1 or [::1] for this machine only, 0.0.0.0 or [::] for all networks",
    };
    CliError::from_error(Code::Failed, &error).hint(hint)
}
