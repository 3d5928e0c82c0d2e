//! The messages between a session and its worker. Each is one line of JSON.

use std::{
    collections::BTreeMap,
    io::{self, BufRead, Read as _, Write},
    path::PathBuf,
};

use sandbox::failure::Failure;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::job::Job;

/// Maximum size of an edited file, and of the patch.
pub const FILE_BYTES_MAX: u64 = 16 << 20;

/// Maximum length of a message. A byte takes up to four characters.
const MESSAGE_BYTES_MAX: u64 = 5 * FILE_BYTES_MAX;

#[derive(Serialize, Deserialize)]
pub(super) struct ShellJob {
    pub(super) job: Job,
    pub(super) name: String,
    /// The archive with the shell.
    pub(super) shell: PathBuf,
    /// The compiled files of all modules that the shell can start, by guest path.
    pub(super) modules: BTreeMap<String, PathBuf>,
    pub(super) steps: usize,
}

/// A message from the worker.
#[derive(Debug, Serialize, Deserialize)]
pub enum Event {
    Output(Vec<u8>),
    /// The steps before the shell have ended, perhaps with this failure.
    Opened(Option<Failure>),
    /// Something that would end a build has ended the shell. A new one has the same files.
    Restarted(Failure),
    /// A program waits for [`Input::Text`].
    Reading,
    /// The answer to [`Input::Complete`].
    Completions(Vec<String>),
    /// The shell waits for [`Input::Edited`].
    Edit {
        path: String,
        content: Vec<u8>,
    },
    /// All changes to the source so far.
    Patch(Vec<u8>),
    /// The next interruption abandons the session, because the command has ignored the others.
    Unresponsive,
    Abandoned,
    Exited(u32),
    /// The shell cannot start.
    Failed(Failure),
}

/// A message to the worker.
#[derive(Debug, Serialize, Deserialize)]
pub enum Input {
    /// No bytes mean the end of the input.
    Text(Vec<u8>),
    /// Asks for the paths or the commands that begin with a word.
    Complete {
        word: String,
        is_command: bool,
    },
    /// The new content, or `None` if the editor has failed.
    Edited(Option<Vec<u8>>),
    Interrupt,
}

pub(super) fn send(to: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    to.write_all(&line)?;
    to.flush()
}

/// Returns `None` at the end of the stream.
pub(super) fn receive<M: DeserializeOwned>(from: &mut impl BufRead) -> io::Result<Option<M>> {
    let mut line = Vec::new();
    from.take(MESSAGE_BYTES_MAX).read_until(b'\n', &mut line)?;
    Ok(if line.is_empty() { None } else { Some(serde_json::from_slice(&line)?) })
}
