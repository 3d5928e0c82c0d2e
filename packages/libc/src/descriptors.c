// Descriptors that have any numbers, and can be duplicated and inherited.
#include "internal.h"

struct descriptors __libc_descriptors;
int __libc_is_script;
static struct descriptor *const table = __libc_descriptors.all;

static int is_open(unsigned fd) { return fd < DESCRIPTORS && table[fd].is_open; }

// The largest number is that of requests.
int __assize_host(int fd) { return is_open(fd) ? table[fd].host : fd < DESCRIPTORS ? -1 : fd == INT_MAX ? fd : fd - DESCRIPTORS; }
#define host(fd) __assize_host(fd)

static int place(struct descriptor entry, unsigned lowest, int closes_on_exec) {
  while (is_open(lowest)) lowest++;
  if (lowest >= DESCRIPTORS) return errno = EMFILE, -1;
  entry.closes_on_exec = closes_on_exec;
  table[lowest] = entry;
  if (__libc_descriptors.used <= lowest) __libc_descriptors.used = lowest + 1;
  return lowest;
}

// Pointers have the type `int` in WebAssembly.
#define PASS(name, parameters, ...) int __real_##name parameters; int __wrap_##name parameters { return __real_##name(__VA_ARGS__); }
PASS(__wasi_fd_advise, (int fd, int64_t a, int64_t b, int c), host(fd), a, b, c)
PASS(__wasi_fd_allocate, (int fd, int64_t a, int64_t b), host(fd), a, b)
PASS(__wasi_fd_datasync, (int fd), host(fd))
PASS(__wasi_fd_fdstat_get, (int fd, void *a), host(fd), a)
PASS(__wasi_fd_fdstat_set_flags, (int fd, int a), host(fd), a)
PASS(__wasi_fd_filestat_get, (int fd, int a), host(fd), a)
PASS(__wasi_fd_filestat_set_size, (int fd, int64_t a), host(fd), a)
PASS(__wasi_fd_filestat_set_times, (int fd, int64_t a, int64_t b, int c), host(fd), a, b, c)
PASS(__wasi_fd_pread, (int fd, int a, int b, int64_t c, int d), host(fd), a, b, c, d)
PASS(__wasi_fd_pwrite, (int fd, int a, int b, int64_t c, int d), host(fd), a, b, c, d)
PASS(__wasi_fd_readdir, (int fd, int a, int b, int64_t c, int d), host(fd), a, b, c, d)
PASS(__wasi_fd_seek, (int fd, int64_t a, int b, int c), host(fd), a, b, c)
PASS(__wasi_fd_sync, (int fd), host(fd))
PASS(__wasi_fd_tell, (int fd, int a), host(fd), a)
PASS(__wasi_path_create_directory, (int fd, int a), host(fd), a)
PASS(__wasi_path_filestat_set_times, (int fd, int a, int b, int64_t c, int64_t d, int e), host(fd), a, b, c, d, e)
PASS(__wasi_path_link, (int fd, int a, int b, int to, int c), host(fd), a, b, host(to), c)
PASS(__wasi_path_readlink, (int fd, int a, int b, int c, int d), host(fd), a, b, c, d)
PASS(__wasi_path_remove_directory, (int fd, int a), host(fd), a)
PASS(__wasi_path_rename, (int fd, int a, int to, int b), host(fd), a, host(to), b)
PASS(__wasi_path_symlink, (int a, int fd, int b), a, host(fd), b)
PASS(__wasi_path_unlink_file, (int fd, int a), host(fd), a)
PASS(__wasi_sock_recv, (int fd, int a, int b, int c, int d, int e), host(fd), a, b, c, d, e)
PASS(__wasi_sock_send, (int fd, int a, int b, int c, int d), host(fd), a, b, c, d)
PASS(__wasi_sock_shutdown, (int fd, int a), host(fd), a)

WRAP(__wasi_sock_accept, int fd, int flags, int *result) {
  return __real___wasi_sock_accept(host(fd), flags, result) ?: (*result = __assize_adopt(*result)) < 0 ? errno : 0;
}

static __wasi_fdstat_t status_of(int fd) {
  __wasi_fdstat_t status = {0};
  return __wrap___wasi_fd_fdstat_get(fd, &status), status;
}

static enum device device_of(int fd) {
  __wasi_fdstat_t status = status_of(fd);
  return __libc_is_script && status.fs_filetype == __WASI_FILETYPE_CHARACTER_DEVICE ? status.fs_flags & (ZERO | RANDOM | FULL) : 0;
}

// Returns 1 for an empty pipe in a build, if this process or a job that has not run can still write to it.
static int would_block(int fd) { return __libc_is_script && __assize_ask_script(PIPE_STATE, host(fd)) == (IS_PIPE | HAS_WRITER); }

WRAP(__wasi_fd_read, int fd, __wasi_iovec_t *buffers, int count, size_t *done) {
  if (would_block(fd)) {
    if (status_of(fd).fs_flags & O_NONBLOCK) return EAGAIN;
    __assize_run_jobs(1);
  }
  int error = __real___wasi_fd_read(host(fd), buffers, count, done);
  enum device device = error == EBADF ? device_of(fd) : 0;
  if (!device) return error;
  for (*done = 0; count--; *done += buffers++->buf_len) {
    if (device != RANDOM || __wasi_random_get(buffers->buf, buffers->buf_len)) memset(buffers->buf, 0, buffers->buf_len);
  }
  return 0;
}

WRAP(__wasi_fd_write, int fd, void *buffers, int count, size_t *done) {
  int error = __real___wasi_fd_write(host(fd), buffers, count, done);
  if (error == EPIPE && __libc_is_script) raise(SIGPIPE);
  return error == EBADF && device_of(fd) == FULL ? ENOSPC : error;
}

// The time of a build's alarm on the monotonic clock, or 0.
static __wasi_timestamp_t deadline;

static __wasi_timestamp_t now(void) {
  __wasi_timestamp_t it;
  return __wasi_clock_time_get(__WASI_CLOCKID_MONOTONIC, 0, &it) ? 0 : it;
}

// In a build, time passes only while a program waits. The host ends one that computes for far too long.
WRAP(alarm, unsigned seconds) {
  enum { SECOND = 1000000000 };
  if (!__libc_is_script) return __real_alarm(seconds);
  __wasi_timestamp_t start = now(), rest = deadline > start ? deadline - start : 0;
  deadline = seconds ? start + (uint64_t)seconds * SECOND : 0;
  return __assize_ask_script(EXPECT_END, seconds), (rest + SECOND - 1) / SECOND;
}

WRAP(__wasi_poll_oneoff, __wasi_subscription_t *wanted, void *events, int count, size_t *done) {
  __wasi_subscription_t list[count + 1], *next = list;
  for (int n = 0; n < count; n++) {
    __wasi_subscription_u_t *it = &(*next = wanted[n], next)->u;
    if (it->tag == __WASI_EVENTTYPE_FD_READ && would_block(it->u.fd_read.file_descriptor)) continue;
    if (it->tag != __WASI_EVENTTYPE_CLOCK) it->u.fd_read.file_descriptor = host(it->u.fd_read.file_descriptor);
    next++;
  }
  if (deadline) {
    __wasi_event_t found[count + 1];
    *next++ = (__wasi_subscription_t){.u.u.clock = {__WASI_CLOCKID_MONOTONIC, deadline, 0, TIMER_ABSTIME}};
    int error = __real___wasi_poll_oneoff(list, found, next - list, done);
    if (now() >= deadline) return __wrap_alarm(0), raise(SIGALRM), EINTR;
    return error ?: (memcpy(events, found, *done * sizeof *found), 0);
  }
  if (next > list || !count) return __real___wasi_poll_oneoff(list, events, next - list, done);
  // If no job helps, the host notices the endless sleep.
  __assize_run_jobs(1), usleep(1);
  return __wrap___wasi_poll_oneoff(wanted, events, count, done);
}

WRAP(__wasi_fd_close, int fd) {
  if (!is_open(fd)) return EBADF;
  table[fd].is_open = 0;
  if (!table[fd].is_own) return 0;
  for (int other = 0; other < __libc_descriptors.used; other++) {
    if (host(other) == table[fd].host) return 0;
  }
  int error = __real___wasi_fd_close(table[fd].host);
  return __assize_run_jobs(0), error;
}

int __assize_adopt(int opened) {
  int fd = opened >> 16 ? (errno = EMFILE, -1) : place((struct descriptor){opened, 1, 1}, 0, 0);
  if (fd < 0) __real___wasi_fd_close(opened);
  return fd;
}

static int duplicate(int fd, int to) {
  if (!is_open(fd) || (unsigned)to >= DESCRIPTORS) return errno = EBADF, -1;
  return fd == to ? to : (__wrap___wasi_fd_close(to), place(table[fd], to, 0));
}

WRAP(__wasi_fd_renumber, int fd, int to) { return duplicate(fd, to) < 0 ? errno : fd == to ? 0 : __wrap___wasi_fd_close(fd); }
WRAP(dup, int fd) { return fcntl(fd, F_DUPFD, 0); }

int __assize_fcntl(int, int, ...);

WRAP(fcntl, int fd, int command, ...) {
  if (!is_open(fd)) return errno = EBADF, -1;
  if (command == F_GETFD) return table[fd].closes_on_exec;
  int argument = command == F_GETFL ? 0 : AFTER(command, int);
  if (command == F_SETFD) return table[fd].closes_on_exec = argument & FD_CLOEXEC, 0;
  if (command != F_DUPFD && command != F_DUPFD_CLOEXEC) return __assize_fcntl(fd, command, argument);
  return (unsigned)argument < DESCRIPTORS ? place(table[fd], argument, command != F_DUPFD) : (errno = EINVAL, -1);
}

WRAP(__assize_ask, enum request request, words values) {
  switch (request) {
    case DUPLICATE: return duplicate(values[0], values[1]) < 0 ? -1 : 0;
    case KILL:
      if (__libc_is_script && values[0] != SIGSTOP && values[0] != SIGTSTP) __libc_end(values[0]);
      break;
    case LOCK_FILE: case LOCK_RECORD:
      // Only one program of a build runs at a time.
      if (__libc_is_script) return values[2] = F_UNLCK, 0;
    case CHMOD: case CHOWN: case ACCESS: case MAP: case DIRECTORY_PATH: case GET_TERMINAL: case SET_TERMINAL: case WINDOW:
      if (values[0] >= 0 && (values[0] = host(values[0])) < 0) return errno = EBADF, -1;
    default:
  }
  return __real___assize_ask(request, values);
}

void __assize_inherit(struct launch *launch) {
  for (int fd = 0; fd < INHERITABLE; fd++) launch->fds[fd] = table[fd].closes_on_exec ? -1 : host(fd);
}

// The shell defines this function.
WEAK void __libc_begin_script(void);

// The system layer starts with the priority 101, and already opens a directory.
__attribute__((constructor(100))) static void inherit(void) {
  if (__libc_begin_script) __libc_begin_script();
  __libc_is_script = __assize_is_script();
  for (int fd = 0; fd < INHERITABLE; fd++) {
    __wasi_fdstat_t status;
    int given = fd < 3 ? fd : INHERITED + fd;
    if (!__real___wasi_fd_fdstat_get(given, &status)) place((struct descriptor){given, 1, 1}, fd, 0);
  }
  // The sockets that a server is given come before its directories.
  __wasi_fdstat_t status;
  for (int fd = 3; !__real___wasi_fd_fdstat_get(fd, &status) && status.fs_filetype == __WASI_FILETYPE_SOCKET_STREAM; fd++) {
    place((struct descriptor){fd, 1, 1}, fd, 0);
  }
}
