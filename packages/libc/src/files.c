// Variants of functions for files and memory.
#include "internal.h"

#include <dirent.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/shm.h>
#include <sys/socket.h>

WEAK int pipe2(int ends[2], int flags) {
  if (flags & ~(O_CLOEXEC | O_NONBLOCK)) return errno = EINVAL, -1;
  if (__assize_pipe(ends)) return -1;
  for (int n = 0; n < 2; n++) fcntl(ends[n], F_SETFD, !!(flags & O_CLOEXEC)), fcntl(ends[n], F_SETFL, flags & O_NONBLOCK);
  return 0;
}

WEAK int dup3(int fd, int to, int flags) {
  if (fd == to || flags & ~O_CLOEXEC) return errno = EINVAL, -1;
  return dup2(fd, to) < 0 ? -1 : (fcntl(to, F_SETFD, !!flags), to);
}

WEAK int eaccess(const char *path, int mode) { return access(path, mode); }
WEAK int euidaccess(const char *path, int mode) { return access(path, mode); }
WEAK int lchmod(const char *path, mode_t mode) { return fchmodat(AT_FDCWD, path, mode, AT_SYMLINK_NOFOLLOW); }
WEAK int mkstemps(char *template, int suffix) { return mkostemps(template, suffix, 0); }
WEAK void *memalign(size_t alignment, size_t size) { return aligned_alloc(alignment, size); }
WEAK void *valloc(size_t size) { return aligned_alloc(PAGESIZE, size); }
WEAK ssize_t getrandom(void *to, size_t size, unsigned) { return arc4random_buf(to, size), size; }
WEAK char *secure_getenv(const char *name) { return getenv(name); }
WEAK void *shmat(int, const void *, int) { return errno = ENOSYS, (void *)-1; }
// Without the system layer, a mapping is a copy whose changes never reach the file.
WEAK int msync(void *, size_t, int) { return __assize_has_system ? 0 : (errno = ENOSYS, -1); }
// Programs count on MADV_DONTNEED to clear the memory.
WEAK int madvise(void *, size_t, int advice) { return advice < MADV_DONTNEED ? 0 : (errno = EINVAL, -1); }

WEAK char *mktemp(char *template) {
  if (!mkdtemp(template) || rmdir(template)) *template = 0;
  return template;
}

WEAK char *tmpnam(char *buffer) {
  static char own[L_tmpnam];
  buffer = mktemp(strcpy(buffer ?: own, P_tmpdir "/XXXXXX"));
  return *buffer ? buffer : NULL;
}

WEAK char *tempnam(const char *directory, const char *prefix) {
  char *path;
  if (asprintf(&path, "%s/%.5sXXXXXX", getenv("TMPDIR") ?: directory ?: P_tmpdir, prefix ?: "") < 0) return NULL;
  return *mktemp(path) ? path : (free(path), NULL);
}

WEAK int readdir_r(DIR *directory, struct dirent *to, struct dirent **result) {
  errno = 0;
  struct dirent *entry = readdir(directory);
  *result = entry ? memcpy(to, entry, offsetof(struct dirent, d_name) + strnlen(entry->d_name, NAME_MAX) + 1) : NULL;
  return errno;
}

#ifdef __wasip1__
// WASI preview 1 has only connected sockets, which ignore addresses.
WEAK ssize_t sendto(int fd, const void *data, size_t size, int flags, const struct sockaddr *, socklen_t) {
  return send(fd, data, size, flags);
}

WEAK ssize_t recvfrom(int fd, void *data, size_t size, int flags, struct sockaddr *, socklen_t *length) {
  if (length) *length = 0;
  return recv(fd, data, size, flags);
}
#endif
