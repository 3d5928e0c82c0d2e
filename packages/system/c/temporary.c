// Temporary files.
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "system.h"

static int create(char *template, int suffix, int flags) {
  int length = strlen(template) - suffix;
  if (suffix < 0 || length < 6 || memcmp(template + length - 6, "XXXXXX", 6) != 0) return errno = EINVAL, -1;
  for (int attempt = 0; attempt < 100; attempt++) {
    for (int i = length - 6; i < length; i++) template[i] = 'a' + arc4random_uniform(26);
    int result = flags == O_DIRECTORY ? mkdir(template, 0700) : open(template, flags | O_CREAT | O_EXCL, 0600);
    if (result >= 0 || errno != EEXIST) return result;
  }
  return -1;
}

WEAK int mkostemps(char *template, int suffix, int flags) { return create(template, suffix, (flags & ~O_ACCMODE) | O_RDWR); }
WEAK int mkostemp(char *template, int flags) { return create(template, 0, (flags & ~O_ACCMODE) | O_RDWR); }
WEAK int mkstemp(char *template) { return create(template, 0, O_RDWR); }
WEAK char *mkdtemp(char *template) { return create(template, 0, O_DIRECTORY) ? NULL : template; }

// A file in memory, for a program that has no directory for temporary files.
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
  char path[PATH_MAX];
  const char *directory = getenv("TMPDIR");
  int fd = directory && snprintf(path, sizeof path, "%s/XXXXXX", directory) < PATH_MAX ? create(path, 0, O_RDWR) : -1;
  if (fd >= 0) return unlink(path), fdopen(fd, "w+");
  struct memory *m = calloc(1, sizeof *m);
  return m ? fopencookie(m, "w+", (cookie_io_functions_t){memory_read, memory_write, memory_seek, memory_close}) : 0;
}
