// Descriptors that can be duplicated and inherited, and pipes.
#include <poll.h>
#include <stdarg.h>

#include "internal.h"

uint64_t IMPORT(pipe_open)(uint64_t capacity);

// An endless writer, as in `yes | head`, runs until it has filled the pipe.
enum { PIPE_BYTES = 64 << 20 };

struct descriptor descriptor_table[DESCRIPTORS];
static struct descriptor *const table = descriptor_table;
static int root;

static int is_open(unsigned fd) { return fd < DESCRIPTORS && table[fd].is_open; }
static int host(int fd) { return fd == ROOT ? root : is_open(fd) ? table[fd].host : -1; }

static int place(struct descriptor entry, unsigned lowest) {
  while (is_open(lowest)) lowest++;
  if (lowest >= DESCRIPTORS) return errno = EMFILE, -1;
  entry.closes_on_exec = 0;
  table[lowest] = entry;
  return lowest;
}

#define REAL(name, ...) __real___wasi_##name(host(fd), __VA_ARGS__)
#define PASS1(name, A) WRAP(__wasi_##name, int fd, A a) { return REAL(name, a); }
#define PASS3(name, A, B, C) WRAP(__wasi_##name, int fd, A a, B b, C c) { return REAL(name, a, b, c); }
PASS1(fd_fdstat_get, void *)
PASS1(fd_fdstat_set_flags, int)
PASS1(fd_filestat_get, void *)
PASS1(fd_filestat_set_size, int64_t)
PASS1(fd_tell, void *)
PASS3(fd_filestat_set_times, int64_t, int64_t, int)
PASS3(fd_read, void *, int, void *)
PASS3(fd_seek, int64_t, int, void *)
PASS1(path_create_directory, char *)
PASS1(path_remove_directory, char *)
PASS1(path_unlink_file, char *)
WRAP(__wasi_fd_readdir, int fd, void *a, int b, int64_t c, void *d) { return REAL(fd_readdir, a, b, c, d); }
WRAP(__wasi_path_readlink, int fd, char *a, void *b, int c, void *d) { return REAL(path_readlink, a, b, c, d); }
WRAP(__wasi_path_rename, int fd, char *a, int to, char *b) { return REAL(path_rename, a, host(to), b); }
WRAP(__wasi_path_link, int fd, int a, char *b, int to, char *c) { return REAL(path_link, a, b, host(to), c); }
WRAP(__wasi_path_symlink, char *a, int fd, char *b) { return __real___wasi_path_symlink(a, host(fd), b); }
WRAP(__wasi_path_filestat_set_times, int fd, int a, char *b, int64_t c, int64_t d, int e) {
  return REAL(path_filestat_set_times, a, b, c, d, e);
}

WRAP(__wasi_fd_write, int fd, void *buffers, int count, void *written) {
  int error = REAL(fd_write, buffers, count, written);
  if (error == EPIPE) raise(SIGPIPE);
  return error;
}

WRAP(__wasi_fd_close, int fd) {
  if (!is_open(fd)) return EBADF;
  table[fd].is_open = 0;
  if (!table[fd].is_own) return 0;
  for (int other = 0; other < DESCRIPTORS; other++) {
    if (host(other) == table[fd].host) return 0;
  }
  return __real___wasi_fd_close(table[fd].host);
}

static int adopt(int opened) {
  int fd = place((struct descriptor){opened, 1, 1}, 0);
  if (fd < 0) __real___wasi_fd_close(opened);
  return fd;
}

// Returns the descriptor for a path such as /dev/stdout, or -1.
static int named(const char *path) {
  for (int fd = 0; fd < 3; fd++) {
    if (!strcmp(path, (char *[]){"dev/stdin", "dev/stdout", "dev/stderr"}[fd])) return fd;
  }
  return strncmp(path, "dev/fd/", 7) ? -1 : atoi(path + 7);
}

WRAP(__wasi_path_open, int fd, int a, char *path, int b, int64_t c, int64_t d, int e, int *result) {
  if (named(path) >= 0) return (*result = dup(named(path))) < 0 ? errno : 0;
  return REAL(path_open, a, path, b, c, d, e, result) ?: (*result = adopt(*result)) < 0 ? errno : 0;
}

WRAP(__wasi_path_filestat_get, int fd, int flags, char *path, void *to) {
  return named(path) < 0 ? REAL(path_filestat_get, flags, path, to) : __wrap___wasi_fd_filestat_get(named(path), to);
}

WRAP(__wasilibc_nocwd_openat_nomode, int directory, char *path, int flags) {
  int fd = __real___wasilibc_nocwd_openat_nomode(directory, path, flags & ~O_CLOEXEC);
  if (fd >= 0) table[fd].closes_on_exec = !!(flags & O_CLOEXEC);
  return fd;
}

int dup(int fd) { return fcntl(fd, F_DUPFD, 0); }

int dup2(int fd, int to) {
  if (!is_open(fd) || (unsigned)to >= DESCRIPTORS) return errno = EBADF, -1;
  return fd == to ? to : (__wrap___wasi_fd_close(to), place(table[fd], to));
}

WRAP(__wasi_fd_renumber, int fd, int to) { return dup2(fd, to) < 0 ? errno : __wrap___wasi_fd_close(fd); }

WRAP(fcntl, int fd, int command, ...) {
  if (!is_open(fd)) return errno = EBADF, -1;
  if (command == F_GETFD) return table[fd].closes_on_exec;
  va_list rest;
  va_start(rest, command);
  int argument = command == F_GETFL ? 0 : va_arg(rest, int);
  va_end(rest);
  if (command == F_SETFD) return table[fd].closes_on_exec = argument & FD_CLOEXEC, 0;
  return command == F_DUPFD ? place(table[fd], argument) : __real_fcntl(fd, command, argument);
}

// Files and pipes are always ready, and have nothing to flush.
int poll(struct pollfd *list, nfds_t count, int timeout) {
  for (nfds_t n = 0; n < count; n++) list[n].revents = is_open(list[n].fd) ? list[n].events : POLLNVAL;
  return count;
}
int fsync(int fd) { return is_open(fd) ? 0 : (errno = EBADF, -1); }

int open_pipe(int ends[2]) {
  uint64_t opened = pipe_open(PIPE_BYTES);
  ends[0] = adopt(opened), ends[1] = adopt(opened >> 32);
  return ends[1] < 0 ? (close(ends[0]), errno = EMFILE, -1) : 0;
}

__attribute__((constructor(101))) static void inherit(void) {
  for (int fd = 0; fd < DESCRIPTORS; fd++) {
    int given = fd < 3 ? fd : INHERITED + fd;
    table[fd] = (struct descriptor){given, !__real___wasi_fd_fdstat_get(given, &(__wasi_fdstat_t){0})};
  }
  // The preopened root would look for unknown names in the working directory.
  if (__real___wasi_path_open(3, 0, "in/..", __WASI_OFLAGS_DIRECTORY, -1, -1, 0, &root)) {
    fputs("a step of the shell cannot have a `cwd`; use `cd`\n", stderr);
    _exit(2);
  }
  chdir(getenv("PWD") ?: "/");
}
