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

/// Moves the workers after each announcement, until the cache is deleted.
fn give_way(cache: &Cache, all: &CpuSet) -> io::Result<()> {
    let directory = cache.processors();
    // Unlike `create_dir_all`, this does not recreate a cache that was deleted.
    let _ = fs::create_dir(&directory);
    for n in (0..CpuSet::MAX_CPU).filter(|n| all.is_set(*n)) {
        let _ = fs::File::create_new(directory.join(n.to_string()));
    }
    let events = inotify::init(inotify::CreateFlags::CLOEXEC)?;
    inotify::add_watch(&events, &directory, inotify::WatchFlags::OPEN)?;
    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut reader = inotify::Reader::new(&events, &mut buffer);
    // The free processors, with the end of their pause. The oldest is first.
    let mut free = Vec::<(usize, Instant)>::new();
    loop {
        let left = free.first().map(|(_, end)| end.saturating_duration_since(Instant::now()));
        let left = left.and_then(|left| Timespec::try_from(left).ok());
        let mut readable = [PollFd::new(&events, PollFlags::IN)];
        let mut has_event = retry_on_intr(|| poll(&mut readable, left.as_ref()))? > 0;
        while has_event {
            let event = reader.next()?;
            if event.events().contains(inotify::ReadFlags::IGNORED) {
                return Ok(());
            }
            let name = event.file_name().and_then(|it| it.to_str().ok()?.parse().ok());
            if let Some(n) = name.filter(|n| *n < CpuSet::MAX_CPU && all.is_set(*n)) {
                free.retain(|(other, _)| *other != n);
                free.push((n, Instant::now() + PAUSE));
            }
            has_event = !reader.is_buffer_empty();
        }
        free.retain(|(_, end)| *end > Instant::now());
        // The workers need one processor.
        if free.len() == all.count() as usize {
            free.remove(0);
        }
        let mut processors = *all;
        free.iter().for_each(|(n, _)| processors.unset(*n));
        move_workers(&processors);
        if free.is_empty() {
            // A thread that started during the first pass has inherited the old processors.
            move_workers(all);
        }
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
