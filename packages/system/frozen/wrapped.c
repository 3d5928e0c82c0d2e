// Completes functions of wasi-libc. The linker sends each call of NAME to __wrap_NAME.
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <wasi/libc-find-relpath.h>
#include <wctype.h>

#include "system.h"

#define WRAP(type, name, ...) type __real_##name(__VA_ARGS__); type __wrap_##name(__VA_ARGS__)

// The full C library replaces such a function, and calls this one as __assize_NAME.
#define REPLACEABLE(name, ...) \
  int __real_##name(__VA_ARGS__), __wrap_##name(__VA_ARGS__) __attribute__((weak, alias("__assize_" #name))); \
  int __assize_##name(__VA_ARGS__)

// Returns the first variable argument.
#define AFTER(last, type) ({ va_list all; va_start(all, last); type it = va_arg(all, type); va_end(all); it; })

WEAK void __assize_complete_mode(mode_t *mode);

static int with_details(int result, struct stat *s) {
  words values = {0};
  if (result != 0) return result;
  if (__assize_has_system && __assize_ask(DETAILS, values) == 0) {
    s->st_mode = values[0], s->st_uid = values[1], s->st_gid = values[2];
    s->st_rdev = values[3], s->st_blksize = values[4], s->st_blocks = values[5];
    // WASI has no times before 1970.
    s->st_atim.tv_sec = values[6], s->st_mtim.tv_sec = values[7];
  } else {
    // Archivers would record mode 0, and their files would be unreadable.
    s->st_mode |= S_ISLNK(s->st_mode) ? 0777 : S_ISDIR(s->st_mode) ? 0755 : 0644;
    s->st_blksize = 4096;
    if (__assize_complete_mode) __assize_complete_mode(&s->st_mode);
  }
  return 0;
}

WRAP(int, fstat, int fd, struct stat *s) { return with_details(__real_fstat(fd, s), s); }

WRAP(int, __wasilibc_nocwd_fstatat, int fd, const char *path, struct stat *s, int flags) {
  return with_details(__real___wasilibc_nocwd_fstatat(fd, path, s, flags), s);
}

WRAP(int, __wasilibc_nocwd_faccessat, int fd, const char *path, int wanted, int flags) {
  if (!__assize_has_system) return __real___wasilibc_nocwd_faccessat(fd, path, wanted, flags);
  return __assize_ask(ACCESS, (words){fd, ADDRESS(path), strlen(path), !(flags & AT_SYMLINK_NOFOLLOW), wanted});
}

// wasi-libc takes an empty path for the current directory.
WRAP(int, __wasilibc_find_relpath_alloc, const char *path, const char **base, char **rest, size_t *size, int grows) {
  return *path ? __real___wasilibc_find_relpath_alloc(path, base, rest, size, grows) : (errno = ENOENT, -1);
}

static void set_creation_mode(int64_t mode) {
  if (__assize_has_system) __assize_ask(CREATION_MODE, (words){mode});
}

// A later `chmod` would leave a private file readable for a moment.
#define CREATING(mode, call) ({ set_creation_mode(mode); int result = (call); set_creation_mode(-1); result; })

int __wasilibc_open_nomode(const char *, int), __wasilibc_nocwd_openat_nomode(int, const char *, int);

static int open_at(int fd, const char *path, int flags) {
  if (fd != AT_FDCWD && *path != '/') return __wasilibc_nocwd_openat_nomode(fd, path, flags);
  return __wasilibc_open_nomode(path, flags);
}

int __wrap_openat(int fd, const char *path, int flags, ...) {
  return flags & O_CREAT ? CREATING(AFTER(flags, mode_t), open_at(fd, path, flags)) : open_at(fd, path, flags);
}

int __wrap_open(const char *path, int flags, ...) {
  return __wrap_openat(AT_FDCWD, path, flags, flags & O_CREAT ? AFTER(flags, mode_t) : 0);
}

WRAP(int, mkdir, const char *path, mode_t mode) { return CREATING(mode, __real_mkdir(path, mode)); }
WRAP(int, mkdirat, int fd, const char *path, mode_t mode) { return CREATING(mode, __real_mkdirat(fd, path, mode)); }

int __assize_change(enum request request, int fd, const char *path, int flags, int64_t a, int64_t b) {
  // There are no modes or owners to change, so only a missing file is an error.
  if (!__assize_has_system) return path ? fstatat(fd, path, &(struct stat){0}, flags) : fstat(fd, &(struct stat){0});
  char buffer[PATH_MAX], *relative = buffer;
  if (path && (fd == AT_FDCWD || *path == '/')) {
    fd = __wasilibc_find_relpath(path, &(const char *){0}, &relative, sizeof buffer);
    if (fd < 0) return -1;
    path = relative;
  }
  int follows = !(flags & AT_SYMLINK_NOFOLLOW);
  return __assize_ask(request, (words){fd, ADDRESS(path), path ? strlen(path) : 0, follows, a, b});
}

int __wrap_fchmodat(int fd, const char *path, mode_t mode, int flags) {
  return __assize_change(CHMOD, fd, path, flags, mode, 0);
}
int __wrap_chmod(const char *path, mode_t mode) { return __wrap_fchmodat(AT_FDCWD, path, mode, 0); }
int __wrap_fchmod(int fd, mode_t mode) { return __wrap_fchmodat(fd, NULL, mode, 0); }

// wasi-libc would keep `..` and symlinks in the result of `getcwd`.
REPLACEABLE(chdir, const char *path) {
  if (!*path) return errno = ENOENT, -1;
  int fd = __assize_has_system ? open(path, O_RDONLY | O_DIRECTORY) : -1;
  int result = fd < 0 ? -1 : __assize_fchdir(fd);
  if (fd >= 0) close(fd);
  return result == 0 ? 0 : __real_chdir(path);
}

int __assize_fchdir(int fd) {
  char path[PATH_MAX] = "";
  return __assize_ask(DIRECTORY_PATH, (words){fd, ADDRESS(path), sizeof path}) ? -1 : __real_chdir(path);
}

static int lock_record(int fd, int command, struct flock *lock) {
  words values = {fd, command - F_GETLK, lock->l_type, lock->l_whence, lock->l_start, lock->l_len};
  if (__assize_ask(LOCK_RECORD, values)) return -1;
  if (command == F_GETLK) *lock = (struct flock){values[2], values[3], values[4], values[5], values[6]};
  return 0;
}

REPLACEABLE(fcntl, int fd, int command, ...) {
  if (command >= F_GETLK && command <= F_SETLKW) return lock_record(fd, command, AFTER(command, struct flock *));
  if (command != F_DUPFD) return __real_fcntl(fd, command, command == F_SETFL ? AFTER(command, int) : 0);
  words values = {fd, AFTER(command, int), 0};
  return __assize_ask(DUPLICATE, values) ? -1 : values[0];
}

static struct mapping { void *address; size_t size; struct mapping *next; } *shared;

// The emulation in wasi-libc copies the file, so other processes would see no changes.
WRAP(void *, mmap, void *hint, size_t size, int protection, int flags, int fd, off_t offset) {
  int is_shared = (flags & (MAP_SHARED | MAP_FIXED | MAP_ANONYMOUS)) == MAP_SHARED;
  if (!__assize_has_system || !is_shared) return __real_mmap(hint, size, protection, flags, fd, offset);
  size = (size + PAGESIZE - 1) & -PAGESIZE;
  struct mapping *entry = malloc(sizeof *entry);
  void *address = aligned_alloc(PAGESIZE, size);
  if (!entry || !address || __assize_ask(MAP, (words){fd, ADDRESS(address), size, offset, protection & PROT_WRITE})) {
    return free(entry), free(address), MAP_FAILED;
  }
  *entry = (struct mapping){address, size, shared};
  shared = entry;
  return address;
}

WRAP(int, munmap, void *address, size_t size) {
  for (struct mapping **link = &shared, *it; (it = *link); link = &it->next) {
    if ((uintptr_t)address - (uintptr_t)it->address >= it->size) continue;
    if (address != it->address || size <= it->size - PAGESIZE) return errno = EINVAL, -1;
    if (__assize_ask(MAP, (words){-1, ADDRESS(address), it->size})) return -1;
    *link = it->next;
    return free(address), free(it), 0;
  }
  return __real_munmap(address, size);
}

static int64_t nanoseconds(struct timespec time) { return time.tv_sec * 1000000000ull + time.tv_nsec; }

// wasi-libc reports an interrupted sleep as ENOTSUP.
WRAP(int, clock_nanosleep, clockid_t clock, int flags, const struct timespec *time, struct timespec *rest) {
  struct timespec start, end;
  clock_gettime(CLOCK_MONOTONIC, &start);
  int error = __real_clock_nanosleep(clock, flags, time, rest);
  if (error != ENOTSUP) return error;
  clock_gettime(CLOCK_MONOTONIC, &end);
  int64_t left = nanoseconds(*time) - (nanoseconds(end) - nanoseconds(start));
  if (rest && !flags) *rest = left < 0 ? (struct timespec){0} : (struct timespec){left / 1000000000, left % 1000000000};
  return EINTR;
}

// wasi-libc accepts every name, but has only bytes and UTF-8. A name with `;` is an earlier result.
WRAP(char *, setlocale, int category, const char *name) {
  int exists = !name || !*name || !strcmp(name, "C") || !strcmp(name, "POSIX") || strcasestr(name, "utf") ||
               strchr(name, ';') || !strcmp(name, getenv("LC_ALL") ?: "") || !strcmp(name, getenv("LANG") ?: "");
  return exists ? __real_setlocale(category, name) : NULL;
}

// Unicode gives ß no capital of one letter, but wasi-libc does.
WRAP(wint_t, towupper, wint_t letter) { return letter == 0xdf ? letter : __real_towupper(letter); }
WRAP(int, iswlower, wint_t letter) { return letter == 0xdf || __real_iswlower(letter); }
