//! The rule for all that a program asks for and does not get (docs/concepts/access.md).
//!
//! The program gets an error that differs from absence, and its user gets a hint. If the result may
//! lack data, the run does not end with 0.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use platform::{paths::OWN_PROCESS, posix::io::Errno, shell::search_path};

use super::{
    Level, Use, View, has_dot, locked,
    notices::{Effect, Notice, Refusal},
};
use crate::{
    resolve::resolve,
    script::Variables,
    unit::{Fact, Limit},
};

/// The exit code that replaces 0 after a loss. It is `EX_IOERR` of sysexits.h.
pub(crate) const INCOMPLETE: i32 = 74;

/// Maximum number of refused files that are remembered.
const REFUSALS_MAX: usize = 3;

/// These directories describe the machine, and hold none of the user's data.
const MACHINE: [&str; 7] = ["/bin", "/dev", "/lib", "/proc", "/sbin", "/sys", "/usr"];

/// Programs look for optional files in these directories too.
const SETTINGS: [&str; 2] = ["/etc", "/var"];

/// Common libraries try these at every start, and do well without them.
const UNREPORTED: [&str; 3] = ["/etc/gitconfig", "/etc/xml/catalog", OWN_PROCESS];

/// The refusals of a run, other than those of files.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Missed {
    /// The variables that are set, and that the program has asked for.
    pub variables: BTreeSet<String>,
    /// `true` if its code lists the variables, or computes a name.
    pub unknown_variables: bool,
    /// `true` if it has tried to start a command in vain.
    pub command: bool,
    /// The last such command, if it exists only as a native program.
    pub native: Option<String>,
    /// A file that it could not change, because its script lacks a variable.
    pub protected: Option<PathBuf>,
    /// `true` if the result may be incomplete, for any of these reasons or because of a file.
    pub data: bool,
}

/// The importance of a refused file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// Reported only if the program fails.
    Routine,
    Reported,
    /// Reported, and the result may be incomplete.
    Loss,
}

#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// The heaviest and latest ones come last.
    files: Vec<(Weight, Refusal)>,
    /// The last refusal that the user could avoid with a grant.
    last: Option<Refusal>,
    missed: Missed,
    /// The notice of the last withheld command that the program has searched for.
    sought: Option<Notice>,
    /// The paths that the run has created, if it may change no other files.
    own_files: Option<BTreeSet<PathBuf>>,
    /// The directories with guarded entries that the program has listed.
    listed: BTreeSet<PathBuf>,
    /// `true` if the program has listed any directory.
    has_listed: bool,
}

/// The exit code of a shell that cannot parse its script.
const SYNTAX_ERROR: i32 = 2;

impl View {
    /// Returns the last file that the program was denied access to, ignoring files that cannot be
    /// granted.
    pub fn refused(&self) -> Option<PathBuf> {
        locked(&self.refusals).last.clone().map(|refusal| refusal.path)
    }

    /// Returns the latest refusals. A mere look for an optional file counts only after a failure.
    pub fn refusals(&self, has_failed: bool) -> Vec<Refusal> {
        let refusals = locked(&self.refusals);
        let last = refusals
            .last
            .iter()
            .filter(|_| has_failed && refusals.files.is_empty() && refusals.sought.is_none());
        refusals.files.iter().map(|(_, refusal)| refusal).chain(last).cloned().collect()
    }

    pub fn missed(&self) -> Missed {
        Missed { data: self.unit.holds(Fact::Loss), ..locked(&self.refusals).missed.clone() }
    }

    /// Returns the exit code of this process, given that of its program. The first process answers for
    /// the losses of all.
    pub(crate) fn exit_code(&self, own: i32) -> i32 {
        // The shell reports what it lacks of Bash, but an array already fails in its parser.
        if own == SYNTAX_ERROR && self.script.assigns_bash_array() {
            self.tell_with_effect(Notice::Feature("arrays".into()), Effect::Loss);
        }

        let has_loss = locked(&self.refusals).missed.data
            || (self.unit.is_first() && self.unit.holds(Fact::Loss));
        if own == 0 && has_loss { INCOMPLETE } else { own }
    }

    /// Reports an event after which the result may be incomplete. Stops the run if a script of make or
    /// the shell could use that result.
    pub(crate) fn lose(&self, notice: Notice) {
        locked(&self.refusals).missed.data = true;
        self.unit.establish(Fact::Loss);

        if self.serves_script() {
            self.stop(notice);
        } else {
            self.tell_with_effect(notice, Effect::Loss);
        }
    }

    /// Returns `true` for make, the shell, and all that they have started.
    pub(super) fn serves_script(&self) -> bool {
        self.is_below_script || self.script.is_exact()
    }

    fn stop(&self, reason: Notice) {
        self.unit.establish(Fact::Loss);
        self.tell_with_effect(reason, Effect::Stop);
        self.unit.stop();
    }

    pub(crate) fn reach(&self, limit: Limit) {
        self.lose(Notice::Limit(limit));
    }

    /// Stops the run if a script needs a withheld variable. `None` stands for the list of all.
    pub(crate) fn need_variable(&self, name: Option<&str>) {
        if self.script.lacks(name) {
            self.stop_for_variable(name);
        }
    }

    pub(crate) fn stop_for_variable(&self, name: Option<&str>) {
        locked(&self.refusals).missed.variables.extend(name.map(Into::into));
        self.stop(
            name.map_or(Notice::AllVariables, |name| {
                Notice::Variables(self.variables_around(name))
            }),
        );
    }

    /// Returns a variable that a script needs, with those that it is likely to need next.
    pub(super) fn variables_around(&self, name: &str) -> BTreeSet<String> {
        let mut names = self.script.likely_variables(&self.command_line);
        names.insert(name.into());
        names
    }

    pub(crate) fn need_feature(&self, name: &str) {
        self.lose(Notice::Feature(name.into()));
    }

    /// Notes that `system`, `popen` or `fork` has failed.
    pub(crate) fn refuse_any_command(&self) {
        let is_explained = std::mem::replace(&mut locked(&self.refusals).missed.command, true);
        if !is_explained && !self.unit.holds(Fact::Stopped) {
            self.lose(Notice::NoCommand);
        }
    }

    /// Notes that the program has tried to start a withheld command.
    pub(crate) fn refuse_command(&self, notice: Notice) {
        locked(&self.refusals).missed.command = true;
        if let Notice::Native(name) = &notice {
            locked(&self.refusals).missed.native = Some(name.clone());
        }
        self.lose(notice);
    }

    /// Notes that the program has searched for a withheld command. Libraries do so by habit.
    pub(crate) fn seek_command(&self, notice: Notice) {
        if self.script.reports_lookups() {
            self.refuse_command(notice);
        } else {
            locked(&self.refusals).sought = Some(notice);
        }
    }

    /// Notes that the program has searched for a compiler that counts as absent.
    pub(crate) fn miss_compiler(&self) {
        locked(&self.refusals).sought = Some(Notice::NoCompiler);
    }

    /// Reports the last search for a command or an optional file, after the program has failed.
    pub(crate) fn explain_failure(&self) {
        let sought = locked(&self.refusals).sought.clone();
        let files = self.refusals(true).into_iter().map(Notice::File);
        files.chain(sought).for_each(|notice| self.tell(notice));
    }

    /// Leaves the refusals so far to the parent of this process.
    pub(crate) fn forget_refusals(&self) {
        self.forget_notices();
        let mut refusals = locked(&self.refusals);
        *refusals = Refusals {
            own_files: refusals.own_files.take(),
            has_listed: refusals.has_listed,
            ..Refusals::default()
        };
    }

    /// Notes the withheld variables that some code reads, and protects existing files from that code.
    ///
    /// Reading a variable cannot fail, so a withheld one looks unset. A script could then destroy what
    /// a variable such as `DRY_RUN` was meant to keep.
    pub(crate) fn refuse_variables(&self, asked: Variables) {
        let mut refusals = locked(&self.refusals);
        refusals.missed.variables.extend(asked.named.iter().cloned());
        refusals.missed.unknown_variables |= asked.unknown;
        if asked.steer_script {
            refusals.own_files.get_or_insert_default();
        }
        drop(refusals);

        if asked.steer_script {
            return self.lose(Notice::Variables(asked.named));
        }
        self.tell(Notice::Variables(asked.named));
        if asked.unknown {
            self.tell(Notice::AllVariables);
        }
    }

    /// Fails for a file that is older than the run, if the script lacks a variable.
    pub(super) fn check_change(&self, path: &Path, purpose: Use) -> Result<(), Errno> {
        let mut refusals = locked(&self.refusals);
        let Some(own) = refusals.own_files.as_mut() else { return Ok(()) };
        match path.symlink_metadata() {
            _ if path.ancestors().any(|ancestor| own.contains(ancestor)) => {}
            Err(_) => _ = own.insert(path.into()),
            Ok(metadata) if metadata.is_dir() && purpose == Use::Write => {}
            Ok(_) if is_cache(path) => return Err(Errno::ACCESS),
            Ok(_) => {
                refusals.missed.protected = Some(path.into());
                drop(refusals);
                self.tell(Notice::Protected(path.into()));
                return Err(Errno::ACCESS);
            }
        }
        Ok(())
    }

    /// Succeeds if the user grants the path of a failed lookup. Otherwise, returns the error for the
    /// program. Only a missing file keeps [`Errno::NOENT`].
    pub(super) fn ask_or_refuse(
        &self,
        passed: &Path,
        follow: bool,
        purpose: Use,
        error: Errno,
    ) -> Result<(), Errno> {
        // A symlink on the way to a granted file appears as its target.
        let follow = follow || !purpose.changes() && passed.exists();
        let Ok(path) = resolve(passed, follow, |_| true) else { return Err(error) };
        let creates = purpose.changes() && path.parent().is_some_and(Path::is_dir);
        // Like a directory without permissions, a hidden one does not tell which names it has.
        let is_closed =
            path.ancestors().any(|ancestor| self.is_hidden(ancestor) && ancestor.exists());
        let is_granted =
            !self.is_hidden(&path) && self.access(&path) >= Some(Level::new(purpose.changes()));
        let is_missing = !(path.symlink_metadata().is_ok() || creates || is_closed);
        if is_missing || (is_granted && error != Errno::NOENT) {
            return Err(error);
        }

        let refused = Err(if error == Errno::NOENT { Errno::ACCESS } else { error });
        let Some(weight) = self.weigh(passed, &path, purpose) else { return refused };
        // `ls -a ~` meets many secrets, and its user has asked for none of them.
        let may_ask = weight == Weight::Loss && !self.is_listed_entry(&path);

        let has_file =
            is_granted || may_ask && self.obtain_file(&path, Level::new(purpose.changes()));
        if !has_file {
            self.refuse(path, purpose.changes(), weight);
            return refused;
        }

        for directory in self.invisible_detours(passed) {
            if !may_ask || !self.obtain_file(&directory, Level::Read) {
                self.refuse(directory, false, weight);
                return refused;
            }
        }

        if is_granted && self.file(passed, follow, purpose).is_err() {
            self.refuse(passed.into(), purpose.changes(), weight);
            return refused;
        }
        Ok(())
    }

    fn is_listed_entry(&self, path: &Path) -> bool {
        path.parent().is_some_and(|parent| locked(&self.refusals).listed.contains(parent))
    }

    pub(crate) fn note_listing(&self, directory: &Path) {
        locked(&self.refusals).has_listed = true;
        if self.is_fixed(directory) {
            locked(&self.refusals).listed.insert(directory.into());
        }
    }

    fn weigh_listing(&self, directory: &Path) -> Option<Weight> {
        let weight = self.weigh(directory, directory, Use::Read)?;
        // Python lists the directory of every script.
        Some(if self.script.directory() == Some(directory) { Weight::Routine } else { weight })
    }

    /// Returns `true` if the user grants a directory that the program could only pass through.
    pub(crate) fn obtain_listing(&self, directory: &Path) -> bool {
        let is_granted = self.weigh_listing(directory) == Some(Weight::Loss)
            && self.obtain_file(directory, Level::Read);
        if is_granted {
            self.note_listing(directory);
        }
        is_granted
    }

    pub(crate) fn refuse_listing(&self, directory: &Path) -> Errno {
        if let Some(weight) = self.weigh_listing(directory) {
            self.refuse(directory.into(), false, weight);
        }
        Errno::PERM
    }

    /// Returns the importance of a refusal, or `None` if it is not worth a report. `path` is the
    /// resolved form of `passed`.
    fn weigh(&self, passed: &Path, path: &Path, purpose: Use) -> Option<Weight> {
        // A project can be in such a directory too.
        let is_in = |directories: &[&str]| {
            directories.iter().any(|directory| {
                passed.starts_with(directory) && !self.current.starts_with(directory)
            })
        };
        let is_typed = self.command_line.contains(&*passed.to_string_lossy());
        // Archivers skip an entry of a directory if they cannot read its attributes.
        let is_entry = self.is_listed_entry(path);
        // They also skip a symlink that leads out of a granted directory.
        let has_listed = locked(&self.refusals).has_listed;
        let is_behind_link = has_listed && passed.ancestors().any(|at| self.is_granted_link(at));
        let parent = path.parent().unwrap_or(path);
        let is_on_path = || search_path().contains(&parent.into());
        // Programs look for their settings in the directories above. A child has been given its files.
        let is_probe = || {
            path.ancestors().any(|at| self.is_dotfile(at))
                || self.above.contains(parent) && (self.working.is_none() || has_dot(path))
        };
        Some(match purpose {
            _ if is_entry || is_behind_link || (is_typed && purpose != Use::Inspect) => {
                Weight::Loss
            }
            _ if is_typed && !self.serves_script() => Weight::Reported,
            _ if is_in(&UNREPORTED) => return None,
            _ if is_cache(path) => Weight::Routine,
            // Programs fall back to stdin without the terminal.
            Use::Read | Use::Write if path == "/dev/tty" => Weight::Reported,
            // A search of the `PATH` goes on to the commands of the run.
            Use::Inspect if is_on_path() => Weight::Routine,
            _ if self.script.is_exact() => Weight::Loss,
            Use::Inspect if is_in(&MACHINE) || is_in(&SETTINGS) => {
                path.is_file().then_some(Weight::Routine)?
            }
            Use::Inspect if is_probe() => Weight::Reported,
            Use::Read
                if is_in(&MACHINE)
                    || path.ancestors().any(|ancestor| self.is_setting(ancestor)) =>
            {
                Weight::Reported
            }
            _ => Weight::Loss,
        })
    }

    fn is_granted_link(&self, path: &Path) -> bool {
        path.is_symlink()
            && resolve(path, false, |_| true).is_ok_and(|link| self.access(&link).is_some())
    }

    fn refuse(&self, path: PathBuf, writes: bool, weight: Weight) {
        let refusal = Refusal { can_be_granted: !self.is_hidden(&path), path, writes };
        match weight {
            Weight::Routine => {}
            Weight::Reported => self.tell(Notice::File(refusal.clone())),
            Weight::Loss => self.lose(Notice::File(refusal.clone())),
        }
        let mut refusals = locked(&self.refusals);
        if weight > Weight::Routine {
            let earlier =
                refusals.files.extract_if(.., |(_, other)| other.path == refusal.path).last();
            let heaviest = earlier.map_or(weight, |(earlier, _)| earlier.max(weight));
            refusals.files.push((heaviest, refusal.clone()));
            refusals.files.sort_by_key(|(weight, _)| *weight);
            if refusals.files.len() > REFUSALS_MAX {
                refusals.files.remove(0);
            }
        }
        if refusal.can_be_granted {
            refusals.last = Some(refusal);
        }
    }
}

/// Programs do as well without a directory such as `__pycache__` or `.ruff_cache`.
fn is_cache(path: &Path) -> bool {
    let mut names = path.iter().filter_map(|name| name.to_str());
    names.any(|name| name == "__pycache__" || (name.starts_with('.') && name.ends_with("_cache")))
}
