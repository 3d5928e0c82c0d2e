//! The requests for pipes and child processes.
//!
//! `fork` copies this whole process, so a child has its parent's view of the files. `exec` replaces
//! only the module. Neither can reach a native program.

use std::{collections::BTreeSet, ffi::OsString, path::Path, sync::Arc};

use platform::{
    internal::children,
    paths,
    posix::io::{Errno, Result},
};

use super::{
    Call,
    descriptors::{Descriptor, Rights, Role},
    requests::Words,
};
use crate::{
    profile::commands::{Commands, Loaded},
    signals,
    view::View,
};

/// Maximum number of children of one process that it has not waited for.
const CHILDREN_MAX: usize = 1024;

/// Maximum number of ancestors of a process, as in a build.
const ANCESTORS_MAX: usize = sandbox::spawn::ANCESTORS_MAX;

/// Maximum size of the arguments, and of the variables, in bytes.
const TEXT_BYTES_MAX: i64 = 4 << 20;

/// The numbers that a descriptor other than 0, 1 and 2 can have in a new program. Lower ones are for
/// its directories.
const INHERITED: std::ops::Range<u32> = 128..1024;

/// The options of `waitpid`.
const NO_HANG: i64 = 1;
const STOPPED: i64 = 2;

/// The low bits of the status of a child that has stopped, but not ended.
const STOPPED_STATUS: i32 = 0x7f;

/// The state of a process that outlasts `exec`.
#[derive(Default)]
pub(crate) struct Family {
    /// `None` if the program cannot start others.
    pub(crate) commands: Option<Arc<Commands>>,
    children: BTreeSet<i32>,
    /// The processes of this run from which this one descends, oldest first.
    ancestors: Vec<i32>,
    /// The program that `exec` will start.
    pub(crate) loaded: Option<Loaded>,
    /// The descriptors of that program, once `exec` has been called.
    pub(crate) inherited: Option<Vec<(u32, Descriptor)>>,
}

impl Family {
    pub(crate) fn new(commands: Option<Arc<Commands>>) -> Self {
        Self { commands, ..Self::default() }
    }
}

fn own_id() -> i32 {
    std::process::id().cast_signed()
}

impl Call<'_> {
    fn commands(&self) -> Result<(Arc<Commands>, Arc<View>)> {
        self.guest.family.commands.clone().zip(self.guest.view.clone()).ok_or(Errno::NOSYS)
    }

    pub(super) fn pipe(&mut self, words: &mut Words) -> Result<()> {
        let [reader, writer] = children::pipe()?;
        let descriptors = &mut self.guest.descriptors;
        words[0] = descriptors.add(Descriptor::new(reader, Role::Pipe, Rights::READ))?.into();
        words[1] = descriptors.add(Descriptor::new(writer, Role::Pipe, Rights::WRITE))?.into();
        Ok(())
    }

    pub(super) fn fork(&mut self, [id, ..]: &mut Words) -> Result<()> {
        let (commands, view) = self.commands()?;
        let family = &mut self.guest.family;
        if family.children.len() >= CHILDREN_MAX || family.ancestors.len() >= ANCESTORS_MAX {
            return Err(Errno::AGAIN);
        }
        let parent = own_id();
        commands.prepare_fork(&view)?;
        *id = self.guest.signals.fork()?.into();
        if *id != 0 {
            family.children.insert(*id as i32);
            return Ok(());
        }
        family.children.clear();
        family.ancestors.push(parent);
        view.forget_refusals();
        crate::screen::forget_changes();
        // The program has copies. The originals would keep the caller's pipes from closing.
        if let Ok(null) = super::open_null() {
            let _ = children::redirect(0, &null).and(children::redirect(1, &null));
        }
        Ok(())
    }

    /// Returns the strings at an address. Each ends with a NUL.
    fn strings(&self, at: i64, len: i64) -> Result<Vec<OsString>> {
        if !(0..=TEXT_BYTES_MAX).contains(&len) {
            return Err(Errno::TOOBIG);
        }
        let bytes = self.memory.slice(at as u32, len as u32)?.to_vec();
        let string = |text: &[u8]| Some(paths::from_bytes(text.strip_suffix(b"\0")?)?.into());
        bytes
            .split_inclusive(|byte| *byte == 0)
            .map(string)
            .collect::<Option<_>>()
            .ok_or(Errno::INVAL)
    }

    pub(super) fn load(
        &mut self,
        &mut [args, args_len, env, env_len, ..]: &mut Words,
    ) -> Result<()> {
        let (commands, view) = self.commands()?;
        let [path, directory, args @ ..] = &*self.strings(args, args_len)? else {
            return Err(Errno::INVAL);
        };
        let env = self.strings(env, env_len)?;
        let loaded = commands.load(&view, Path::new(path), Path::new(directory), args, env)?;
        self.guest.family.loaded = Some(loaded);
        Ok(())
    }

    pub(super) fn exec(&mut self, &mut [pairs, count, ..]: &mut Words) -> Result<()> {
        if self.guest.family.loaded.is_none() || !(0..=INHERITED.end.into()).contains(&count) {
            return Err(Errno::INVAL);
        }
        let mut inherited = Vec::new();
        for pair in self.memory.slice(pairs as u32, 8 * count as u32)?.as_chunks().0 {
            let pair = u64::from_le_bytes(*pair);
            let number =
                Some(pair as u32).filter(|number| *number < 3 || INHERITED.contains(number));
            let original = self.guest.descriptors.get((pair >> 32) as u32)?;
            inherited.push((number.ok_or(Errno::BADF)?, original.duplicate()?));
        }
        self.guest.family.inherited = Some(inherited);
        self.guest.exit(0);
        Ok(())
    }

    pub(super) fn wait(&mut self, [id, options, ..]: &mut Words) -> Result<()> {
        let own = &mut self.guest.family.children;
        while (*id <= 0 && !own.is_empty()) || own.contains(&(*id as i32)) {
            match children::reap(*id as i32, *options & STOPPED != 0)? {
                Some((child, status)) if own.contains(&child) => {
                    if status & STOPPED_STATUS != STOPPED_STATUS {
                        own.remove(&child);
                    }
                    (*id, *options) = (child.into(), status.into());
                    return Ok(());
                }
                // Assize's optimizer is a child too.
                Some(_) => {}
                None if *options & NO_HANG != 0 => {
                    *id = 0;
                    return Ok(());
                }
                None => self.guest.signals.wait_for_any()?,
            }
        }
        Err(Errno::CHILD)
    }

    /// Reaches the parent within this run, the children, and the groups that they lead.
    pub(super) fn send_signal(&mut self, &mut [target, signal, ..]: &mut Words) -> Result<()> {
        let target = target as i32;
        let signal = signal as i32;
        let family = &self.guest.family;
        // An editor suspends the whole job, as the key for that would.
        if target == 0 && signals::STOPPING.contains(&signal) && crate::screen::is_changed() {
            return children::kill(0, signal);
        }
        let is_parent =
            family.ancestors.last() == Some(&target) && children::relatives()[0] == target;
        if is_parent || family.children.contains(&target.wrapping_abs()) {
            return children::kill(target, signal);
        }
        // Programs test whether the owner of a lock file is alive.
        children::kill(target, 0).and(Err(Errno::PERM))
    }

    pub(super) fn start_group(&mut self, &mut [process, is_session, ..]: &mut Words) -> Result<()> {
        let family = &self.guest.family;
        match process as i32 {
            child if family.children.contains(&child) => children::start_group(child),
            // The first process must stay within the reach of Ctrl-C.
            0 if family.ancestors.is_empty() => Err(Errno::PERM),
            0 if is_session != 0 => children::start_session(),
            0 => children::start_group(0),
            _ => Err(Errno::SRCH),
        }
    }
}
