// The usual directories of Unix, and modes.
#include "internal.h"

const char *sandbox_path(const char *path) {
  static const char *const aliases[][2] = {{"bin", "in/shell/bin"}, {"usr/local", "out"}, {"usr", "in/shell"}};
  static char mapped[PATH_MAX + 16];
  path += strspn(path, "/");
  for (size_t n = 0; n < sizeof aliases / sizeof *aliases; n++) {
    size_t length = strlen(aliases[n][0]);
    if (strncmp(path, aliases[n][0], length) || (path[length] && path[length] != '/')) continue;
    snprintf(mapped, sizeof mapped, "%s%s", aliases[n][1], path + length);
    return mapped;
  }
  return *path ? path : ".";
}

WRAP(__wasilibc_find_abspath, const char *path, const char **prefix, const char **relative) {
  return *prefix = "", *relative = sandbox_path(path), ROOT;
}

// wasi-libc takes an empty path for the current directory.
WRAP(__wasilibc_find_relpath_alloc, const char *path, void *base, void *rest, void *size, int grows) {
  return *path ? __real___wasilibc_find_relpath_alloc(path, base, rest, size, grows) : (errno = ENOENT, -1);
}

// wasi-libc would keep `..` and symlinks in the result of `getcwd`.
WRAP(chdir, const char *path) {
  char real[PATH_MAX];
  return realpath(path, real) ? __real_chdir(real) : -1;
}

// A build has no modes or owners. Any file may be a script, so all are executable.
WRAP(__wasilibc_nocwd_fstatat, int fd, const char *path, struct stat *status, int flags) {
  return __real___wasilibc_nocwd_fstatat(fd, path, status, flags) ?: (status->st_mode |= 0755, 0);
}
WRAP(chmod, const char *path, mode_t mode) { return access(path, F_OK); }
WRAP(fchmod, int fd, mode_t mode) { return fsync(fd); }
int __assize_change(int request, int fd, const char *path, int flags, int64_t a, int64_t b) {
  return path ? fstatat(fd, path, &(struct stat){0}, flags) : fsync(fd);
}

mode_t umask(mode_t mask) {
  static mode_t current = 022;
  mode_t old = current;
  current = mask & 0777;
  return old;
}
