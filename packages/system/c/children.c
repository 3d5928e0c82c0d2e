// Pipes, and the children of this process.
#include "children.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

// The functions of wasi-libc can be wrapped, and would cut the result to 16 bits.
#define WASI(name) __attribute__((import_module("wasi_snapshot_preview1"), import_name(#name))) __assize_##name
int WASI(fd_advise)(int, int64_t, int64_t, int);
int WASI(fd_close)(int);
int WASI(proc_raise)(int);

// An endless writer, as in `yes | head`, runs until it has filled the pipe.
enum { PIPE_BYTES = 64 << 20, NO_HANG = 1 };

int __assize_ask_script(enum script_request request, int64_t argument) {
  return __assize_fd_advise(INT_MAX, request, argument, 0);
}

int __assize_is_script(void) { return !__assize_has_system && __assize_ask_script(PROBE, 0) == 1 << 16; }

const char *__assize_script_path(const char *path) {
  static const char *const aliases[][2] = {{"bin", "in/shell/bin"}, {"usr/local", "out"}, {"usr", "in/shell"}};
  static char mapped[PATH_MAX + 16];
  const char *top = path += strspn(path, "/");
  // Build systems write paths such as ../../bin/sh.
  int depth = 0;
  for (const char *name = path; *name; name = strchrnul(name, '/'), name += strspn(name, "/")) {
    if (!depth) top = name;
    depth += !strncmp(name, "../", 3) ? -1 : !!strncmp(name, "./", 2);
  }
  for (size_t n = 0; n < sizeof aliases / sizeof *aliases; n++) {
    size_t length = strlen(aliases[n][0]);
    if (strncmp(top, aliases[n][0], length) || (top[length] && top[length] != '/')) continue;
    return strlcat(strcpy(mapped, aliases[n][1]), top + length, sizeof mapped), mapped;
  }
  return *path ? path : ".";
}

WEAK int __assize_host(int fd) { return fd; }
WEAK int __assize_adopt(int host) { return host; }

int __assize_pipe(int ends[2]) {
  words values = {0};
  if (__assize_is_script()) {
    unsigned both = __assize_ask_script(OPEN_PIPE, PIPE_BYTES);
    values[0] = both & 0xffff, values[1] = both >> 16;
  } else if (__assize_ask(PIPE, values)) {
    return -1;
  }
  ends[0] = __assize_adopt(values[0]), ends[1] = __assize_adopt(values[1]);
  return ends[1] < 0 ? (close(ends[0]), errno = EMFILE, -1) : 0;
}

pid_t __assize_fork(void) {
  words values = {0};
  if (!__assize_ask(FORK, values)) return values[0];
  return errno == EAGAIN ? -1 : (__assize_miss_command(), errno = ENOSYS, -1);
}

WEAK pid_t fork(void) { return __assize_fork(); }

struct job *__assize_jobs;

// Each look at the clock advances it. The number is therefore new, and make finds the files of a later process newer.
pid_t __assize_new_pid(void) {
  enum { PRIME = 4194301 };
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return 2 + (now.tv_sec * 1000000 + now.tv_nsec / 1000) % PRIME;
}

static int lacks_input(const struct job *job) {
  return job->count && job->pairs[0][0] == 0 && __assize_ask_script(PIPE_STATE, job->pairs[0][1]) & HAS_WRITER;
}

void __assize_try_job(struct job *job, int may_wait) {
  if (may_wait && lacks_input(job)) {
    for (int n = 0; n < job->count; n++) job->pairs[n][1] = __assize_ask_script(COPY, job->pairs[n][1]);
    return;
  }
  uint32_t call[] = {ADDRESS(job->text),      job->middle,         ADDRESS(job->text + job->middle),
                     job->size - job->middle, ADDRESS(job->pairs), job->count};
  job->status = __assize_ask_script(SPAWN, ADDRESS(call)), job->has_ended = 1;
  // The parent's next file must be newer than the child's last one.
  time(NULL);
}

void __assize_add_job(struct job *job) {
  struct job **link = &__assize_jobs;
  while (*link) link = &(*link)->next;
  *link = job;
  if (job->has_ended) raise(SIGCHLD);
}

static void release(struct job *job) {
  for (int n = 0; n < job->count; n++) __assize_fd_close(job->pairs[n][1]);
  raise(SIGCHLD);
}

void __assize_run_jobs(int all) {
  for (;;) {
    struct job *ready = NULL, *oldest = NULL;
    for (struct job *job = __assize_jobs; job && !ready; job = job->next) {
      if (!job->has_ended) oldest = oldest ?: job, ready = lacks_input(job) ? NULL : job;
    }
    if (!ready && !(all && (ready = oldest))) return;
    __assize_try_job(ready, 0), release(ready);
  }
}

__attribute__((destructor)) static void run_last_jobs(void) {
  if (__assize_jobs) fflush(NULL), __assize_run_jobs(1);
}

void __assize_exit_with(int status) {
  if (status & 127) __assize_proc_raise(status & 127);
  _Exit(status & 127 ? 128 + (status & 127) : status >> 8);
}

WEAK pid_t waitpid(pid_t wanted, int *status, int options) {
  if (__assize_has_system) {
    words values = {wanted, options};
    if (__assize_ask(WAIT, values)) return -1;
    if (status && values[0]) *status = values[1];
    return values[0];
  }
  for (int all = 0;; all = 1) {
    int exists = 0;
    __assize_run_jobs(all);
    for (struct job **link = &__assize_jobs, *job; (job = *link); link = &job->next) {
      if ((wanted > 0 && job->pid != wanted) || (exists = 1, !job->has_ended)) continue;
      if (status) *status = job->status;
      wanted = job->pid, *link = job->next;
      return free(job), wanted;
    }
    if (!exists) return errno = ECHILD, -1;
    if (options & NO_HANG) return 0;
  }
}

int __assize_kill(pid_t target, int number) {
  if ((unsigned)number >= 32) return errno = EINVAL, -1;
  if (target == getpid()) return raise(number);
  // Of its own group, a program usually reaches only itself.
  if (__assize_has_system) return !__assize_ask(SEND_SIGNAL, (words){target, number}) ? 0 : target ? -1 : raise(number);
  for (struct job *job = __assize_jobs; job; job = job->next) {
    if (job->pid != abs(target)) continue;
    if (number && !job->has_ended) job->status = number, job->has_ended = 1, release(job);
    return 0;
  }
  return target ? (errno = ESRCH, -1) : raise(number);
}

WEAK int kill(pid_t target, int number) { return __assize_kill(target, number); }
