// Groups and limits of processes, and the variants of `waitpid`.
#include "internal.h"

#include <sys/resource.h>
#include <sys/wait.h>

WEAK pid_t vfork(void) { return __assize_fork(); }
WEAK pid_t __vfork(void) { return __assize_fork(); }
WEAK pid_t _Fork(void) { return __assize_fork(); }
WEAK pid_t wait(int *status) { return waitpid(-1, status, 0); }
WEAK pid_t wait3(int *status, int options, struct rusage *usage) { return wait4(-1, status, options, usage); }

WEAK pid_t wait4(pid_t child, int *status, int options, struct rusage *usage) {
  if (usage) *usage = (struct rusage){0};
  return waitpid(child, status, options);
}

WEAK int waitid(idtype_t kind, id_t id, siginfo_t *to, int options) {
  if (options & WNOWAIT || !(options & WEXITED)) return errno = ENOSYS, -1;
  int status = 0;
  pid_t child = waitpid(kind == P_ALL ? -1 : kind == P_PID ? id : -id, &status, options & (WNOHANG | WSTOPPED));
  if (child < 0) return -1;
  *to = (siginfo_t){child ? SIGCHLD : 0, 0, WIFEXITED(status) ? CLD_EXITED : WIFSTOPPED(status) ? CLD_STOPPED : CLD_KILLED};
  to->si_pid = child, to->si_status = WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status);
  return 0;
}

static int is_self(pid_t process) { return !process || process == getpid(); }

WEAK pid_t getppid(void) { return identity(5, 1); }
WEAK pid_t getpgrp(void) { return identity(6, 1); }
WEAK pid_t getpgid(pid_t process) { return is_self(process) ? getpgrp() : (errno = EPERM, -1); }
WEAK pid_t setpgrp(void) { return setpgid(0, 0); }
// In a build, no signal comes from outside, so groups make no difference.
WEAK pid_t setsid(void) { return __assize_has_system && __assize_ask(START_GROUP, (words){0, 1}) ? -1 : getpid(); }

WEAK int setpgid(pid_t process, pid_t group) {
  if (!__assize_has_system) return group && group != (process ?: getpid()) ? (errno = EPERM, -1) : 0;
  return __assize_ask(START_GROUP, (words){is_self(process) ? 0 : process, 0, group});
}

WEAK int getdtablesize(void) { return DESCRIPTORS; }

WEAK int getrlimit(int resource, struct rlimit *to) {
  return to->rlim_cur = to->rlim_max = resource == RLIMIT_NOFILE ? DESCRIPTORS : RLIM_INFINITY, 0;
}
