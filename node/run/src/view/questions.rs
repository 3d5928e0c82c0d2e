//! Asks the user for a file or a variable at the moment at which a program needs it.
//!
//! An answer holds for all processes of the run. They wait while a question is open, so none of them
//! can overwrite it, read the answer, or make the terminal type one.

use std::{collections::BTreeSet, env, ffi::OsString, path::Path};

use access::{Access, Permission};
use platform::paths::to_program;

use super::{Level, View};
use crate::{script::Variables, unit::Fact};

/// The user's side of a question.
pub trait Asker: Send + Sync {
    /// Returns the decision on all of `wanted`.
    fn ask(&self, wanted: &Access) -> Answer;

    /// Grants the access to later runs too.
    fn remember(&self, granted: &Access);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Answer {
    Always,
    ThisRun,
    No,
}

/// The run has its own `PATH`, on which it finds its commands.
pub(crate) const OWN_VARIABLE: &str = "PATH";

/// Returns the text that stands for a permission among the answers of a run.
fn key(permission: &Permission) -> Vec<u8> {
    permission.to_string().into_bytes()
}

fn passage_key(directory: &Path) -> Vec<u8> {
    [b"pass through ", directory.as_os_str().as_encoded_bytes()].concat()
}

/// Returns `None` for a path that cannot be shown plainly.
fn for_file(path: &Path, level: Level) -> Option<Permission> {
    let option = if level == Level::Write { "write" } else { "read" };
    Permission::from_option(option, to_program(path).to_str()?).ok()
}

impl View {
    pub(crate) fn can_ask(&self) -> bool {
        self.audience.asker.get().is_some() && !self.unit.holds(Fact::Declined)
    }

    fn has_answered(&self, permission: &Permission) -> bool {
        self.unit.holds(Fact::Widened)
            && self.unit.answers.current().texts.contains(&key(permission))
    }

    /// Returns `true` if the user grants all of `wanted`, or has done so before. After one refusal,
    /// the run asks nothing more, so that a program cannot wear its user down.
    fn obtain(&self, mut wanted: Access) -> bool {
        let Some(asker) = self.audience.asker.get() else { return false };
        let _turn = self.unit.open_question();

        wanted.retain(|permission| !self.has_answered(permission));
        if wanted.is_empty() {
            return true;
        }
        if !self.can_ask() || self.unit.holds(Fact::Stopped) || crate::screen::is_taken() {
            return false;
        }

        let answer = asker.ask(&wanted);
        // Another process may have read a part of the answer, and has then voided it.
        if answer == Answer::No || self.unit.holds(Fact::Declined) {
            self.unit.establish(Fact::Declined);
            return false;
        }
        if answer == Answer::Always {
            asker.remember(&wanted);
        }

        for permission in &wanted {
            self.unit.answers.insert(&key(permission));
        }
        self.unit.establish(Fact::Widened);
        true
    }

    /// Returns `true` if the user grants a resolved path.
    pub(super) fn obtain_file(&self, path: &Path, level: Level) -> bool {
        let Some(permission) = for_file(path, level) else { return false };
        if self.is_hidden(path) || !self.obtain([permission].into()) {
            return false;
        }

        for directory in path.ancestors().skip(1) {
            self.unit.answers.insert(&passage_key(directory));
        }
        true
    }

    /// Returns the access that an answer has given to exactly this path.
    pub(super) fn answered_level(&self, path: &Path) -> Option<Level> {
        if !self.unit.holds(Fact::Widened) {
            return None;
        }
        [Level::Write, Level::Read].into_iter().find(|level| {
            for_file(path, *level).is_some_and(|permission| self.has_answered(&permission))
        })
    }

    pub(super) fn leads_to_answer(&self, directory: &Path) -> bool {
        self.unit.holds(Fact::Widened)
            && self.unit.answers.current().texts.contains(&passage_key(directory))
    }

    /// Returns `true` if the user lets a native command count as absent.
    pub(crate) fn obtain_absence(&self, command: &str) -> bool {
        Permission::without(command).is_ok_and(|permission| self.obtain([permission].into()))
    }

    pub(crate) fn does_without(&self, command: &str) -> bool {
        Permission::without(command).is_ok_and(|permission| self.has_answered(&permission))
    }

    fn is_variable_granted(&self, name: &str) -> bool {
        self.has_answered(&Permission::Env(name.into()))
            || name != OWN_VARIABLE && self.has_answered(&Permission::all_variables())
    }

    fn obtain_variables(&self, names: &BTreeSet<String>) -> bool {
        let open = names.iter().filter(|name| !self.is_variable_granted(name));
        let wanted = open.map(|name| Permission::from_user("env", name.clone()));
        wanted.collect::<Result<_, _>>().is_ok_and(|wanted| self.obtain(wanted))
    }

    /// Returns the variables that the user has granted, and that this program still lacks.
    fn undelivered(&self) -> Vec<String> {
        self.script
            .withheld()
            .iter()
            .filter(|name| self.is_variable_granted(name))
            .cloned()
            .collect()
    }

    fn deliver(&self, name: String) -> Option<(String, String)> {
        self.script.unset(Some(&name));
        let value = env::var(&name).ok()?;
        Some((name, value))
    }

    /// Returns the name and the value of a withheld variable that make or the shell needs now. Without
    /// a name, returns the next of them. Stops the run unless the user agrees.
    pub(crate) fn take_variable(&self, name: Option<&str>) -> Option<(String, String)> {
        let is_settled = match name {
            _ if !self.script.lacks(name) => true,
            Some(name) => {
                self.is_variable_granted(name)
                    || self.obtain_variables(&self.variables_around(name))
            }
            None => self.obtain([Permission::all_variables()].into()),
        };
        if !is_settled {
            self.need_variable(name);
            return None;
        }

        let granted = self.undelivered();
        if let Some(name) = name {
            return self.deliver(granted.into_iter().find(|granted| granted == name)?);
        }

        // The shell drops a listed value while a `local` shadows it, so it must be able to ask again.
        let name = self.script.list_next(granted)?;
        let value = env::var(&name).ok()?;
        Some((name, value))
    }

    /// Returns the granted variables for a program that is about to start. Other interpreters than
    /// make and the shell take no variable later, so this asks for those that their code reads.
    pub(crate) fn take_first_variables(&self, args: &[OsString]) -> Vec<(String, String)> {
        let mut asked = self.script.at_start(args);
        if asked.steer_script && self.obtain_variables(&asked.named) {
            asked = Variables { unknown: asked.unknown, ..Variables::default() };
        }
        self.refuse_variables(asked);

        self.undelivered().into_iter().filter_map(|name| self.deliver(name)).collect()
    }
}
