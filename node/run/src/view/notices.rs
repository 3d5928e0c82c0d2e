//! Tells the user of each refusal when it happens, and only once in a run.
//!
//! A report at the end would be lost with a process that dies of a signal.

use std::{
    fmt,
    path::PathBuf,
    sync::{Mutex, OnceLock},
};

use super::{View, locked};
use crate::unit::{Fact, Limit};

/// Maximum number of notices of one kind in a run.
const NOTICES_MAX: usize = 3;

/// A file that a program could not use, although a native one could.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refusal {
    pub path: PathBuf,
    pub writes: bool,
    /// `false` for the files of Assize itself.
    pub can_be_granted: bool,
}

/// An event that the user should know of.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// A file that the program could not use.
    File(Refusal),
    /// Such a file, without which the result may be incomplete.
    LostFile(Refusal),
    /// A file with pins, which no program can change.
    Pins(PathBuf),
    /// A build file or one of Git, which the program could change if its user had named it.
    Obeyed(PathBuf),
    /// A file that the program could not change, because its script lacks a variable.
    Protected(PathBuf),
    /// A new file that has stayed under another name than the program gave it.
    Disguised(PathBuf),
    /// A variable that is set, and that the program has asked for.
    Variable(String),
    /// The code lists the variables, or computes a name.
    AllVariables,
    /// A command that exists only as a native program.
    Native(String),
    /// A command that is installed, but that the project of a pinned tool does not pin.
    Unpinned(String),
    /// The program could not start a command for another reason.
    NoCommand,
    /// A part of Bash that the shell lacks.
    Feature(String),
    Limit(Limit),
    /// Processes that have outlived the first one, and have been ended.
    Leftovers,
    /// The run has been ended before it could act on a refusal.
    Stopped,
    /// The result may be incomplete.
    Incomplete,
    /// Access to all files and variables would have avoided a refusal.
    Grantable,
}

type Listener = Box<dyn Fn(&Notice) + Send + Sync>;

#[derive(Default)]
pub(super) struct Audience {
    listener: OnceLock<Listener>,
    /// The notices that wait for a listener, or for the end of a program that uses the whole screen.
    waiting: Mutex<Vec<Notice>>,
}

impl fmt::Debug for Audience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Audience").finish_non_exhaustive()
    }
}

impl View {
    /// Sets the function that receives the notices of all processes.
    #[doc(hidden)]
    pub fn listen(&self, listener: impl Fn(&Notice) + Send + Sync + 'static) {
        self.audience.listener.get_or_init(|| Box::new(listener));
        self.tell_waiting();
    }

    pub(crate) fn tell(&self, notice: Notice) {
        let identity = match &notice {
            Notice::File(refusal) | Notice::LostFile(refusal) => format!("{:?}", refusal.path),
            other => format!("{other:?}"),
        };
        let kind = std::mem::discriminant(&notice);
        // The user must allow each variable, whereas the files of one walk have one cure.
        let slots = if matches!(notice, Notice::Variable(_)) { usize::MAX } else { NOTICES_MAX };
        let told = &self.unit.told;
        if told.current().texts.contains(identity.as_bytes())
            || !(0..slots).any(|slot| told.insert(format!("{kind:?} {slot}").as_bytes()))
            || !told.insert(identity.as_bytes())
        {
            return;
        }
        if let Notice::File(Refusal { can_be_granted: true, .. })
        | Notice::LostFile(Refusal { can_be_granted: true, .. })
        | Notice::Obeyed(_)
        | Notice::Variable(_)
        | Notice::AllVariables = notice
        {
            self.unit.establish(Fact::Grantable);
        }
        locked(&self.audience.waiting).push(notice);
        if !crate::screen::is_taken() {
            self.tell_waiting();
        }
    }

    fn tell_waiting(&self) {
        if let Some(listener) = self.audience.listener.get() {
            let waiting = std::mem::take(&mut *locked(&self.audience.waiting));
            if !waiting.is_empty() {
                crate::screen::with_own_stderr(|| waiting.iter().for_each(listener));
            }
        }
    }

    /// Leaves the waiting notices to the parent of this process.
    pub(super) fn forget_notices(&self) {
        locked(&self.audience.waiting).clear();
    }

    /// Gives the last notices of this process, which is ending. The first process speaks for the run.
    pub(crate) fn conclude(&self) {
        if self.unit.is_first() {
            self.disguised().into_iter().for_each(|path| self.tell(Notice::Disguised(path)));
            if self.unit.holds(Fact::Loss) {
                self.tell(Notice::Incomplete);
            }
            if self.unit.holds(Fact::Grantable) {
                self.tell(Notice::Grantable);
            }
        }
        self.tell_waiting();
    }
}
