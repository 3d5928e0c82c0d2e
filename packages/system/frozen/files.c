// Owners, locks and duplicates of descriptors.
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "system.h"

static int identity(int field, int otherwise) {
  words values = {0};
  return __assize_has_system && __assize_ask(IDENTITY, values) == 0 ? values[field] : otherwise;
}

WEAK uid_t getuid(void) { return identity(0, 0); }
WEAK uid_t geteuid(void) { return identity(1, 0); }
WEAK gid_t getgid(void) { return identity(2, 0); }
WEAK gid_t getegid(void) { return identity(3, 0); }
// Programs make names unique with this number. The constant is that of wasi-libc.
WEAK pid_t getpid(void) { return identity(4, 42); }

WEAK mode_t umask(mode_t mask) {
  words values = {mask};
  return __assize_has_system && __assize_ask(UMASK, values) == 0 ? values[0] : 022;
}

WEAK int fchownat(int fd, const char *path, uid_t user, gid_t group, int flags) {
  return __assize_change(CHOWN, fd, path, flags, user, group);
}
WEAK int fchown(int fd, uid_t user, gid_t group) { return __assize_change(CHOWN, fd, NULL, 0, user, group); }
WEAK int chown(const char *path, uid_t user, gid_t group) {
  return __assize_change(CHOWN, AT_FDCWD, path, 0, user, group);
}
WEAK int lchown(const char *path, uid_t user, gid_t group) {
  return __assize_change(CHOWN, AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, user, group);
}

WEAK int fchdir(int fd) { return __assize_fchdir(fd); }

// WASI itself cannot duplicate a descriptor, but it can open a directory again.
WEAK int dup(int fd) { return __assize_has_system ? fcntl(fd, F_DUPFD, 0) : openat(fd, ".", O_RDONLY | O_DIRECTORY); }
WEAK int dup2(int from, int to) { return __assize_ask(DUPLICATE, (words){from, to, 1}) ? -1 : to; }

WEAK int flock(int fd, int operation) { return __assize_ask(LOCK_FILE, (words){fd, operation}); }

WEAK int lockf(int fd, int operation, off_t size) {
  struct flock lock = {.l_type = operation == F_ULOCK ? F_UNLCK : F_WRLCK, .l_whence = SEEK_CUR, .l_len = size};
  if (fcntl(fd, operation == F_TEST ? F_GETLK : operation == F_LOCK ? F_SETLKW : F_SETLK, &lock)) return -1;
  return operation == F_TEST && lock.l_type != F_UNLCK ? (errno = EACCES, -1) : 0;
}
