// Finds the system layer, and enters the current directory before `main` runs.
#include <limits.h>
#include <stdlib.h>
#include <wasi/api.h>

#include "system.h"

int __real_chdir(const char *);

int __assize_has_system;

static int send(enum request request, words values) { return __wasi_fd_advise(INT_MAX, request, ADDRESS(values), 0); }

int __assize_ask(enum request request, words values) {
  int error = __assize_has_system ? send(request, values) : ENOTSUP;
  return error ? (errno = error, -1) : 0;
}

// Priorities up to 100 belong to the C library. The constructors of the program come later.
__attribute__((constructor(101))) static void start(void) {
  char path[PATH_MAX] = "";
  words values = {ADDRESS(path), sizeof path};
  // Some engines accept advice for any descriptor, so success proves nothing.
  __assize_has_system = send(HELLO, values) == 0 && values[2];
  // wasi-libc starts in `/`, and would take the relative path `out/x` for `/out/x`.
  const char *directory = *path ? path : getenv("PWD");
  if (directory) __real_chdir(directory);
  errno = 0;
}
