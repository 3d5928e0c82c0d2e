//! The names, numbers and signatures of the functions that a guest may import.

/// The module from which guests import the functions of WASI.
pub const MODULE: &str = "wasi_snapshot_preview1";

/// The module from which guests import the functions for processes and plugins.
pub const SPAWN_MODULE: &str = "assize";

pub const SPAWN_FUNCTIONS: [&str; 4] = ["plugin_call", "plugin_load", "plugin_read", "process_run"];

/// The further functions of [`SPAWN_MODULE`] that a shell needs.
pub(crate) const SHELL_FUNCTIONS: [&str; 3] = ["pipe_open", "process_spawn", "requests_enable"];

/// Returns the number that identifies a function in transcripts: its position among the 46 names in
/// alphabetical order.
pub(super) const fn number(name: &str) -> u8 {
    pub(super) const fn is_less(one: &[u8], other: &[u8]) -> bool {
        match (one, other) {
            ([a, one @ ..], [b, other @ ..]) if *a == *b => is_less(one, other),
            ([a, ..], [b, ..]) => *a < *b,
            (_, other) => !other.is_empty(),
        }
    }
    let mut number = 0;
    let mut rest = FUNCTIONS;
    while let [other, after @ ..] = rest {
        number += is_less(other.as_bytes(), name.as_bytes()) as u8;
        rest = after;
    }
    number
}

/// Returns the name of the function that `number` identifies in transcripts (SPEC §11.1).
pub fn function_name(number: u8) -> Option<&'static str> {
    let mut names = FUNCTIONS.to_vec();
    names.sort_unstable();
    names.get(usize::from(number)).copied()
}

/// Passes the signatures of all functions except `proc_exit` and `proc_raise` to another macro. Each
/// function is a method of [`crate::wasi::Guest`], and returns an error number.
#[macro_export]
macro_rules! with_functions {
    ($define:ident) => {
        $define! {
            args_get(table: u32, data: u32);
            args_sizes_get(count: u32, bytes: u32);
            environ_get(table: u32, data: u32);
            environ_sizes_get(count: u32, bytes: u32);
            clock_res_get(clock: u32, to: u32);
            clock_time_get(clock: u32, precision: u64, to: u32);
            fd_advise(fd: u32, at: u64, len: u64, advice: u32);
            fd_allocate(fd: u32, at: u64, len: u64);
            fd_close(fd: u32);
            fd_datasync(fd: u32);
            fd_fdstat_get(fd: u32, to: u32);
            fd_fdstat_set_flags(fd: u32, flags: u32);
            fd_fdstat_set_rights(fd: u32, rights: u64, inheriting: u64);
            fd_filestat_get(fd: u32, to: u32);
            fd_filestat_set_size(fd: u32, size: u64);
            fd_filestat_set_times(fd: u32, accessed: u64, modified: u64, flags: u32);
            fd_pread(fd: u32, vectors: u32, count: u32, at: u64, to: u32);
            fd_prestat_get(fd: u32, to: u32);
            fd_prestat_dir_name(fd: u32, to: u32, len: u32);
            fd_pwrite(fd: u32, vectors: u32, count: u32, at: u64, to: u32);
            fd_read(fd: u32, vectors: u32, count: u32, to: u32);
            fd_readdir(fd: u32, buffer: u32, len: u32, cookie: u64, to: u32);
            fd_renumber(from: u32, to: u32);
            fd_seek(fd: u32, by: i64, whence: u32, to: u32);
            fd_sync(fd: u32);
            fd_tell(fd: u32, to: u32);
            fd_write(fd: u32, vectors: u32, count: u32, to: u32);
            path_create_directory(fd: u32, path: u32, len: u32);
            path_filestat_get(fd: u32, lookup: u32, path: u32, len: u32, to: u32);
            path_filestat_set_times(fd: u32, lookup: u32, path: u32, len: u32, accessed: u64, modified: u64, flags: u32);
            path_link(fd: u32, lookup: u32, path: u32, len: u32, new_fd: u32, new_path: u32, new_len: u32);
            path_open(fd: u32, lookup: u32, path: u32, len: u32, how: u32, rights: u64, inheriting: u64, flags: u32, to: u32);
            path_readlink(fd: u32, path: u32, len: u32, buffer: u32, room: u32, to: u32);
            path_remove_directory(fd: u32, path: u32, len: u32);
            path_rename(fd: u32, path: u32, len: u32, new_fd: u32, new_path: u32, new_len: u32);
            path_symlink(target: u32, target_len: u32, fd: u32, path: u32, len: u32);
            path_unlink_file(fd: u32, path: u32, len: u32);
            poll_oneoff(subscriptions: u32, events: u32, count: u32, to: u32);
            sched_yield();
            random_get(to: u32, len: u32);
            sock_accept(fd: u32, flags: u32, to: u32);
            sock_recv(fd: u32, vectors: u32, count: u32, flags: u32, to: u32, out_flags: u32);
            sock_send(fd: u32, vectors: u32, count: u32, flags: u32, to: u32);
            sock_shutdown(fd: u32, how: u32);
        }
    };
}

macro_rules! define_names {
    ($($name:ident($($arg:ident: $type:ty),*);)*) => {
        /// The names of the functions that a guest may import from [`MODULE`].
        pub const FUNCTIONS: &[&str] = &["proc_exit", "proc_raise", $(stringify!($name)),*];
    };
}

with_functions!(define_names);
