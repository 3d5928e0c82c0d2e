//! `assize demo`: runs a real group on this machine to show why verified builds matter.
//!
//! Simulates four machines, each with its own store and key. Their nodes communicate on
//! the loopback interface. The demonstration shows the output of real commands. Only
//! the false statements are signed by calling library functions, because no command can sign a lie.

mod club;
mod machine;
mod program;
mod screen;
mod tampering;
mod tour;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::mpsc,
};

use platform::paths::Real as _;
use report::{
    exit::{CliError, Code},
    output,
};

use self::{club::Club, program::Story};
use crate::context::Context;

/// Join a group, and see what happens when builders agree, lie and copy
///
/// Runs a group of real nodes on this machine, and removes their stores at the end. With a package,
/// the nodes build it from source, a user downloads and runs it, and an audit catches a member who
/// has changed one instruction. The compiler's machine code then stays in your cache. Without a
/// package, the demo needs no network connection.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize demo"))]
pub(crate) struct Demo {
    /// Small program of the built-in set, such as `lua` or `jq`
    #[arg(value_name = "ATTR")]
    package: Option<String>,

    /// Arguments for the program [default: ask for its version]
    #[arg(last = true, requires = "package")]
    args: Vec<String>,

    /// First build a C program with clang, which downloads the compiler and takes several minutes
    #[arg(long, conflicts_with = "package")]
    with_clang: bool,

    /// Keep the stores and the project in this new directory, to practise `assize audit` on them
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
}

/// Creates the directory for `--keep`, and returns its absolute path.
fn create_kept(path: &Path) -> Result<PathBuf, CliError> {
    fs::create_dir(path).and_then(|()| path.real()).map_err(|error| {
        CliError::new(Code::Failed, format!("cannot create `{}`: {error}", path.display()))
            .hint("choose a path that does not exist yet")
    })
}

impl Demo {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        if context.json {
            return Err(CliError::new(Code::Usage, "`assize demo` does not support `--json`"));
        }
        let story = self
            .package
            .map(|package| Story::new(&context.call(), package, self.args))
            .transpose()?;

        // The directory is removed at the end, even after an error or Ctrl-C.
        let dir = tempfile::Builder::new().prefix("assize-demo-").tempdir()?;
        let kept = self.keep.as_deref().map(create_kept).transpose()?;
        let path = kept.as_deref().unwrap_or(dir.path()).to_owned();
        let (done, ended) = mpsc::sync_channel(1);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut ctrl_c = runtime.block_on(async { platform::ctrl_c::CtrlC::listen() })?;
        // The nodes stay in this channel, so that this thread can stop them at any time.
        let (started, nodes) = mpsc::channel();

        // A compiler takes minutes to become machine code, so later builds should find that too.
        let cache = if story.is_some() {
            context.machine.cache().directory().to_owned()
        } else {
            path.join("cache")
        };
        let club = Club::new(&path, &cache, started)?;

        let player = std::thread::spawn(move || {
            let result = match story {
                Some(story) => story.play(&club),
                None => tour::play(&club, self.with_clang),
            };
            let _ = done.send(());
            result
        });
        let interrupted = runtime.block_on(async {
            let watched = tokio::task::spawn_blocking(move || ended.recv());
            tokio::select! {
                _ = watched => false,
                () = ctrl_c.pressed() => true,
            }
        });
        nodes.try_iter().for_each(drop);
        if interrupted {
            output::print_error("interrupted");

            let _ = dir.close();
            std::process::exit(130);
        }
        let result = player.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        dir.close()?;
        result?;
        if let Some(kept) = kept {
            context.tell(&format!(
                "to investigate as Dave, run `assize audit list --home ../dave` in `{}`",
                kept.join("project").display()
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}
