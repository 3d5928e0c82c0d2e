// Unix functions that wasi-libc lacks. Each is weak, so that a program can bring its own.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define WEAK __attribute__((weak))

// WASI reports no permissions. Archivers would record mode 0, and their files would be unreadable.
static int with_mode(int result, struct stat *status) {
  if (result == 0) status->st_mode |= S_ISLNK(status->st_mode) ? 0777 : S_ISDIR(status->st_mode) ? 0755 : 0644;
  if (result == 0 && status->st_blksize == 0) status->st_blksize = 4096;
  return result;
}
int __real_stat(const char *, struct stat *), __real_lstat(const char *, struct stat *);
int __real_fstat(int, struct stat *), __real_fstatat(int, const char *, struct stat *, int);
int __wrap_stat(const char *path, struct stat *s) { return with_mode(__real_stat(path, s), s); }
int __wrap_lstat(const char *path, struct stat *s) { return with_mode(__real_lstat(path, s), s); }
int __wrap_fstat(int fd, struct stat *s) { return with_mode(__real_fstat(fd, s), s); }
int __wrap_fstatat(int fd, const char *path, struct stat *s, int flags) {
  return with_mode(__real_fstatat(fd, path, s, flags), s);
}

WEAK int mkostemp(char *template, int flags) {
  size_t length = strlen(template);
  if (length < 6 || strcmp(template + length - 6, "XXXXXX") != 0) return errno = EINVAL, -1;
  for (int attempt = 0; attempt < 100; attempt++) {
    for (size_t i = length - 6; i < length; i++) template[i] = 'a' + arc4random_uniform(26);
    int fd = open(template, (flags & ~O_ACCMODE) | O_RDWR | O_CREAT | O_EXCL, 0600);
    if (fd >= 0 || errno != EEXIST) return fd;
  }
  return -1;
}
WEAK int mkstemp(char *template) { return mkostemp(template, 0); }

// `tmpfile` keeps its data in memory, because a program may have no access to /tmp.
struct memory { char *data; size_t size, capacity, position; };

static ssize_t memory_read(void *cookie, char *buffer, size_t size) {
  struct memory *m = cookie;
  if (m->position >= m->size) return 0;
  if (size > m->size - m->position) size = m->size - m->position;
  memcpy(buffer, m->data + m->position, size);
  m->position += size;
  return size;
}

static ssize_t memory_write(void *cookie, const char *buffer, size_t size) {
  struct memory *m = cookie;
  if (size == 0) return 0;
  size_t end = m->position + size;
  if (end < size || end > __INT_MAX__) return errno = EFBIG, -1;
  if (end > m->capacity) {
    char *data = realloc(m->data, end + end / 2);
    if (!data) return -1;
    m->data = data;
    m->capacity = end + end / 2;
  }
  if (m->position > m->size) memset(m->data + m->size, 0, m->position - m->size);
  memcpy(m->data + m->position, buffer, size);
  m->position = end;
  if (end > m->size) m->size = end;
  return size;
}

static int memory_seek(void *cookie, off_t *offset, int origin) {
  struct memory *m = cookie;
  *offset += origin == SEEK_END ? m->size : origin == SEEK_CUR ? m->position : 0;
  if (*offset < 0 || *offset > __INT_MAX__) return errno = EINVAL, -1;
  m->position = *offset;
  return 0;
}

static int memory_close(void *cookie) {
  free(((struct memory *)cookie)->data);
  free(cookie);
  return 0;
}

WEAK FILE *tmpfile(void) {
  struct memory *m = calloc(1, sizeof *m);
  return m ? fopencookie(m, "w+", (cookie_io_functions_t){memory_read, memory_write, memory_seek, memory_close}) : 0;
}

// WASI cannot duplicate a descriptor, but it can open a directory again.
WEAK int dup(int fd) { return openat(fd, ".", O_RDONLY | O_DIRECTORY); }

WEAK int lchown(const char *path, uid_t user, gid_t group) { return 0; }
WEAK void tzset(void) {}

#define MISSING { return errno = ENOSYS, -1; }
WEAK int fchdir(int fd) MISSING
WEAK int dup2(int from, int to) MISSING
WEAK pid_t fork(void) MISSING
WEAK int execl(const char *path, const char *argument, ...) MISSING
WEAK int execv(const char *path, char *const arguments[]) MISSING
WEAK int execvp(const char *file, char *const arguments[]) MISSING
WEAK int kill(pid_t process, int signal) MISSING
WEAK int system(const char *command) { return errno = ENOSYS, command ? -1 : 0; }
WEAK FILE *popen(const char *command, const char *mode) { return errno = ENOSYS, NULL; }
WEAK int pclose(FILE *stream) MISSING
WEAK int mkfifo(const char *path, mode_t mode) MISSING
WEAK int mknod(const char *path, mode_t mode, dev_t device) MISSING
