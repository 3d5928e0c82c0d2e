//! The user's side of `assize build --shell`: the terminal, the editor and the patch.

mod editor;
mod prompt;

use std::{fs, io, path::PathBuf, process::ExitCode};

use node::{
    build::Failure,
    machine::build::shell::{Event, Input, Keyboard, Moment, Opened, phase},
};
use report::{
    exit::{CliError, Code},
    output,
};

use self::prompt::Prompt;
use crate::context::Context;

pub(crate) fn parse_moment(text: &str) -> Result<Moment, std::convert::Infallible> {
    Ok(match text {
        "failure" => Moment::Failure,
        "start" => Moment::Start,
        step => Moment::Before(step.into()),
    })
}

/// Serves a shell until it ends, and returns its exit code.
pub(crate) fn attend(context: &Context, shell: &Opened) -> Result<ExitCode, CliError> {
    forward_interruptions(shell.session.keyboard().clone())?;
    let mut patch = PatchFile { name: shell.name.as_str(), path: None };
    let result = converse(context, shell, &mut patch);
    if let Some(path) = patch.path {
        let path = path.display();
        context.tell(&format!("your changes to the source are in `{path}`"));
        context.tell(&output::hint(&format!(
            "put the file beside your build file, and append it to the package's `patches`, as in `patches+:: [assize.source('{path}')]`"
        )));
    }
    result
}

fn converse(
    context: &Context,
    shell: &Opened,
    patch: &mut PatchFile<'_>,
) -> Result<ExitCode, CliError> {
    let keyboard = shell.session.keyboard();
    let mut prompt = Prompt::new(&shell.session)?;
    loop {
        match shell.session.next_event()? {
            Event::Output(bytes) => prompt.show(&bytes)?,
            Event::Opened(failure) => context.tell(&greeting(shell, failure.as_ref())),
            Event::Restarted(failure) => context.tell(&format!(
                "\n{}; this is a new shell with the same files",
                failure.to_string().replacen("step 1 (`sh`)", "the shell", 1)
            )),
            Event::Reading => keyboard.send(&prompt.read()?),
            // The build's own code can send this request too.
            Event::Edit { .. } if !prompt.has_asked_for_editor() => {
                keyboard.send(&Input::Edited(None))
            }
            Event::Edit { path, content } => {
                let edited = editor::edit(&path, &content);
                let edited = edited.inspect_err(|error| output::print_error(&error.to_string()));
                keyboard.send(&Input::Edited(edited.ok()));
            }
            Event::Patch(text) => {
                if let Err(error) = patch.save(&text) {
                    output::print_error(&format!(
                        "cannot save the patch in the current directory: {error}"
                    ));
                    prompt.show(&text)?;
                }
            }
            Event::Unresponsive => {
                context.tell("\nif the command does not end, another Ctrl-C abandons the shell")
            }
            Event::Completions(_) => {}
            Event::Abandoned => return Err(node::machine::Error::Interrupted.into()),
            Event::Exited(code) => return Ok(ExitCode::from(code as u8)),
            Event::Failed(failure) => {
                return Err(CliError::new(
                    Code::Failed,
                    format!("the shell has failed: {failure}"),
                ));
            }
        }
    }
}

fn greeting(shell: &Opened, failure: Option<&Failure>) -> String {
    let command = |position: usize| {
        let name = shell.steps.get(position).and_then(phase);
        name.map_or(format!("step {}", position + 1), String::from)
    };
    let state = match failure {
        Some(
            failure @ (Failure::Exit { step, .. }
            | Failure::Signal { step, .. }
            | Failure::Trap { step, .. }
            | Failure::Abort { step, .. }),
        ) => format!(
            "has failed: {failure}\n`{}` repeats that step",
            command(step.saturating_sub(1))
        ),
        Some(failure) => format!("has failed: {failure}\n`steps` lists its steps"),
        None if shell.steps_before == shell.steps.len() => {
            "has succeeded\n`steps` lists its steps".into()
        }
        None => format!("is paused\n`{}` runs the next step", command(shell.steps_before)),
    };
    format!(
        "the build of `{}` {state}, `edit FILE` opens your editor, and `help` tells more",
        shell.name
    )
}

/// Lets Ctrl-C stop the running command instead of Assize.
fn forward_interruptions(keyboard: Keyboard) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut ctrl_c = runtime.block_on(async { platform::ctrl_c::CtrlC::listen() })?;
    std::thread::Builder::new().spawn(move || {
        loop {
            runtime.block_on(ctrl_c.pressed());
            keyboard.send(&Input::Interrupt);
        }
    })?;
    Ok(())
}

/// The patch in the current directory. It never replaces a file from before the shell.
struct PatchFile<'n> {
    name: &'n str,
    path: Option<PathBuf>,
}

impl PatchFile<'_> {
    fn save(&mut self, text: &[u8]) -> io::Result<()> {
        if text.is_empty() {
            return self.path.take().map_or(Ok(()), fs::remove_file);
        }
        let path = self.path.take().map_or_else(|| self.create(), Ok)?;
        fs::write(self.path.insert(path), text)
    }

    fn create(&self) -> io::Result<PathBuf> {
        let mut path = format!("{}.patch", self.name);
        for number in 2.. {
            match fs::File::create_new(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    path = format!("{}-{number}.patch", self.name);
                }
                Err(error) => return Err(error),
                Ok(_) => break,
            }
        }
        Ok(path.into())
    }
}
