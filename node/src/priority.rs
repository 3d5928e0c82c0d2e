//! Keeps other commands at their usual speed while workers occupy all processors.
//!
//! A low priority is not enough. Linux still gives a worker whole timer ticks, and it ignores
//! priorities between terminals that are in different scheduling groups. Each command therefore
//! [announces](announce) its processor by opening a file in the cache, and the workers leave that
//! processor for a moment.
//!
//! Errors are ignored throughout, because they only leave other commands slower.

use std::{
    fs, io,
    mem::MaybeUninit,
    os::fd::OwnedFd,
    sync::{Mutex, MutexGuard, Once, PoisonError},
    thread,
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    fs::{Mode, OFlags, inotify},
    io::retry_on_intr,
    process::{Pid, WaitId, WaitIdOptions, waitid},
    thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity},
};

use crate::cache::Cache;

const NICENESS: i32 = 10;

/// Time for which a processor stays free after a command has started. Most commands end sooner.
const PAUSE: Duration = Duration::from_millis(100);

/// Time after its first worker at which a process begins to listen for commands. Closing an inotify
/// descriptor takes milliseconds, which short commands should not spend.
const LISTENING_DELAY: Duration = Duration::from_secs(1);

static WORKERS: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

/// Asks all workers that use `cache` to leave the current processor.
pub fn announce(cache: &Cache) {
    // The cache has not been checked yet, so the file could be a named pipe or a terminal.
    let flags = OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = cache.processors().join(sched_getcpu().to_string());
    let _ = rustix::fs::open(file, flags, Mode::empty());
}

/// Returns the number of processors that this process can use.
pub fn processors() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Lowers the priority of this thread and of those that it starts.
pub(crate) fn lower() {
    let _ = rustix::process::nice(NICENESS);
}

/// Makes a child of this process give way to commands. A process must always pass the same cache.
pub(crate) fn register(worker: Pid, cache: &Cache) {
    static LISTENER: Once = Once::new();
    running_workers().push(worker);
    LISTENER.call_once(|| {
        let cache = cache.clone();
        let _ = thread::Builder::new().name("priority".into()).spawn(move || listen(&cache));
    });
}

fn running_workers() -> MutexGuard<'static, Vec<Pid>> {
    let mut workers = WORKERS.lock().unwrap_or_else(PoisonError::into_inner);
    // The id of a worker that has ended may now belong to another program.
    let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    workers.retain(|pid| matches!(waitid(WaitId::Pid(*pid), peek), Ok(None)));
    workers
}

fn listen(cache: &Cache) -> ! {
    loop {
        thread::sleep(LISTENING_DELAY);
        let Ok(all) = sched_getaffinity(None) else { continue };
        let _ = give_way(cache, &all);
        move_workers(&all);
    }
}

/// Returns an inotify descriptor that reports announcements.
fn watch(cache: &Cache, all: &CpuSet) -> io::Result<OwnedFd> {
    let directory = cache.processors();
    // Unlike `create_dir_all`, this does not recreate a cache that was deleted.
    let _ = fs::create_dir(&directory);
    for n in (0..CpuSet::MAX_CPU).filter(|n| all.is_set(*n)) {
        let _ = fs::File::create_new(directory.join(n.to_string()));
    }
    let events = inotify::init(inotify::CreateFlags::CLOEXEC)?;
    inotify::add_watch(&events, &directory, inotify::WatchFlags::OPEN)?;
    Ok(events)
}

/// Moves the workers after each announcement, until the cache is deleted.
fn give_way(cache: &Cache, all: &CpuSet) -> io::Result<()> {
    let events = watch(cache, all)?;
    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut reader = inotify::Reader::new(&events, &mut buffer);
    let mut pauses = Pauses { all: *all, free: Vec::new() };
    loop {
        let left = pauses.next_end().map(|end| end.saturating_duration_since(Instant::now()));
        let left = left.and_then(|left| Timespec::try_from(left).ok());
        let mut readable = [PollFd::new(&events, PollFlags::IN)];
        let mut has_event = retry_on_intr(|| poll(&mut readable, left.as_ref()))? > 0;
        while has_event {
            let event = reader.next()?;
            if event.events().contains(inotify::ReadFlags::IGNORED) {
                return Ok(());
            }
            if let Some(n) = event.file_name().and_then(|it| it.to_str().ok()?.parse().ok()) {
                pauses.start(n, Instant::now());
            }
            has_event = !reader.is_buffer_empty();
        }
        move_workers(&pauses.remaining_processors(Instant::now()));
        if pauses.next_end().is_none() {
            // A thread that started during the first pass has inherited the old processors.
            move_workers(all);
        }
    }
}

/// Chooses the processors of the workers.
struct Pauses {
    all: CpuSet,
    /// The free processors, with the end of their pause. The oldest is first.
    free: Vec<(usize, Instant)>,
}

impl Pauses {
    fn start(&mut self, processor: usize, now: Instant) {
        if processor < CpuSet::MAX_CPU && self.all.is_set(processor) {
            self.free.retain(|(other, _)| *other != processor);
            self.free.push((processor, now + PAUSE));
            // The workers need one processor.
            if self.free.len() == self.all.count() as usize {
                self.free.remove(0);
            }
        }
    }

    fn next_end(&self) -> Option<Instant> {
        self.free.first().map(|(_, end)| *end)
    }

    /// Ends the pauses that are over, and returns the processors that the workers may use.
    fn remaining_processors(&mut self, now: Instant) -> CpuSet {
        self.free.retain(|(_, end)| *end > now);
        let mut processors = self.all;
        self.free.iter().for_each(|(n, _)| processors.unset(*n));
        processors
    }
}

fn move_workers(processors: &CpuSet) {
    for worker in running_workers().clone() {
        let threads = fs::read_dir(format!("/proc/{worker}/task")).into_iter().flatten().flatten();
        for id in threads.filter_map(|it| Pid::from_raw(it.file_name().to_str()?.parse().ok()?)) {
            let _ = sched_setaffinity(Some(id), processors);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_keep_the_processor_with_the_oldest_pause() {
        let set = |processors: &[usize]| {
            let mut set = CpuSet::new();
            processors.iter().for_each(|n| set.set(*n));
            set
        };
        let mut pauses = Pauses { all: set(&[1, 2, 3]), free: Vec::new() };
        let mut now = Instant::now();
        for (announced, remaining) in [
            (0, &[1, 2, 3][..]),
            (usize::MAX, &[1, 2, 3]),
            (1, &[2, 3]),
            (2, &[3]),
            (1, &[3]),
            (3, &[2]),
        ] {
            now += PAUSE / 10;
            pauses.start(announced, now);
            assert_eq!(pauses.remaining_processors(now), set(remaining), "after {announced}");
        }
        assert_eq!(pauses.remaining_processors(pauses.next_end().unwrap()), set(&[1, 2]));
        assert_eq!(pauses.remaining_processors(now + PAUSE), set(&[1, 2, 3]));
        assert_eq!(pauses.next_end(), None);
    }
}
