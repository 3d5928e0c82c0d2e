//! Tells the user of each refusal when it happens, and only once in a run.
//!
//! A report at the end would be lost with a process that dies of a signal.

use std::{
    collections::BTreeSet,
    fmt,
    path::PathBuf,
    sync::{Mutex, OnceLock},
};

use super::{View, locked, questions::Asker};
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
    /// A file with pins, which no program can change.
    Pins(PathBuf),
    /// A build file or one of Git, which the program could change if its user had named it.
    Obeyed(PathBuf),
    /// A file that the program could not change, because its script lacks a variable.
    Protected(PathBuf),
    /// A new file that has stayed under another name than the program gave it.
    Disguised(PathBuf),
    /// Variables that are set, and that the program has asked for.
    Variables(BTreeSet<String>),
    /// The code lists the variables, or computes a name.
    AllVariables,
    /// A command that exists only as a native program.
    Native(String),
    /// A command that is installed, but that the project of a pinned tool does not pin.
    Unpinned(String),
    /// The program could not start a command for another reason.
    NoCommand,
    /// The program has failed after a search for a compiler, which the user lets count as absent.
    NoCompiler,
    /// A part of Bash that the shell lacks.
    Feature(String),
    Limit(Limit),
    /// Processes that have outlived the first one, and have been ended.
    Leftovers,
}

/// The consequence of a [`Notice`] for the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Effect {
    None,
    /// The result may be incomplete.
    Loss,
    /// The run has been ended before it could act on a refusal.
    Stop,
}

type Listener = Box<dyn Fn(&Notice, Effect) + Send + Sync>;

#[derive(Default)]
pub(super) struct Audience {
    listener: OnceLock<Listener>,
    pub(super) asker: OnceLock<Box<dyn Asker>>,
    /// The notices that wait for a listener, or for the end of a program that uses the whole screen.
    waiting: Mutex<Vec<(Notice, Effect)>>,
}

impl fmt::Debug for Audience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Audience").finish_non_exhaustive()
    }
}

impl View {
    /// Sets the function that receives the notices of all processes.
    #[doc(hidden)]
    pub fn listen(&self, listener: impl Fn(&Notice, Effect) + Send + Sync + 'static) {
        self.audience.listener.get_or_init(|| Box::new(listener));
        self.tell_waiting();
    }

    pub(crate) fn ask_with(&self, asker: Box<dyn Asker>) {
        self.audience.asker.get_or_init(|| asker);
    }

    pub(crate) fn tell(&self, notice: Notice) {
        self.tell_with_effect(notice, Effect::None);
    }

    pub(crate) fn tell_with_effect(&self, mut notice: Notice, effect: Effect) {
        let is_news = if effect == Effect::Stop {
            self.unit.establish(Fact::Explained)
        } else if self.unit.holds(Fact::Explained) {
            // Whatever follows a stop is only its consequence.
            matches!(notice, Notice::Disguised(_))
        } else {
            self.keep_news(&mut notice, effect)
        };
        if !is_news {
            return;
        }

        locked(&self.audience.waiting).push((notice, effect));
        if !crate::screen::is_taken() {
            self.tell_waiting();
        }
    }

    /// Removes from a notice what has already been printed. Returns `false` if nothing remains.
    fn keep_news(&self, notice: &mut Notice, effect: Effect) -> bool {
        let subject = match notice {
            // The user must allow each variable, whereas the files of one walk have one cure.
            Notice::Variables(names) => {
                names.retain(|name| self.is_first_mention(name, effect));
                return !names.is_empty();
            }
            Notice::File(refusal) => format!("{:?}", refusal.path),
            _ => format!("{notice:?}"),
        };

        let kind = std::mem::discriminant(notice);
        let slots = (0..NOTICES_MAX).map(|slot| format!("{kind:?} {effect:?} {slot}"));
        let mut free =
            slots.filter(|slot| !self.unit.told.current().texts.contains(slot.as_bytes()));
        free.next().is_some_and(|slot| {
            self.is_first_mention(&subject, effect) && self.unit.told.insert(slot.as_bytes())
        })
    }

    /// A loss is worth an error even after a mere hint about the same subject.
    fn is_first_mention(&self, subject: &str, effect: Effect) -> bool {
        let is_new = self.unit.told.insert(subject.as_bytes());
        if effect == Effect::None {
            is_new
        } else {
            self.unit.told.insert(format!("lost {subject}").as_bytes())
        }
    }

    fn tell_waiting(&self) {
        if let Some(listener) = self.audience.listener.get() {
            let waiting = std::mem::take(&mut *locked(&self.audience.waiting));
            if !waiting.is_empty() {
                crate::screen::with_own_stderr(|| {
                    waiting.iter().for_each(|(notice, effect)| listener(notice, *effect))
                });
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
        }
        self.tell_waiting();
    }
}
