//! `assize run`: builds a package and runs its program.

use std::{io, net::SocketAddr, path::PathBuf, process::ExitCode};

use node::{
    build::{Builder, Limits},
    eval::Mode,
    realise::RealiseOptions,
    run::{Grant, Grants, ListenError, Listener, RunError},
};
use protocol::nar::Node;
use store::Archive;

use crate::{
    build_args::BuildArgs,
    build_output::requested_outputs,
    context::{Context, Project, label},
    exit::{CliError, Code},
    output::{self, Style, bytes},
    progress::Display,
    target,
};

/// Run a program from a package, which is built if necessary
///
/// The program uses this terminal's stdin, stdout and stderr. `assize run` exits with the program's
/// exit code, or with 134 after a trap and 130 after Ctrl-C. The program has no access to files,
/// environment variables or the network, except for what you grant.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize run lua -- -e 'print(6 * 7)'", "assize run lua --dir . -- script.lua"))]
pub(crate) struct Run {
    /// Attribute of the package [default: the top-level value of the file]
    #[arg(value_name = "ATTR", default_value = "", hide_default_value = true)]
    attribute: String,

    #[command(flatten)]
    project: Project,

    #[command(flatten)]
    building: BuildArgs,

    /// Program in the package, such as `bin/lua.wasm` [default: chosen by the package, or the only
    /// program]
    #[arg(long, value_name = "PATH")]
    program: Option<String>,

    /// Grant access to a directory: PATH, or PATH=NAME if the program should see it under another
    /// name; add `:ro` for read-only access
    #[arg(long, value_name = "PATH[=NAME][:ro]")]
    dir: Vec<String>,

    /// Set an environment variable: NAME=VALUE, or NAME to pass on the current value
    #[arg(long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,

    /// Accept TCP connections on an address, such as 127.0.0.1:8080; port 0 chooses a free port
    ///
    /// The first address is file descriptor 3, the second is 4, and so on. The descriptors of
    /// granted directories come after these. The variable LISTEN_FDS contains the number of
    /// addresses. Programs cannot open connections themselves, and cannot use UDP.
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = tcp_address)]
    net: Vec<SocketAddr>,

    /// Arguments for the program
    #[arg(last = true, value_name = "ARGS")]
    args: Vec<String>,
}

impl Run {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let mut grants = self.grants()?;
        // `build` closes the store before it returns, so that other commands can use the store
        // while the program runs.
        let (program, limits) = self.build(context)?;
        grants.memory = limits.memory;
        grants.args.insert(0, self.attribute.clone());
        for (descriptor, address) in (3u32..).zip(&self.net) {
            let listener = Listener::bind(*address).map_err(unavailable)?;
            tell_listening(context, descriptor, listener.address());
            grants.listeners.push(listener);
        }
        let teller = context.clone();
        let refused = move || {
            teller.tell(&format!(
                "{}: the program tried to use the network, which was not granted; add `--net ADDRESS:PORT` to accept connections",
                Style::Hint.paint("hint")
            ));
        };
        match context.block_on(node::run::run(&program, grants, refused))? {
            Ok(code) => Ok(ExitCode::from((code & 0xff) as u8)),
            Err(RunError::Trap { trap, backtrace }) => {
                let mut error =
                    CliError::new(Code::Failed, format!("`{}` trapped: {trap}", self.attribute));
                for frame in backtrace {
                    error = error.detail(format!("at {frame}"));
                }
                error.report(context.json);
                Ok(ExitCode::from(134))
            }
            Err(RunError::Abort(abort)) => {
                CliError::new(Code::Failed, format!("`{}` {abort}", self.attribute))
                    .hint("to allow more memory, raise `limits.memory` in the configuration")
                    .report(context.json);
                Ok(ExitCode::from(134))
            }
            Err(error @ RunError::Directory { .. }) => {
                Err(CliError::from_error(Code::NotFound, &error)
                    .hint("choose an existing directory with `--dir PATH`"))
            }
            Err(error) => Err(CliError::from_error(Code::Failed, &error)),
        }
    }

    /// Builds the package and compiles its program. Returns the path of the machine code, and the
    /// configured limits.
    fn build(&self, context: &Context) -> Result<(PathBuf, Limits), CliError> {
        let project = self.project.for_program(context, &self.attribute)?;
        let (root, evaluation) = context.evaluate(&project, Some(&self.attribute), Mode::Build)?;
        let only = target::single_root(&evaluation, &self.attribute)?;
        let store = context.store()?;
        context.add_sources(&store, &root, &evaluation)?;
        let display = Display::new(label(only, &evaluation), context.quiet, context.json);
        let (substituter, _local) = self.building.substitutes(context, &store, &evaluation)?;
        let options = RealiseOptions {
            substituter,
            ..self.building.realise_options(context, Some(&root), false)?
        };
        let limits = options.limits;
        let realiser = context.realiser(&store, options, display.observer());
        let realised = context.realise(&realiser, &evaluation)?;
        let outputs = requested_outputs(&evaluation, &realised.roots);
        let output = outputs.iter().find(|o| o.is_default()).or(outputs.first());
        let nar =
            output.ok_or_else(|| CliError::new(Code::NotFound, "the package has no outputs"))?.nar;
        store.check_nar(&nar)?;
        let archive = store.open_nar(&nar)?;
        let (path, wasm) =
            self.program(&archive, only.main.as_deref(), derivation_name(&evaluation, only))?;
        let builder = Builder::new(store.clone(), &std::env::current_exe()?);
        let compiling = || {
            context.tell(&format!(
                "{} {path} to machine code ({}), which is needed only once",
                Style::Dim.paint("compiling"),
                bytes(wasm.len() as u64)
            ));
        };
        let memory = limits.process_memory();
        let compiled = builder.modules().compiled(wasm, memory, limits.code(), compiling);
        let compiled = context.block_on(compiled)?.map_err(|e| {
            CliError::from_error(Code::Failed, &e)
                .hint("compile the program as a command for WASI preview 1 (`wasm32-wasip1`)")
        })?;
        Ok((compiled, limits))
    }

    fn grants(&self) -> Result<Grants, CliError> {
        let mut grants = Grants { args: self.args.clone(), ..Grants::default() };
        for text in &self.env {
            let (name, value) = match text.split_once('=') {
                Some((name, value)) => (name, value.to_owned()),
                None => match std::env::var(text) {
                    Ok(value) => (text.as_str(), value),
                    Err(_) => {
                        return Err(CliError::new(
                            Code::Usage,
                            format!("the environment variable `{text}` is not set, or is not valid UTF-8"),
                        )
                        .hint(format!("set a value with `--env {text}=VALUE`")));
                    }
                },
            };
            grants.env.push((name.into(), value));
        }
        for text in &self.dir {
            let (text, read_only) = match text.strip_suffix(":ro") {
                Some(text) => (text, true),
                None => (text.as_str(), false),
            };
            let (host, guest) = text.split_once('=').unwrap_or((text, text));
            grants.directories.push(Grant {
                host: PathBuf::from(host),
                guest: guest.into(),
                read_only,
            });
        }
        Ok(grants)
    }

    /// Finds the program to run: the one that `--program` names, or else the one that the package
    /// names. If neither names a program, tries these in order: the output itself if it is a file,
    /// `bin/<name>.wasm`, `<name>.wasm`, and the only executable.
    fn program<'a>(
        &self,
        archive: &'a Archive,
        main: Option<&str>,
        name: &str,
    ) -> Result<(String, &'a [u8]), CliError> {
        let content = |path: &str| {
            let found = archive.index().lookup(path.as_bytes(), archive.bytes())?;
            match archive.index().node_of(found) {
                Node::File { .. } => archive.index().content(found, archive.bytes()),
                _ => None,
            }
        };
        let programs = programs(archive);
        if let Some(path) = self.program.as_deref().or(main) {
            return content(path).map(|wasm| (path.to_owned(), wasm)).ok_or_else(|| {
                CliError::new(
                    Code::NotFound,
                    format!("there is no file `{path}` in `{}`", self.attribute),
                )
                .hint(program_hint(&programs))
            });
        }
        let own = [String::new(), format!("bin/{name}.wasm"), format!("{name}.wasm")];
        if let Some((path, wasm)) = own.iter().find_map(|path| Some((path.clone(), content(path)?)))
        {
            return Ok((if path.is_empty() { name.into() } else { path }, wasm));
        }
        match programs.as_slice() {
            [only] => match content(only) {
                Some(wasm) => Ok((only.clone(), wasm)),
                None => Err(CliError::new(Code::NotFound, format!("`{only}` is not a file"))),
            },
            _ => Err(CliError::new(
                Code::NotFound,
                format!("cannot decide which program of `{}` to run", self.attribute),
            )
            .hint(program_hint(&programs))),
        }
    }
}

/// Parses `[tcp:]ADDRESS:PORT`. Host names are rejected, because other machines decide which
/// address a name resolves to.
fn tcp_address(text: &str) -> Result<SocketAddr, String> {
    if text.starts_with("udp:") {
        return Err("WASI preview 1 has no UDP".into());
    }
    text.strip_prefix("tcp:").unwrap_or(text).parse().map_err(|_| {
        "expected an IP address and a port: 127.0.0.1:8080 or [::1]:8080 for this machine only, \
         0.0.0.0:8080 for all networks"
            .into()
    })
}

fn unavailable(error: ListenError) -> CliError {
    let hint = match error.source.kind() {
        io::ErrorKind::AddrInUse => "choose another port, or use port 0 for a free one",
        io::ErrorKind::PermissionDenied => "choose a port above 1023, or use port 0 for a free one",
        _ => "use 127.0.0.1 or [::1] for this machine only, 0.0.0.0 or [::] for all networks",
    };
    CliError::from_error(Code::Failed, &error).hint(hint)
}

/// Prints the address on which the program will listen.
fn tell_listening(context: &Context, descriptor: u32, address: SocketAddr) {
    if context.json && !context.quiet {
        let listening =
            serde_json::json!({ "address": address.to_string(), "descriptor": descriptor });
        output::print_error(&output::envelope("listening", &listening).to_string());
    } else {
        context.tell(&format!("listening on {address}"));
    }
}

fn derivation_name<'e>(evaluation: &'e node::eval::Evaluation, root: &node::eval::Root) -> &'e str {
    evaluation.derivations.get(&root.derivation).map_or("", |d| d.name().as_str())
}

/// Returns the paths of all executables in an output.
fn programs(archive: &Archive) -> Vec<String> {
    let nodes = archive.index().walk(archive.bytes());
    let executable = nodes.into_iter().filter(|(_, id)| {
        matches!(archive.index().node_of(*id), Node::File { executable: true, .. })
    });
    executable.map(|(path, _)| String::from_utf8_lossy(&path).into_owned()).collect()
}

fn program_hint(programs: &[String]) -> String {
    match programs {
        [] => "choose a package that contains a program".into(),
        some => {
            let some: Vec<_> = some.iter().take(8).map(String::as_str).collect();
            format!("choose one with `--program`: {}", some.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_are_rejected() {
        let address = |text: &str| tcp_address(text).map(|a| a.to_string());
        for right in ["127.0.0.1:8080", "0.0.0.0:0", "[::1]:80", "[::]:65535"] {
            assert_eq!(address(right), Ok(right.into()));
            assert_eq!(address(&format!("tcp:{right}")), Ok(right.into()));
        }
        for wrong in [
            "",
            "8080",
            ":8080",
            "localhost:8080",
            "127.0.0.1",
            "::1:80",
            "1.2.3.4:65536",
            "udp:1.2.3.4:5",
        ] {
            assert!(address(wrong).is_err(), "{wrong}");
        }
    }
}
