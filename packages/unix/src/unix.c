// Unix functions that neither wasi-libc nor the system layer has. Each is weak, so that a program can bring its own.
#include <errno.h>
#include <sys/stat.h>

#define WEAK __attribute__((weak))

#define MISSING { return errno = ENOSYS, -1; }
WEAK int mkfifo(const char *path, mode_t mode) MISSING
WEAK int mknod(const char *path, mode_t mode, dev_t device) MISSING
