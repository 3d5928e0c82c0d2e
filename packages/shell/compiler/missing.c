// The functions of `include`, on a system with one user and one process. A program can bring its own.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define WEAK __attribute__((weak))
#define FAIL(error) { return errno = error, -1; }

// The frozen layer lacks this function.
WEAK void __assize_miss_command(void);
#define REFUSE { if (__assize_miss_command) __assize_miss_command(); FAIL(ENOSYS) }

WEAK int vfork(void) REFUSE
WEAK int execlp(const char *file, const char *argument, ...) REFUSE
WEAK int execve(const char *path, char *const *arguments, char *const *variables) REFUSE
WEAK int waitpid(int process, int *status, int options) FAIL(ECHILD)
WEAK int wait(int *status) { return waitpid(-1, status, 0); }
WEAK int getppid(void) { return 1; }
WEAK int setsid(void) FAIL(EPERM)
WEAK int pause(void) FAIL(ENOSYS)
WEAK int sigsuspend(const void *mask) FAIL(ENOSYS)
WEAK int getrlimit(int resource, struct rlimit *to) { return to->rlim_cur = to->rlim_max = RLIM_INFINITY, 0; }
WEAK int setrlimit(int resource, const struct rlimit *limit) FAIL(EPERM)
WEAK int getpriority(int kind, unsigned id) { return 0; }
WEAK int setpriority(int kind, unsigned id, int priority) FAIL(EPERM)
WEAK int getdtablesize(void) { return 1024; }
WEAK void flockfile(FILE *file) {}
WEAK void funlockfile(FILE *file) {}

WEAK int setuid(uid_t user) { return user == getuid() ? 0 : (errno = EPERM, -1); }
WEAK int setgid(gid_t group) { return group == getgid() ? 0 : (errno = EPERM, -1); }
WEAK int seteuid(uid_t user) { return setuid(user); }
WEAK int setegid(gid_t group) { return setgid(group); }
WEAK int setreuid(uid_t real, uid_t effective) { return -((~real && setuid(real)) || (~effective && setuid(effective))); }
WEAK int setregid(gid_t real, gid_t effective) { return -((~real && setgid(real)) || (~effective && setgid(effective))); }
WEAK int getgroups(int size, gid_t *groups) { return 0; }
WEAK char *getlogin(void) { return getenv("LOGNAME"); }
WEAK char *ttyname(int fd) { return errno = ENOTTY, NULL; }

WEAK char *mktemp(char *template) {
  if (!mkdtemp(template) || rmdir(template)) *template = 0;
  return template;
}

WEAK char *tmpnam(char *buffer) {
  static char own[L_tmpnam];
  buffer = mktemp(strcpy(buffer ?: own, P_tmpdir "/XXXXXX"));
  return *buffer ? buffer : NULL;
}
