//! Connects the guests to the session, and answers the requests of `commands.sh`.

use std::{
    collections::VecDeque,
    io,
    sync::{
        atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
        mpsc,
    },
};

use sandbox::{
    errno::Abort,
    vfs::Vfs,
    wasi::{Log, Terminal},
};

use super::{
    files::Files,
    messages::{self, Event, Input},
    steps::STATE,
};
use crate::{engine, job::FRAME_BYTES_MAX};

/// The number of ancestors of the interactive shell, which its step starts with `exec`.
const SHELL_ANCESTORS: usize = 1;

/// Maximum number of completions for one word.
const COMPLETIONS_MAX: usize = 1000;

/// The number of interruptions since the shell has last read. The first ends its commands, the second
/// the shell itself, and the third the worker.
static INTERRUPTIONS: AtomicU32 = AtomicU32::new(0);

/// `true` once a shell has read from the terminal.
static HAS_SHELL: AtomicBool = AtomicBool::new(false);

/// A failure means that the session has ended, and with it this process.
pub(super) fn send(event: &Event) {
    let _ = messages::send(&mut io::stdout().lock(), event);
}

/// Prepares for a new shell. Returns `true` if the previous one has been usable.
pub(super) fn reset() -> bool {
    INTERRUPTIONS.store(0, Relaxed);
    HAS_SHELL.swap(false, Relaxed)
}

/// Passes the session's messages on until it ends. An interruption cannot wait for its turn.
pub(super) fn listen(to: &mpsc::SyncSender<Input>) {
    while let Ok(Some(input)) = messages::receive(&mut io::stdin().lock()) {
        if let Input::Interrupt = input {
            match INTERRUPTIONS.fetch_add(1, Relaxed) {
                0 => {}
                1 => send(&Event::Unresponsive),
                _ => return send(&Event::Abandoned),
            }
            engine::interrupt();
        }
        let _ = to.send(input);
    }
}

pub(super) struct Screen;

impl Log for Screen {
    fn write(&mut self, bytes: &[u8]) -> Result<(), Abort> {
        bytes.chunks(FRAME_BYTES_MAX).for_each(|piece| send(&Event::Output(piece.into())));
        Ok(())
    }

    fn interrupts(&self, ancestors: usize) -> bool {
        let is_shell = ancestors <= SHELL_ANCESTORS && HAS_SHELL.load(Relaxed);
        INTERRUPTIONS.load(Relaxed) > u32::from(is_shell)
    }
}

pub(super) struct Console {
    inputs: mpsc::Receiver<Input>,
    unread: VecDeque<u8>,
    /// The names of the shell's functions.
    functions: Vec<String>,
}

impl Terminal for Console {
    fn read(&mut self, len: u32) -> Vec<u8> {
        self.unread.drain(..self.unread.len().min(len as usize)).collect()
    }

    fn before_read(&mut self, vfs: &mut Vfs, now: u64, ancestors: usize) {
        if !self.unread.is_empty() {
            return;
        }
        self.inputs.try_iter().for_each(drop);
        INTERRUPTIONS.store(0, Relaxed);
        let mut files = Files { vfs, now };
        self.unread = match files.take_request() {
            Some(request) => {
                let complaint = self.answer(&request, &mut files).err().unwrap_or_default();
                INTERRUPTIONS.store(0, Relaxed);
                (complaint.replace('\n', " ") + "\n").into_bytes().into()
            }
            None => self.read_line(&files, ancestors).into(),
        };
    }

    fn is_disguised(&self) -> bool {
        true
    }

    // The clock stays that of a build.
    fn now(&self) -> u64 {
        0
    }

    fn sleep(&mut self, _: u64) {}
}

impl Console {
    pub(super) fn new(inputs: mpsc::Receiver<Input>, functions: Vec<String>) -> Self {
        Self { inputs, unread: VecDeque::new(), functions }
    }

    fn read_line(&self, files: &Files<'_>, ancestors: usize) -> Vec<u8> {
        HAS_SHELL.store(true, Relaxed);
        send(&Event::Reading);
        loop {
            match self.inputs.recv() {
                Ok(Input::Complete { word, is_command }) => {
                    send(&Event::Completions(self.completions(files, &word, is_command)));
                }
                Ok(Input::Text(text)) => return text,
                Ok(Input::Interrupt) if ancestors <= SHELL_ANCESTORS => return b"\n".into(),
                _ => return Vec::new(),
            }
        }
    }

    fn completions(&self, files: &Files<'_>, word: &str, is_command: bool) -> Vec<String> {
        let typed_directory = &word[..word.rfind('/').map_or(0, |slash| slash + 1)];
        let mut names = if is_command && typed_directory.is_empty() {
            [files.list("/tmp/.bin"), files.list("/in/shell/bin"), self.functions.clone()].concat()
        } else {
            let current =
                if word.starts_with('/') { String::new() } else { files.state("directory") };
            let names = files.list(&format!("{current}/{typed_directory}"));
            names.iter().map(|name| format!("{typed_directory}{name}")).collect()
        };
        names.retain(|name| name.starts_with(word));
        names.sort();
        names.dedup();
        names.truncate(COMPLETIONS_MAX);
        names
    }

    fn answer(&self, request: &str, files: &mut Files<'_>) -> Result<(), String> {
        if let Some(path) = request.strip_prefix("edit ") {
            return self.edit(path, files).map_err(|why| format!("cannot edit {path}: {why}"));
        }
        if request == "save" {
            let patch = files.read(&format!("{STATE}/patch"));
            send(&Event::Patch(patch.map_err(|why| format!("cannot save the patch: {why}"))?));
            return Ok(());
        }
        let differing = files.differing(&format!("{STATE}/a"), &format!("{STATE}/b"));
        files.write(&format!("{STATE}/differing"), &differing).map_err(|error| error.to_string())
    }

    fn edit(&self, path: &str, files: &mut Files<'_>) -> Result<(), String> {
        if path.starts_with("/in/") {
            return Err("inputs are read-only".into());
        }
        let old = if files.find(path).is_ok() { files.read(path)? } else { Vec::new() };
        send(&Event::Edit { path: path.into(), content: old.clone() });
        match self.inputs.iter().find(|input| !matches!(input, Input::Interrupt)) {
            // An unchanged file keeps its time, so that make leaves it alone.
            Some(Input::Edited(Some(new))) if new == old => Ok(()),
            Some(Input::Edited(Some(new))) => {
                files.write(path, &new).map_err(|error| error.to_string())
            }
            _ => Err("it is unchanged".into()),
        }
    }
}
