//! `assize port`, and the hidden command that a build system calls as its compiler.

use std::{path::PathBuf, process::ExitCode};

use report::exit::CliError;

use crate::{args::BuildArgs, context::Context};

/// Package a C or C++ project by recording its configure and make
///
/// Runs `configure`, `make` and `make install` once in a copy of the sources, with the packaged
/// clang as the compiler. Then writes a package to `ports/NAME` in the current directory, and
/// builds it. The package needs neither make nor a shell.
///
/// The project's scripts run outside the sandbox, with all your permissions.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize port tally-1.0", "assize port tally-1.0 --with zlib -- --enable-gzip"))]
pub(crate) struct Port {
    /// Directory or archive with the sources, or a location such as a URL or debian:SOURCE/FILE
    #[arg(value_name = "SOURCE")]
    source: String,

    /// Name of the package [default: derived from SOURCE]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Library from the package set that the project needs, such as `zlib`
    #[arg(long, value_name = "ATTR")]
    with: Vec<String>,

    /// Support C++ exceptions
    #[arg(long)]
    exceptions: bool,

    /// Shell command to run instead of configure and make; it should install to $DESTDIR
    #[arg(long, value_name = "COMMAND", conflicts_with = "args")]
    command: Option<String>,

    #[command(flatten)]
    building: BuildArgs,

    /// Arguments for configure or CMake, or for make if the project uses neither
    #[arg(last = true, value_name = "ARGS")]
    args: Vec<String>,
}

impl Port {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        if !node::shell::HAS_SCRIPTS {
            return Err(CliError::new(
                report::exit::Code::Failed,
                "porting needs `/bin/sh` and make, which this system lacks",
            )
            .hint("run this command in WSL; its result builds on every system"));
        }
        let Self { source, name, with, exceptions, command, building, args } = self;
        let building = building.options();
        port::Port { source, name, with, exceptions, command, building, args }.run(context)
    }
}

/// Run a tool for `assize port`
#[derive(clap::Args, Debug)]
pub(crate) struct PortTool {
    work: PathBuf,
    memory: u64,
    tool: String,
    #[arg(last = true)]
    args: Vec<String>,
}

impl PortTool {
    pub(crate) fn run(self) -> Result<ExitCode, CliError> {
        port::run_tool(self.work, self.memory, &self.tool, &self.args)
    }
}
