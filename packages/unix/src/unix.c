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

// The frozen layer lacks this function.
WEAK void __assize_miss_command(void);

static int refuse_command(void) {
  if (__assize_miss_command) __assize_miss_command();
  return errno = ENOSYS, -1;
}

WEAK pid_t fork(void) { return refuse_command(); }
WEAK int execl(const char *path, const char *argument, ...) { return refuse_command(); }
WEAK int execv(const char *path, char *const arguments[]) { return refuse_command(); }
WEAK int execvp(const char *file, char *const arguments[]) { return refuse_command(); }
WEAK int system(const char *command) { return command && *command ? refuse_command() : 0; }
WEAK FILE *popen(const char *command, const char *mode) { return refuse_command(), NULL; }

#define MISSING { return errno = ENOSYS, -1; }
WEAK int pclose(FILE *stream) MISSING
WEAK int mkfifo(const char *path, mode_t mode) MISSING
WEAK int mknod(const char *path, mode_t mode, dev_t device) MISSING
