// Reports calls to `state_watcher`. state.libsonnet reads the names of the functions from this file.
#include <stddef.h>
#include <stdint.h>

#include "state.h"

void (*state_watcher)(const char *kind, const char *name);

#define WATCH(function, parameters, arguments, condition, kind, name) \
  RESULT __real_##function parameters;                                \
  RESULT __wrap_##function parameters {                               \
    if (state_watcher && (condition)) state_watcher(kind, name);      \
    return __real_##function arguments;                               \
  }

#define RESULT void
WATCH(__wasi_proc_exit, (int a), (a), 1, "exit", "")
WATCH(abort, (void), (), 1, "exit", "")

// Pointers have the same type in WebAssembly.
#undef RESULT
#define RESULT int
WATCH(getenv, (char *name), (name), 1, "variable", name)
WATCH(__wasilibc_find_abspath, (char *path, int b, int c), (path, b, c), 1, "path", path)
WATCH(__wasi_clock_time_get, (int a, int64_t b, int c), (a, b, c), 1, "the time", "")
WATCH(__wasi_random_get, (int a, int b), (a, b), 1, "random numbers", "")
WATCH(__wasi_poll_oneoff, (int a, int b, int c, int d), (a, b, c, d), 1, "the time", "")
WATCH(__wasi_fd_write, (int fd, int b, int c, int d), (fd, b, c, d), 1, "output", "")
WATCH(__wasi_fd_read, (int fd, int b, int c, int d), (fd, b, c, d), fd < 3, "a standard stream", "")
WATCH(__wasi_fd_seek, (int fd, int64_t b, int c, int d), (fd, b, c, d), fd < 3, "a standard stream", "")
WATCH(__wasi_fd_close, (int fd), (fd), fd < 3, "a standard stream", "")
WATCH(__wasi_fd_fdstat_get, (int fd, int b), (fd, b), fd < 3, "a standard stream", "")
WATCH(__wasi_fd_filestat_get, (int fd, int b), (fd, b), fd < 3, "a standard stream", "")
WATCH(__assize_ask, (int a, int b), (a, b), 1, "the system layer", "")
WATCH(getcwd, (int a, int b), (a, b), 1, "the current directory", "")
WATCH(getpid, (void), (), 1, "the number of the process", "")
WATCH(getuid, (void), (), 1, "the user", "")
WATCH(geteuid, (void), (), 1, "the user", "")
WATCH(getgid, (void), (), 1, "the user", "")
WATCH(getegid, (void), (), 1, "the user", "")
WATCH(umask, (int a), (a), 1, "the mask of modes", "")
WATCH(alarm, (int a), (a), 1, "signals", "")
WATCH(sigaction, (int a, int b, int c), (a, b, c), 1, "signals", "")
