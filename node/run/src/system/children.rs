//! The requests for pipes and child processes.
//!
//! `fork` copies this whole process, so a child has its parent's view of the files. `exec` replaces
//! only the module. Neither can reach a native program.

use std::{collections::BTreeSet, ffi::OsString, path::Path, sync::Arc};

use platform::{
    children, paths,
    posix::io::{Errno, Result},
};

use super::{
    Call,
    descriptors::{Descriptor, Rights, Role},
    requests::Words,
};
use crate::{
    profile::commands::{Commands, Loaded},
    signals::{self, SIGCHLD},
    unit::{Unit, own_id},
    view::View,
};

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
    /// The number of processes of this run from which this one descends.
    depth: usize,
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

/// Gives this process the streams that a parent has passed. A component ignores the rights of a
/// descriptor, so it gets none that the parent could not have used in the same direction.
pub(crate) fn adopt_streams(inherited: &[(u32, Descriptor)]) -> Result<()> {
    crate::screen::remember_stderr()?;
    let null = super::open_null()?;
    for number in 0..3 {
        let passed = inherited.iter().rfind(|(given, _)| *given == number);
        let usable = passed.filter(|(_, descriptor)| descriptor.serves_as(number));
        children::redirect(number, usable.map_or(&null, |(_, descriptor)| &descriptor.fd))?;
    }
    Ok(())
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
        let (_, view) = self.commands()?;
        let family = &mut self.guest.family;
        if family.depth >= ANCESTORS_MAX {
            return Err(Errno::AGAIN);
        }
        view.share_temporary();
        view.unit.share()?;
        let reserved = view.unit.reserve(self.guest.limiter.limit).map_err(|limit| {
            view.reach(limit);
            Errno::AGAIN
        })?;
        let forked = self.guest.signals.fork(|| reserved.enter());
        reserved.settle(forked);
        *id = forked?.into();
        if *id != 0 {
            family.children.insert(*id as i32);
            return Ok(());
        }
        family.children.clear();
        family.depth += 1;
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
        let unit = &self.guest.view.as_ref().ok_or(Errno::CHILD)?.unit;
        let (own, signals) = (&mut self.guest.family.children, &self.guest.signals);
        let wanted = *id as i32;
        let includes_stopped = *options & STOPPED != 0;
        loop {
            let candidates = Vec::from_iter(own.iter().copied().filter(|child| match wanted {
                -1 => true,
                ..=0 => unit.is_in_group(*child, wanted.wrapping_neg()),
                _ => *child == wanted,
            }));
            let ready = first_to_reap(&candidates, includes_stopped)?;
            if let Some(child) = ready {
                signals.catch_up(child);
            }

            // A handler that waits for all children would miss one that this call has taken.
            signals.heed_stop();
            if signals.is_asked_to_end() {
                return Err(Errno::INTR);
            }
            if candidates.is_empty() {
                return Err(Errno::CHILD);
            }

            let Some(ready) = ready else {
                if *options & NO_HANG != 0 {
                    *id = 0;
                    return Ok(());
                }
                signals.wait_for_any()?;
                continue;
            };

            // A stopped child may have continued meanwhile.
            let Some((child, status)) = children::reap(ready, includes_stopped)? else { continue };
            if status & STOPPED_STATUS != STOPPED_STATUS {
                own.remove(&child);
                unit.forget(child);
                if signals.is_ignored(SIGCHLD) {
                    continue;
                }
            }
            (*id, *options) = (child.into(), status.into());
            return Ok(());
        }
    }

    pub(super) fn send_signal(&mut self, &mut [target, signal, ..]: &mut Words) -> Result<()> {
        let [target, signal] = [target, signal].map(|word| word as i32);
        // An editor suspends the whole job, as the key for that would.
        if target == 0 && signals::STOPPING.contains(&signal) && crate::screen::is_changed() {
            return children::kill(0, signal);
        }
        match &self.guest.view {
            Some(view) => view.unit.signal(target, signal),
            None => Unit::default().signal(target, signal),
        }
    }

    /// A session is only a group, because no process of a run may leave the terminal's control.
    pub(super) fn start_group(&mut self, &mut [process, _, group, ..]: &mut Words) -> Result<()> {
        let process = match process as i32 {
            0 => own_id(),
            child if self.guest.family.children.contains(&child) => child,
            _ => return Err(Errno::SRCH),
        };
        let unit = &self.guest.view.as_ref().ok_or(Errno::PERM)?.unit;
        unit.join(process, if group == 0 { process } else { group as i32 })
    }
}

/// Returns one of some children that has ended or, if wanted, stopped. Assize's optimizer is a child
/// too, and must stay out of this.
fn first_to_reap(candidates: &[i32], includes_stopped: bool) -> Result<Option<i32>> {
    for child in candidates {
        if children::can_reap(*child, includes_stopped)? {
            return Ok(Some(*child));
        }
    }
    Ok(None)
}
