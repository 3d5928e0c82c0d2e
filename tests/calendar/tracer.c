// Runs a command with a date that is shifted by some seconds, also for all its descendants.
// usage: tracer SECONDS COMMAND [ARGUMENT]...
//
// A released executable is static, so it cannot preload offset.c. This program instead hides the vDSO, which makes
// each reading of the clock a system call, and changes that call's result. It is slower, and needs ptrace.
#define _GNU_SOURCE
#include <elf.h>
#include <err.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

// The greatest id that Linux can give to a thread.
#define THREADS_MAX (1 << 22)

// For each thread, the address at which its current call will store the date.
static long *dates[THREADS_MAX + 1];

static long peek(pid_t thread, long *address) { return ptrace(PTRACE_PEEKDATA, thread, address, 0); }

static struct __ptrace_syscall_info inspect(pid_t thread) {
  struct __ptrace_syscall_info call = {0};
  ptrace(PTRACE_GET_SYSCALL_INFO, thread, sizeof call, &call);
  return call;
}

// The stack of a new program has the number of arguments, the arguments, the variables, and then the vDSO's address.
static void hide_vdso(pid_t thread) {
  long *word = (long *)inspect(thread).stack_pointer;
  word += peek(thread, word) + 2;
  while (peek(thread, word++) > 0) {}

  for (long key; (key = peek(thread, word)) > AT_NULL; word += 2) {
    if (key == AT_SYSINFO_EHDR) ptrace(PTRACE_POKEDATA, thread, word, (long)AT_IGNORE);
  }
}

// Returns once all traced processes have ended.
static void trace(long offset) {
  int status;
  for (pid_t thread; (thread = waitpid(-1, &status, __WALL)) > 0;) {
    if (!WIFSTOPPED(status)) continue;
    int event = status >> 16;
    long signal = event ? 0 : WSTOPSIG(status);

    if (event == PTRACE_EVENT_SECCOMP) {
      dates[thread] = (long *)inspect(thread).seccomp.args[1];
      ptrace(PTRACE_SYSCALL, thread, 0, 0);
      continue;
    }
    if (event == PTRACE_EVENT_EXEC) hide_vdso(thread);
    if (signal == (SIGTRAP | 0x80)) {
      ptrace(PTRACE_POKEDATA, thread, dates[thread], peek(thread, dates[thread]) + offset);
      signal = 0;
    }
    ptrace(PTRACE_CONT, thread, 0, signal);
  }
}

// The tracer is no child of the command and keeps none of its files, so a node can outlive the command as usual.
static void start_tracer(long offset) {
  pid_t command = getpid();
  int attached[2];
  if (pipe(attached)) err(1, "cannot create a pipe");
  prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY);

  pid_t helper = fork();
  if (helper == 0) {
    if (setsid() < 0 || fork() != 0) _exit(0);
    long options = PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | PTRACE_O_TRACEEXEC |
                   PTRACE_O_TRACESECCOMP | PTRACE_O_TRACESYSGOOD;
    if (ptrace(PTRACE_SEIZE, command, 0, options) || write(attached[1], "", 1) != 1) err(1, "cannot trace");
    closefrom(0);
    trace(offset);
    _exit(0);
  }

  close(attached[1]);
  if (helper < 0 || waitpid(helper, NULL, 0) < 0 || read(attached[0], &(char){0}, 1) != 1) errx(1, "no tracer");
  close(attached[0]);
}

static void report_readings_of_the_date(void) {
  struct sock_filter filter[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clock_gettime, 0, 3),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[0])),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CLOCK_REALTIME, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program)) {
    err(1, "cannot filter system calls");
  }
}

int main(int count, char **arguments) {
  if (count < 3) errx(2, "usage: tracer SECONDS COMMAND [ARGUMENT]...");
  start_tracer(atol(arguments[1]));
  report_readings_of_the_date();

  execvp(arguments[2], arguments + 2);
  err(127, "cannot start `%s`", arguments[2]);
}
