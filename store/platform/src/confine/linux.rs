//! Landlock and seccomp.

use std::path::Path;

use landlock::{
    ABI, Access as _, AccessFs, AccessNet, BitFlags, CompatLevel, Compatible as _, Ruleset,
    RulesetAttr as _, RulesetCreatedAttr as _, RulesetError, Scope, path_beneath_rules,
};
use seccompiler::{BpfProgram, TargetArch};
use serde_json::{Value, json};

/// An error returned when the system cannot confine worker processes.
#[derive(Debug, thiserror::Error)]
#[error("the kernel does not provide Landlock")]
pub struct Unsupported(#[source] RulesetError);

/// An error returned when a worker process fails to confine itself.
#[derive(Debug, thiserror::Error)]
pub enum ConfineError {
    #[error("cannot restrict access to files: {0}")]
    Files(#[from] RulesetError),
    #[error("cannot restrict system calls: {0}")]
    Calls(#[from] seccompiler::Error),
}

/// The way to get the sandbox, if there is one.
pub const REMEDY: Option<&str> = Some(
    "use Linux 5.13 or later, and add `landlock` to the list `lsm=` of the kernel's parameters",
);

/// The version of Landlock whose restrictions are used: files, TCP, signals and abstract sockets.
/// Older kernels enforce the restrictions that they support. The seccomp filter covers the rest.
const LANDLOCK: ABI = ABI::V6;

/// Checks that this system can confine worker processes.
///
/// If it cannot, local builds run without this sandbox. Builds on behalf of other nodes must not
/// run at all on such a system.
pub fn check() -> Result<(), Unsupported> {
    let rules = Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(AccessFs::from_all(ABI::V1))
        .and_then(Ruleset::create);
    rules.map(drop).map_err(Unsupported)
}

/// Confines this process for the rest of its lifetime. It keeps its open files, can read everything
/// in `readable`, and can create and change files in `scratch`. Does nothing if [`check`] fails.
///
/// Only this thread and threads that it starts later are confined, so the process must still be
/// single-threaded.
pub fn confine<P: AsRef<Path>>(
    readable: impl IntoIterator<Item = P>,
    scratch: Option<&Path>,
) -> Result<(), ConfineError> {
    if check().is_err() {
        return Ok(());
    }
    crate::process::address_space_limit();
    let threads = std::fs::read_dir("/proc/self/task").map_or(1, Iterator::count);
    debug_assert_eq!(threads, 1, "other threads would keep their rights");
    let write: BitFlags<AccessFs> = AccessFs::ReadFile
        | AccessFs::WriteFile
        | AccessFs::Truncate
        | AccessFs::MakeReg
        | AccessFs::RemoveFile;
    Ruleset::default()
        .handle_access(AccessFs::from_all(LANDLOCK))?
        .handle_access(AccessNet::from_all(LANDLOCK))?
        .scope(Scope::from_all(LANDLOCK))?
        .create()?
        .add_rules(path_beneath_rules(readable, AccessFs::ReadFile | AccessFs::ReadDir))?
        .add_rules(path_beneath_rules(scratch, write))?
        .restrict_self()?;
    let processor =
        TargetArch::try_from(std::env::consts::ARCH).map_err(seccompiler::Error::from)?;
    // The second filter prevents any more filters from being installed.
    for filter in filters(processor)? {
        seccompiler::apply_filter(&filter)?;
    }
    Ok(())
}

/// System calls that workers may use with any arguments. Landlock restricts those that take paths.
const CALLS: &[&str] = &[
    // Files.
    "close",
    "copy_file_range",
    "faccessat",
    "faccessat2",
    "fallocate",
    "fstat",
    "ftruncate",
    "getcwd",
    "getdents64",
    "lseek",
    "newfstatat",
    "openat",
    "openat2",
    "pread64",
    "pwrite64",
    "read",
    "readlinkat",
    "readv",
    "statx",
    "unlinkat",
    "write",
    "writev",
    // Memory.
    "brk",
    "madvise",
    "membarrier",
    "memfd_create",
    "mmap",
    "mprotect",
    "mremap",
    "munmap",
    // Threads.
    "exit",
    "exit_group",
    "futex",
    "getegid",
    "geteuid",
    "getgid",
    "getpid",
    "gettid",
    "getuid",
    "restart_syscall",
    "rseq",
    "rt_sigaction",
    "rt_sigprocmask",
    "rt_sigreturn",
    "sched_getaffinity",
    "sched_yield",
    "set_robust_list",
    "sigaltstack",
    // Time, randomness and information about this machine's resources.
    "clock_getres",
    "clock_gettime",
    "clock_nanosleep",
    "getcpu",
    "getrandom",
    "gettimeofday",
    "nanosleep",
    "ppoll",
    "sysinfo",
    "uname",
];

/// Returns the system calls that exist only on some architectures, and that workers may use there.
fn processor_calls(processor: TargetArch) -> &'static [&'static str] {
    match processor {
        TargetArch::x86_64 => {
            &["access", "arch_prctl", "lstat", "open", "poll", "readlink", "stat", "time", "unlink"]
        }
        TargetArch::aarch64 => &[],
        TargetArch::riscv64 => &["riscv_flush_icache", "riscv_hwprobe"],
    }
}

/// Returns the seccomp filters. Each call must pass both.
fn filters(processor: TargetArch) -> Result<[BpfProgram; 2], seccompiler::Error> {
    const ENOSYS: u32 = 38;
    const CLONE_THREAD: u32 = 0x1_0000;
    const PR_SET_NAME: u32 = 15;
    const PR_SET_VMA: u32 = 0x5356_4d41;
    const O_ACCMODE: u32 = 3;
    const O_TRUNC: u32 = 0o1000;
    const F_GETFD: u32 = 1;
    const F_SETFD: u32 = 2;
    const F_GETFL: u32 = 3;
    const F_DUPFD_CLOEXEC: u32 = 1030;
    const F_ADD_SEALS: u32 = 1033;

    let with = |call: &str, index: u8, op: Value, value: u32| {
        let condition = json!({ "index": index, "type": "dword", "op": op, "val": value });
        json!({ "syscall": call, "args": [condition] })
    };
    let equal = |call: &str, index: u8, value: u32| with(call, index, "eq".into(), value);
    let calls = CALLS.iter().chain(processor_calls(processor));
    let mut allowed: Vec<Value> = calls.map(|call| json!({ "syscall": call })).collect();
    // Allow threads, but not processes: a child process could outlive this one, and change the
    // files that the parent reads.
    allowed.push(with("clone", 0, json!({ "masked_eq": CLONE_THREAD }), CLONE_THREAD));
    // A process that aborts sends a signal to itself.
    allowed.push(equal("tgkill", 0, std::process::id()));
    // `PR_SET_PDEATHSIG` would let this process outlive its parent.
    allowed.extend([PR_SET_NAME, PR_SET_VMA].map(|option| equal("prctl", 0, option)));
    // `F_SETOWN` would send signals to other processes.
    allowed.extend(
        [F_GETFD, F_SETFD, F_GETFL, F_DUPFD_CLOEXEC, F_ADD_SEALS]
            .map(|command| equal("fcntl", 1, command)),
    );
    // The arguments of `clone3` are in memory, where a filter cannot check them. Reporting the call
    // as unimplemented makes the C library fall back to `clone`.
    allowed.push(json!({ "syscall": "clone3" }));
    // The same holds for the flags of `openat2`. Before Linux 6.2, Landlock lets `O_TRUNC` empty a file
    // that is not opened for writing.
    let mut refused = vec![json!({ "syscall": "clone3" }), json!({ "syscall": "openat2" })];
    let open = processor_calls(processor).contains(&"open").then_some(("open", 1));
    for (call, index) in open.into_iter().chain([("openat", 2)]) {
        refused
            .extend([O_TRUNC, O_TRUNC | O_ACCMODE].map(|flags| {
                with(call, index, json!({ "masked_eq": O_TRUNC | O_ACCMODE }), flags)
            }));
    }
    let absent = json!({ "errno": ENOSYS });
    // In tests, a call that is missing from the list above must not go unnoticed. For users, a
    // newer C library may try calls that are not listed here, and will fall back if they are
    // unavailable.
    let is_strict = std::env::var_os(crate::process::STRICT).is_some();
    let other = if is_strict { json!("kill_process") } else { absent.clone() };
    let filters = json!({
        "absent": {
            "match_action": absent, "mismatch_action": "allow", "filter": refused,
        },
        "allowed": { "match_action": "allow", "mismatch_action": other, "filter": allowed },
    });
    let mut filters = seccompiler::compile_from_json(filters.to_string().as_bytes(), processor)?;
    Ok(["absent", "allowed"].map(|name| filters.remove(name).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_exist_for_all_processors() {
        for processor in [TargetArch::x86_64, TargetArch::aarch64, TargetArch::riscv64] {
            assert!(filters(processor).unwrap().iter().all(|filter| !filter.is_empty()));
        }
    }
}
