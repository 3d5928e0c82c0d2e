// The usual directories, devices and modes of Unix, which a build lacks.
#include "internal.h"

// In a script, the path of each of the host's descriptors, without its first slash.
static char *paths[DESCRIPTORS];
static int root = -1;

static const char *path_of(int fd) {
  unsigned host = __assize_host(fd);
  return host < DESCRIPTORS ? paths[host] : NULL;
}

// Returns the open descriptor for a path such as /dev/stdout, or -1.
static int named_descriptor(int directory, const char *path) {
  if (directory < DESCRIPTORS || strncmp(path, "dev/", 4)) return -1;
  int found = strncmp(path, "dev/fd/", 7) ? -1 : atoi(path + 7);
  for (int fd = 0; fd < 3; fd++) {
    if (!strcmp(path + 4, (char *[]){"stdin", "stdout", "stderr"}[fd])) found = fd;
  }
  return found < DESCRIPTORS && __assize_host(found) >= 0 ? found : -1;
}

static enum device named_device(int directory, const char *path) {
  if (root < 0 || directory != DESCRIPTORS + root || strncmp(path, "dev/", 4)) return 0;
  path += 4;
  return !strcmp(path, "zero") ? ZERO : !strcmp(path, "full") ? FULL : !strcmp(path + (*path == 'u'), "random") ? RANDOM : 0;
}

// Returns a new string with the path from the root, or null.
static char *whole_path(int directory, const char *path) {
  const char *base = path_of(directory);
  char *whole = base ? malloc(strlen(base) + strlen(path) + 2) : NULL;
  if (whole) strcpy(stpcpy(stpcpy(whole, base), *base ? "/" : ""), path);
  return whole;
}

WRAP(__wasi_path_open, int fd, int lookup, char *path, int how, int64_t rights, int64_t inheriting, int flags, int *result) {
  if (named_descriptor(fd, path) >= 0) return (*result = dup(named_descriptor(fd, path))) < 0 ? errno : 0;
  enum device device = named_device(fd, path);
  if (device) path = "dev/null", flags = device, rights &= ~(__WASI_RIGHTS_FD_READ | (device == FULL) * __WASI_RIGHTS_FD_WRITE);
  char *whole = whole_path(fd, path);
  // WASI cannot leave the directory in which a path begins.
  if (whole && !strncmp(path, "..", 2)) fd = DESCRIPTORS + root, path = whole;
  int error = __real___wasi_path_open(__assize_host(fd), lookup, path, how, rights, inheriting, flags, result);
  if (error || *result >= DESCRIPTORS) free(whole);
  else free(paths[*result]), paths[*result] = whole;
  return error ?: (*result = __assize_adopt(*result)) < 0 ? errno : 0;
}

WRAP(__wasi_path_filestat_get, int fd, int flags, char *path, void *to) {
  if (named_descriptor(fd, path) >= 0) return __wasi_fd_filestat_get(named_descriptor(fd, path), to);
  return __real___wasi_path_filestat_get(__assize_host(fd), flags, named_device(fd, path) ? "dev/null" : path, to);
}

// Older programs take O_RDONLY for 0.
WRAP(__wasilibc_nocwd_openat_nomode, int directory, char *path, int flags) {
  int fd = __real___wasilibc_nocwd_openat_nomode(directory, path, (flags & ~O_CLOEXEC) | (flags & O_ACCMODE ? 0 : O_RDONLY));
  if (fd >= 0) __libc_descriptors.all[fd].closes_on_exec = !!(flags & O_CLOEXEC);
  return fd;
}

WRAP(__wasilibc_find_abspath, const char *path, const char **prefix, const char **relative) {
  int fd = __real___wasilibc_find_abspath(path, prefix, relative);
  if (fd < 0 || !__libc_is_script || **prefix) return fd < 0 ? fd : DESCRIPTORS + fd;
  // The preopened root would look for unknown names in the working directory.
  if (root < 0) {
    if (__real___wasi_path_open(fd, 0, "in/..", __WASI_OFLAGS_DIRECTORY, -1, -1, 0, &root)) {
      fputs("a step of the shell cannot have a `cwd`; use `cd`\n", stderr);
      _exit(2);
    }
    paths[root] = "";
  }
  return *relative = __assize_script_path(path), DESCRIPTORS + root;
}

int __assize_chdir(const char *);

// wasi-libc would keep `..` and symlinks in the result of `getcwd`.
WRAP(chdir, const char *path) {
  char real[PATH_MAX];
  return __assize_chdir(__libc_is_script && realpath(path, real) ? real : path);
}

WRAP(fchdir, int fd) {
  if (!path_of(fd)) return __assize_fchdir(fd);
  char path[strlen(path_of(fd)) + 2];
  return strcpy(stpcpy(path, "/"), path_of(fd)), __wrap_chdir(path);
}

// Any file may be a script, so all are executable.
void __assize_complete_mode(mode_t *mode) {
  if (__libc_is_script) *mode |= 0755 | (*mode & S_IFMT ? 0 : S_IFIFO);
}

WRAP(umask, mode_t mask) {
  static mode_t current = 022;
  mode_t old = current;
  current = mask & 0777;
  return __assize_has_system ? __real_umask(mask) : old;
}

// A child of `fork` must find the root open.
__attribute__((constructor(102))) static void open_root(void) {
  if (__libc_is_script) access("/", F_OK);
}
