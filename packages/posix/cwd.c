// Changes to the `cwd` of a step before `main` runs. wasi-libc does not read `PWD` itself, and
// would take the relative path `out/x` for `/out/x`.
#include <stdlib.h>
#include <unistd.h>

// Priorities up to 100 belong to the C library. The constructors of the program come later.
__attribute__((constructor(101))) static void enter_working_directory(void) {
  const char *directory = getenv("PWD");
  if (directory) chdir(directory);
}
