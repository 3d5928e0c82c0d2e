//! Makes the processes of a run one unit, with common limits and a common end.
//!
//! All of them stay in the process group of the first one, so that the terminal's signals and its
//! job control reach each. The groups and sessions that programs see exist only in a shared table.

mod shared_set;

use std::{
    sync::{
        Mutex, OnceLock, PoisonError,
        atomic::{AtomicI64, AtomicUsize, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use platform::{
    children,
    posix::{
        event::{self, PollFd, PollFlags, Timespec},
        io::{Errno, OwnedFd, Result},
    },
};

pub(crate) use shared_set::SharedSet;

pub(crate) const SIGKILL: i32 = 9;
pub(crate) const SIGTERM: i32 = 15;

/// Maximum number of processes of a run, including those that nobody has waited for.
pub const PROCESSES_MAX: usize = 1024;

/// The memory of a run, as a multiple of that of one process. Any single process can still fork.
pub(crate) const MEMORY_FACTOR: u64 = 2;

/// The time that the other processes get to end by themselves, and again after `SIGTERM`.
const END_TIMEOUT: Duration = Duration::from_secs(1);

/// The interval at which the end of a run repeats `SIGKILL`, which a new child could have missed.
const KILL_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum time for which a question waits. A job can have a terminal at which nobody sits.
pub const QUESTION_TIMEOUT: Duration = Duration::from_secs(120);

/// The interval at which a process checks whether the question of another one has been answered.
const ANSWER_INTERVAL: Duration = Duration::from_millis(20);

/// The ids in the table that belong to no process.
const FREE: i64 = 0;
const RESERVED: i64 = -1;

/// A fact about a run, which any of its processes can establish.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fact {
    /// The result may be incomplete.
    Loss = 1,
    /// The reason why the run is stopped has been printed.
    Explained = 2,
    /// All processes must end.
    Stopped = 4,
    /// The user has granted something during the run.
    Widened = 8,
    /// The user is asked no more.
    Declined = 16,
}

/// A limit that a run has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Limit {
    Processes,
    Memory { bytes: u64 },
}

/// A row of the table.
#[derive(Clone, Copy)]
struct Process<'t> {
    id: &'t AtomicI64,
    /// 0 for the group of the first process.
    group: &'t AtomicI64,
    memory: &'t AtomicI64,
}

impl Process<'_> {
    /// Returns the id, unless the process is gone. Another one may have got that id since.
    fn living_id(self) -> Option<i32> {
        Some(self.id.load(SeqCst) as i32).filter(|id| *id > 0 && children::is_in_own_group(*id))
    }

    fn free(self) {
        self.memory.store(0, SeqCst);
        self.id.store(FREE, SeqCst);
    }
}

/// The parts that exist from the first `fork` on.
#[derive(Debug)]
struct Shared {
    facts: &'static AtomicI64,
    /// The id of the process whose question is open, or [`FREE`].
    asking: &'static AtomicI64,
    table: &'static [[AtomicI64; 3]],
    /// A pipe that closes when the last process has ended, even after its parent.
    presence_reader: OwnedFd,
    presence_writer: Mutex<Option<OwnedFd>>,
}

/// The run, as one of its processes sees it.
#[derive(Debug, Default)]
pub(crate) struct Unit {
    shared: OnceLock<Shared>,
    /// The row of this process. The first process has the first one.
    row: AtomicUsize,
    /// The facts and the memory of a run that has not forked.
    own_facts: AtomicI64,
    own_memory: AtomicI64,
    /// The new files of the run, in directories whose other files are hidden.
    pub(crate) claims: SharedSet,
    /// The notices that the user has got.
    pub(crate) told: SharedSet,
    /// The access that the user has granted during the run.
    pub(crate) answers: SharedSet,
}

pub(crate) fn own_id() -> i32 {
    std::process::id().cast_signed()
}

impl Unit {
    fn facts(&self) -> &AtomicI64 {
        self.shared.get().map_or(&self.own_facts, |shared| shared.facts)
    }

    /// Returns `false` if the fact was known before.
    pub(crate) fn establish(&self, fact: Fact) -> bool {
        self.facts().fetch_or(fact as i64, SeqCst) & fact as i64 == 0
    }

    pub(crate) fn holds(&self, fact: Fact) -> bool {
        self.facts().load(SeqCst) & fact as i64 != 0
    }

    /// Waits for the questions of other processes, and then makes those processes wait.
    pub(crate) fn open_question(&self) -> OpenQuestion {
        let Some(Shared { asking, .. }) = self.shared.get() else { return OpenQuestion(None) };
        while asking.compare_exchange(FREE, own_id().into(), SeqCst, SeqCst).is_err() {
            self.wait_for_answer();
        }
        OpenQuestion(Some(asking))
    }

    pub(crate) fn has_open_question(&self) -> bool {
        let Some(Shared { asking, .. }) = self.shared.get() else { return false };
        let id = asking.load(SeqCst);
        if id == FREE {
            return false;
        }

        // A process can be killed in the middle of its question.
        children::is_in_own_group(id as i32)
            || asking.compare_exchange(id, FREE, SeqCst, SeqCst).is_err()
    }

    /// Returns `true` if it had to wait.
    pub(crate) fn wait_for_answer(&self) -> bool {
        let Some(Shared { asking, .. }) = self.shared.get() else { return false };
        let was_open = self.has_open_question();

        let start = Instant::now();
        while self.has_open_question() {
            // A killed process stays in the group until its parent collects it, and the parent waits here.
            if self.holds(Fact::Stopped) || start.elapsed() > QUESTION_TIMEOUT + END_TIMEOUT {
                self.establish(Fact::Declined);
                asking.store(FREE, SeqCst);
            }
            std::thread::sleep(ANSWER_INTERVAL);
        }
        was_open
    }

    pub(crate) fn has_forked(&self) -> bool {
        self.shared.get().is_some()
    }

    fn rows(&self) -> impl Iterator<Item = Process<'_>> {
        let table = self.shared.get().map_or(&[][..], |shared| shared.table);
        table.iter().map(|[id, group, memory]| Process { id, group, memory })
    }

    fn own(&self) -> Option<Process<'_>> {
        self.rows().nth(self.row.load(SeqCst))
    }

    fn find(&self, id: i32) -> Option<Process<'_>> {
        self.rows().find(|process| id > 0 && process.id.load(SeqCst) == i64::from(id))
    }

    pub(crate) fn is_first(&self) -> bool {
        self.row.load(SeqCst) == 0
    }

    pub(crate) fn first_id(&self) -> i32 {
        self.rows().next().map_or_else(own_id, |first| first.id.load(SeqCst) as i32)
    }

    fn memory(&self) -> &AtomicI64 {
        self.own().map_or(&self.own_memory, |own| own.memory)
    }

    /// Changes the memory of this process by some bytes. Fails if the run then has too much.
    pub(crate) fn add_memory(
        &self,
        bytes: i64,
        process_limit: u64,
    ) -> std::result::Result<(), Limit> {
        self.memory().fetch_add(bytes, SeqCst);
        if bytes > 0 { self.check_memory(process_limit) } else { Ok(()) }
    }

    /// Creates the parts that children share, unless they exist.
    pub(crate) fn share(&self) -> Result<()> {
        if self.shared.get().is_some() {
            return Ok(());
        }
        let [facts, asking, rows @ ..] = children::shared_words(2 + 3 * PROCESSES_MAX)? else {
            return Err(Errno::NOMEM);
        };
        let (table, _) = rows.as_chunks();
        let [presence_reader, writer] = children::pipe()?;
        self.claims.share()?;
        self.told.share()?;
        self.answers.share()?;
        facts.store(self.own_facts.load(SeqCst), SeqCst);
        let [id, _, memory] = &table[0];
        id.store(own_id().into(), SeqCst);
        memory.store(self.own_memory.load(SeqCst), SeqCst);
        let presence_writer = Mutex::new(Some(writer));
        self.shared.get_or_init(|| Shared {
            facts,
            asking,
            table,
            presence_reader,
            presence_writer,
        });
        Ok(())
    }

    /// Frees the rows of processes that have ended after their parents.
    fn sweep(&self) {
        for process in self.rows() {
            let id = process.id.load(SeqCst);
            if id > 0
                && process.living_id().is_none()
                && process.id.compare_exchange(id, RESERVED, SeqCst, SeqCst).is_ok()
            {
                process.free();
            }
        }
    }

    /// Fails if the run has more memory than it may. `process_limit` is that of one process.
    fn check_memory(&self, process_limit: u64) -> std::result::Result<(), Limit> {
        let bytes = process_limit.saturating_mul(MEMORY_FACTOR);
        let fits = || {
            self.rows().map(|process| process.memory.load(SeqCst).unsigned_abs()).sum::<u64>()
                <= bytes
        };
        if !fits() {
            self.sweep();
        }
        if fits() { Ok(()) } else { Err(Limit::Memory { bytes }) }
    }

    /// Takes a row for a copy of this process.
    pub(crate) fn reserve(&self, process_limit: u64) -> std::result::Result<Reserved<'_>, Limit> {
        let take = || {
            let is_taken = |process: Process<'_>| {
                process.id.compare_exchange(FREE, RESERVED, SeqCst, SeqCst).is_ok()
            };
            self.rows().enumerate().find(|(_, process)| is_taken(*process))
        };
        let found = take().or_else(|| {
            self.sweep();
            take()
        });
        let (row, process) = found.ok_or(Limit::Processes)?;
        process.group.store(self.group().unwrap_or(0).into(), SeqCst);
        process.memory.store(self.memory().load(SeqCst), SeqCst);
        self.check_memory(process_limit).inspect_err(|_| process.free())?;
        Ok(Reserved { unit: self, row, process })
    }

    /// Frees the row of a child that has been waited for.
    pub(crate) fn forget(&self, child: i32) {
        self.find(child).into_iter().for_each(Process::free);
    }

    /// Returns the group of this process, unless it is that of the first one.
    pub(crate) fn group(&self) -> Option<i32> {
        self.own().map(|own| own.group.load(SeqCst) as i32).filter(|group| *group != 0)
    }

    /// Returns the table's number for a group. 0 stands for the group of this process.
    fn stored_group(&self, group: i32) -> i64 {
        match group {
            0 => self.group().unwrap_or(0).into(),
            _ if group == children::relatives()[1] => 0,
            _ => group.into(),
        }
    }

    fn members(&self, group: i32) -> impl Iterator<Item = i32> {
        let group = self.stored_group(group);
        let all = self.rows().filter(move |process| process.group.load(SeqCst) == group);
        all.filter_map(Process::living_id)
    }

    pub(crate) fn is_in_group(&self, id: i32, group: i32) -> bool {
        self.find(id).is_some_and(|process| process.group.load(SeqCst) == self.stored_group(group))
    }

    /// Moves a child into a group that exists, or that has the child's id.
    pub(crate) fn join(&self, child: i32, group: i32) -> Result<()> {
        if child == self.first_id() || (group != child && self.members(group).next().is_none()) {
            return Err(Errno::PERM);
        }
        self.find(child).ok_or(Errno::SRCH)?.group.store(self.stored_group(group), SeqCst);
        Ok(())
    }

    /// Performs `kill`, but reaches only the processes of this run.
    pub(crate) fn signal(&self, target: i32, signal: i32) -> Result<()> {
        let mut targets = match target {
            ..=0 => Vec::from_iter(self.members(target.wrapping_neg())),
            _ => Vec::from_iter(self.find(target).and_then(Process::living_id)),
        };
        if targets.is_empty() {
            // Programs test whether the owner of a lock file is alive.
            return children::kill(target, 0).and(Err(Errno::PERM));
        }
        targets.sort_by_key(|id| *id == own_id());
        let results = targets.into_iter().map(|id| children::kill(id, signal));
        results.fold(Err(Errno::SRCH), Result::or)
    }

    fn signal_others(&self, signal: i32) {
        for id in self.rows().filter_map(Process::living_id).filter(|id| *id != own_id()) {
            // The process may have ended since.
            let _ = children::kill(id, signal);
        }
    }

    /// Asks all processes to end. Each also notices this at its next call.
    pub(crate) fn stop(&self) {
        if self.establish(Fact::Stopped) {
            self.signal_others(SIGTERM);
        }
    }

    /// Returns `true` as soon as the first process is the only one. It can then fork no more.
    fn is_alone_within(&self, timeout: Duration) -> bool {
        let Some(shared) = self.shared.get() else { return true };
        shared.presence_writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        let deadline = Instant::now() + timeout;
        loop {
            let left = Timespec::try_from(deadline.saturating_duration_since(Instant::now())).ok();
            let mut polled = [PollFd::new(&shared.presence_reader, PollFlags::IN)];
            match event::poll(&mut polled, left.as_ref()) {
                Err(Errno::INTR) => {}
                ready => return ready == Ok(1),
            }
        }
    }

    /// Waits for the other processes, after the first program has ended. Returns `false` if some stay.
    pub(crate) fn wait_for_others(&self) -> bool {
        self.wait_for_answer();
        self.is_alone_within(END_TIMEOUT)
    }

    /// Ends this process's part in the run. The first process takes all others with it.
    pub(crate) fn leave(&self) {
        // Ctrl-C may end this process in the middle of its question.
        drop(OpenQuestion(self.shared.get().map(|shared| shared.asking)));
        if !self.is_first() {
            return self.memory().store(0, SeqCst);
        }
        if self.is_alone_within(Duration::ZERO) {
            return;
        }
        self.stop();
        let deadline = Instant::now() + 2 * END_TIMEOUT;
        let mut timeout = END_TIMEOUT;
        while !self.is_alone_within(timeout) && Instant::now() < deadline {
            self.signal_others(SIGKILL);
            timeout = KILL_INTERVAL;
        }
    }
}

/// Keeps the other processes of a run waiting, until it is dropped.
pub(crate) struct OpenQuestion(Option<&'static AtomicI64>);

impl Drop for OpenQuestion {
    fn drop(&mut self) {
        if let Some(asking) = self.0 {
            let _ = asking.compare_exchange(own_id().into(), FREE, SeqCst, SeqCst);
        }
    }
}

/// The row of a process that is about to be created.
pub(crate) struct Reserved<'u> {
    unit: &'u Unit,
    row: usize,
    process: Process<'u>,
}

impl Reserved<'_> {
    /// Must be the first action of the child.
    pub(crate) fn enter(&self) {
        self.unit.row.store(self.row, SeqCst);
        self.process.id.store(own_id().into(), SeqCst);
    }

    /// Records the result of `fork`, because the parent may use the id before the child has run.
    pub(crate) fn settle(self, forked: Result<i32>) {
        match forked {
            Ok(0) => {}
            Ok(child) => self.process.id.store(child.into(), SeqCst),
            Err(_) => self.process.free(),
        }
    }
}
