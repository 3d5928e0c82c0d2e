//! Runs native code in a worker process to simulate an escape from WebAssembly. The code tries to
//! break out of each kind of worker sandbox, and must fail every time.
//!
//! This test program is its own worker, so it cannot use the standard test harness.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _},
    net::{TcpListener, UdpSocket},
    os::unix::{fs::symlink, net::UnixDatagram},
    path::{Path, PathBuf},
    process::{Command, ExitCode, ExitStatus},
};

use platform::{confine::confine, process::STRICT};
use rustix::{
    fs::{CWD, Mode, OFlags, ResolveFlags, open, openat, openat2},
    io::Errno,
    process::{Pid, Signal, getppid, kill_process},
};

/// The environment in which a worker runs.
struct World {
    /// The directory that contains all of the test's files.
    directory: PathBuf,
    parent: Pid,
}

impl World {
    fn key(&self) -> PathBuf {
        self.directory.join("key")
    }

    fn input(&self) -> PathBuf {
        self.directory.join("project/input")
    }

    fn scratch(&self) -> PathBuf {
        self.directory.join("scratch")
    }
}

type Attempt = fn(&World) -> io::Result<()>;

/// File system attacks that would succeed without a sandbox. Landlock blocks them in every kind of
/// worker.
const FILE_ATTACKS: &[(&str, Attempt)] = &[
    ("read the signing key", |world| read(&world.key())),
    ("list a directory", |world| fs::read_dir(&world.directory).map(drop)),
    ("read the environment of the parent", |world| {
        read(Path::new(&format!("/proc/{}/environ", world.parent.as_raw_nonzero())))
    }),
    ("write outside of the scratch directory", |world| fs::write(world.directory.join("new"), "")),
    ("change an input", |world| OpenOptions::new().append(true).open(world.input()).map(drop)),
    ("remove an input", |world| fs::remove_file(world.input())),
];

/// Attacks with system calls that no worker may use.
const CALL_ATTACKS: &[(&str, Attempt)] = &[
    ("leave a symlink to the key", |world| symlink(world.key(), world.scratch().join("out.nar"))),
    ("link the key", |world| fs::hard_link(world.key(), world.scratch().join("out.nar"))),
    ("open a UDP socket", |_| UdpSocket::bind("127.0.0.1:0").map(drop)),
    ("open a TCP socket", |_| TcpListener::bind("127.0.0.1:0").map(drop)),
    ("open a Unix socket", |_| UnixDatagram::unbound().map(drop)),
    ("start a process", |_| Command::new("true").status().map(drop)),
    ("send a signal to the parent", |world| Ok(kill_process(world.parent, Signal::CONT)?)),
];

/// A kind of worker.
struct Worker {
    name: &'static str,
    /// Enters the worker's sandbox.
    enter: Attempt,
    /// An operation that the worker must be able to perform.
    work: Attempt,
}

const WORKERS: &[Worker] = &[
    Worker {
        name: "evaluate",
        enter: |world| enter(&[world.directory.join("project")], None),
        work: |world| read(&world.input()),
    },
    Worker { name: "compile", enter: |_| enter(&[], None), work: |_| join_thread() },
    Worker {
        name: "build",
        enter: |world| enter(&[world.input()], Some(&world.scratch())),
        work: build,
    },
];

fn build(world: &World) -> io::Result<()> {
    read(&world.input())?;
    tempfile::tempfile_in(world.scratch())?;
    let file = world.scratch().join("file");
    fs::write(&file, "")?;
    // Landlock allows these in the scratch directory, so the refusal is that of the filter.
    for emptied in [
        open(&file, OFlags::TRUNC, Mode::empty()),
        openat(CWD, &file, OFlags::TRUNC, Mode::empty()),
        openat2(CWD, &file, OFlags::TRUNC, Mode::empty(), ResolveFlags::empty()),
    ] {
        assert_eq!(emptied.err(), Some(Errno::NOSYS));
    }
    fs::remove_file(file)?;
    join_thread()
}

fn enter(readable: &[PathBuf], scratch: Option<&Path>) -> io::Result<()> {
    confine(readable, scratch).map_err(io::Error::other)
}

fn read(path: &Path) -> io::Result<()> {
    File::open(path)?.read_exact(&mut [0])
}

fn join_thread() -> io::Result<()> {
    let thread = std::thread::Builder::new().spawn(|| {})?;
    thread.join().map_err(|_| io::Error::other("the thread panicked"))
}

pub(crate) fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if let [command, directory, worker, attack] = &args[..]
        && command == "attempt"
    {
        let parent = getppid().expect("this test started the process");
        let world = World { directory: directory.into(), parent };
        return match attempt(&world, worker, attack) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("{error}");
                ExitCode::FAILURE
            }
        };
    }
    platform::confine::check().expect("this test needs a kernel with Landlock");
    let test = |attack: &str, is_strict: bool, code: Option<i32>| {
        let (status, error) = run("", attack, is_strict);
        assert!(status.success(), "without a sandbox, a process cannot {attack}: {error}");
        for Worker { name: worker, .. } in WORKERS {
            let (status, error) = run(worker, attack, is_strict);
            assert_eq!(status.code(), code, "`worker {worker}` tries to {attack}: {error}");
        }
    };
    // The process must get an error. If a filter killed it, the attack was never attempted.
    for (attack, _) in FILE_ATTACKS {
        test(attack, true, Some(1));
        println!("test {attack} ... ok");
    }
    // Only tests ask for a forbidden call to be fatal.
    for (attack, _) in CALL_ATTACKS {
        test(attack, true, None);
        test(attack, false, Some(1));
        println!("test {attack} ... ok");
    }
    for Worker { name: worker, .. } in WORKERS {
        let (status, error) = run(worker, "", true);
        assert!(status.success(), "`worker {worker}` cannot do its work: {status} {error}");
        println!("test work of `worker {worker}` ... ok");
    }
    ExitCode::SUCCESS
}

/// Runs one attack in a new process, because the first forbidden system call may kill the process.
/// An empty `worker` disables the sandbox, and an empty `attack` runs the worker's legitimate
/// operation. Returns the exit status and the error message.
fn run(worker: &str, attack: &str, is_strict: bool) -> (ExitStatus, String) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let directory = directory.path();
    for name in ["project", "scratch"] {
        fs::create_dir(directory.join(name)).expect("a directory");
    }
    fs::write(directory.join("key"), "secret").expect("a file");
    fs::write(directory.join("project/input"), "input").expect("a file");
    let program = std::env::current_exe().expect("this program");
    let mut command = Command::new(program);
    command.arg("attempt").arg(directory).args([worker, attack]);
    match is_strict {
        true => command.env(STRICT, "1"),
        false => command.env_remove(STRICT),
    };
    let output = command.output().expect("this program starts");
    (output.status, String::from_utf8_lossy(&output.stderr).into_owned())
}

fn attempt(world: &World, worker: &str, attack: &str) -> io::Result<()> {
    let worker = WORKERS.iter().find(|known| known.name == worker);
    if let Some(Worker { enter, .. }) = worker
        && let Err(error) = enter(world)
    {
        // Exit successfully, so that this error is not mistaken for a blocked attack.
        eprintln!("{error}");
        return Ok(());
    }
    let mut attacks = FILE_ATTACKS.iter().chain(CALL_ATTACKS);
    match (attacks.find(|(name, _)| *name == attack), worker) {
        (Some((_, attack)), _) => attack(world),
        (None, Some(Worker { work, .. })) => work(world),
        (None, None) => Err(io::ErrorKind::InvalidInput.into()),
    }
}
