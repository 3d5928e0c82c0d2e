// `dup` and `dup2`, which builds lack, for `open` with `>&` and for redirecting the standard handles.
// A duplicate is another number for the same descriptor. The linker sends the system calls through this file.
#include <errno.h>
#include <wasi/api.h>

#include "system.h"

enum { STANDARD = 3, SLOTS = 256, FIRST = 4096, CLOSED = -1 };

// The descriptor of each slot. Its number is its index, plus FIRST unless it is below STANDARD.
static int slots[SLOTS] = {0, 1, 2, [STANDARD ... SLOTS - 1] = CLOSED};
// The descriptor of a slot stays open while its own number is in use.
static _Bool is_owned[SLOTS];

static int slot(int fd) {
  return fd >= 0 && fd < STANDARD ? fd : fd >= FIRST + STANDARD && fd < FIRST + SLOTS ? fd - FIRST : -1;
}
static int real(int fd) { return slot(fd) < 0 ? fd : slots[slot(fd)]; }

__wasi_errno_t __real___wasi_fd_close(int), __real___wasi_fd_fdstat_get(int, __wasi_fdstat_t *);

__wasi_errno_t __wrap___wasi_fd_close(int fd) {
  if (__assize_has_system) return __real___wasi_fd_close(fd);
  int own = slot(fd), target = real(fd), is_used = own >= 0 && is_owned[own];
  if (target == CLOSED) return EBADF;
  if (own >= 0) slots[own] = CLOSED;
  for (int i = 0; i < SLOTS; i++) {
    if (slots[i] != target) continue;
    is_used = 1;
    if (own < 0) is_owned[i] = 0;
  }
  // The host would give the number of a closed standard descriptor to the next file.
  return is_used || target < STANDARD ? 0 : __real___wasi_fd_close(target);
}

int dup2(int from, int to) {
  if (__assize_has_system) return __assize_ask(DUPLICATE, (words){from, to, 1}) ? -1 : to;
  __wasi_fdstat_t status;
  if (slot(to) < 0 || __real___wasi_fd_fdstat_get(real(from), &status)) return errno = EBADF, -1;
  if (from == to) return to;
  (void)__wrap___wasi_fd_close(to);
  slots[slot(to)] = real(from);
  is_owned[slot(to)] = slot(from) < 0 || is_owned[slot(from)];
  return to;
}

int dup(int fd) {
  words values = {fd};
  if (__assize_has_system) return __assize_ask(DUPLICATE, values) ? -1 : values[0];
  for (int i = 0; i < SLOTS; i++) if (slots[i] == CLOSED) return dup2(fd, i < STANDARD ? i : FIRST + i);
  return errno = EMFILE, -1;
}

#define WRAP(name, parameters, ...) \
  __wasi_errno_t __real___wasi_fd_##name parameters; \
  __wasi_errno_t __wrap___wasi_fd_##name parameters { return __real___wasi_fd_##name(real(fd), __VA_ARGS__); }
WRAP(fdstat_get, (int fd, __wasi_fdstat_t *status), status)
WRAP(filestat_get, (int fd, void *status), status)
WRAP(filestat_set_size, (int fd, __wasi_filesize_t size), size)
WRAP(read, (int fd, void *buffers, int count, void *done), buffers, count, done)
WRAP(seek, (int fd, __wasi_filedelta_t offset, __wasi_whence_t origin, void *position), offset, origin, position)
WRAP(tell, (int fd, void *position), position)
WRAP(write, (int fd, void *buffers, int count, void *done), buffers, count, done)
