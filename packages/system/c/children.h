// The parts of starting a program that the files here and ../../libc share.
#pragma once
#include <stddef.h>
#include <sys/types.h>

#include "system.h"

// A child finds descriptor n from 3 on at INHERITED + n, because WASI reserves the low numbers for directories.
enum { INHERITABLE = 512, INHERITED = 128 };

// The requests of a script's build (SPEC §7.13), and the bits in the result of PIPE_STATE.
enum script_request { PROBE = 64, SPAWN, OPEN_PIPE, COPY, PIPE_STATE, EXPECT_END };
enum { IS_PIPE = 1, HAS_WRITER = 2, HAS_DATA = 4 };
int __assize_ask_script(enum script_request, int64_t argument);
int __assize_is_script(void);

// Returns the place in a script's build for an absolute path, without its first slash.
const char *__assize_script_path(const char *path);

struct launch {
  // The host's descriptor for each of the child's, or -1.
  int fds[INHERITABLE];
  const char *directory;
  int searches, replaces_caller;
  // Runs in the new process of an installed program.
  void (*prepare)(const void *);
  const void *argument;
};

// Returns the child, or sets `errno` and returns -1.
pid_t __assize_launch(const struct launch *, const char *path, char *const argv[], char *const envp[]);

// A child in a script's build. It runs to its end once its input is complete.
struct job {
  struct job *next;
  pid_t pid;
  int status, has_ended, count, pairs[INHERITABLE][2];
  size_t middle, size;
  // The arguments, and from `middle` on the variables.
  char text[];
};
extern struct job *__assize_jobs;
pid_t __assize_new_pid(void);
// Runs a job, or else copies its descriptors for later.
void __assize_try_job(struct job *, int may_wait);
void __assize_add_job(struct job *);
// Runs the jobs whose input is complete, or all of them.
void __assize_run_jobs(int all);
_Noreturn void __assize_exit_with(int status);

pid_t __assize_fork(void), waitpid(pid_t, int *, int);
int __assize_kill(pid_t, int), __assize_pipe(int ends[2]);

// The full C library replaces these, because it numbers descriptors itself and can fork in a build.
int __assize_host(int fd), __assize_adopt(int host);
void __assize_inherit(struct launch *);
_Noreturn void __assize_become(struct job *);
