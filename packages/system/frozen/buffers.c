// Gives the first few streams larger buffers. wasi-libc calls the host for each kilobyte.
#include <stdio.h>
#include <sys/stat.h>

// The reader of a pipe should not wait longer than with glibc. `setvbuf` reserves 8 bytes for `ungetc`.
enum { STREAMS = 8, PIPE_BYTES = 4096 + 8, FILE_BYTES = 32768 + 8 };

static FILE *owners[STREAMS];
static char buffers[STREAMS][FILE_BYTES];

static FILE *enlarge(FILE *stream) {
  int n = 0;
  while (n < STREAMS && owners[n]) n++;
  struct stat file;
  if (stream && n < STREAMS && !fstat(fileno(stream), &file) && !S_ISCHR(file.st_mode)) {
    setvbuf(owners[n] = stream, buffers[n], _IOFBF, S_ISREG(file.st_mode) ? FILE_BYTES : PIPE_BYTES);
  }
  return stream;
}

__attribute__((constructor(102))) static void start(void) { enlarge(stdin), enlarge(stdout); }

FILE *__real___fdopen(int, const char *), *__real_fdopen(int, const char *);
FILE *__wrap___fdopen(int fd, const char *mode) { return enlarge(__real___fdopen(fd, mode)); }
FILE *__wrap_fdopen(int fd, const char *mode) { return enlarge(__real_fdopen(fd, mode)); }

int __real_fclose(FILE *);

int __wrap_fclose(FILE *stream) {
  // The standard streams outlive `fclose`, so they keep their buffers.
  for (int n = 0; n < STREAMS; n++) {
    if (owners[n] == stream && stream != stdin && stream != stdout) owners[n] = NULL;
  }
  return __real_fclose(stream);
}
