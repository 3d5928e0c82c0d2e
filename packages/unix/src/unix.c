// Unix functions that neither wasi-libc nor the system layer has. Each is weak, so that a program can bring its own.
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define WEAK __attribute__((weak))

WEAK int kill(pid_t process, int signal) {
  return process != getpid() ? (errno = EPERM, -1) : signal ? raise(signal) : 0;
}

#define MISSING { return errno = ENOSYS, -1; }
WEAK pid_t fork(void) MISSING
WEAK int execl(const char *path, const char *argument, ...) MISSING
WEAK int execv(const char *path, char *const arguments[]) MISSING
WEAK int execvp(const char *file, char *const arguments[]) MISSING
WEAK int system(const char *command) { return errno = ENOSYS, command ? -1 : 0; }
WEAK FILE *popen(const char *command, const char *mode) { return errno = ENOSYS, NULL; }
WEAK int pclose(FILE *stream) MISSING
WEAK int mkfifo(const char *path, mode_t mode) MISSING
WEAK int mknod(const char *path, mode_t mode, dev_t device) MISSING
