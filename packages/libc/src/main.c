// Unlike that of wasi-libc, this entry also finds a `main` with a third parameter.
#ifdef __wasip1__
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <wasi/api.h>
#include <wasi/libc-environ.h>

__attribute__((weak)) int __main_argc_argv(int, char **);
__attribute__((weak)) int main(int, char **, char **);

int __main_void(void) {
  size_t count, size;
  if (__wasi_args_sizes_get(&count, &size)) abort();
  char **argv = calloc(count + 1, sizeof *argv), *text = malloc(size);
  if (!argv || !text || __wasi_args_get((uint8_t **)argv, (uint8_t *)text)) abort();
  char *name = program_invocation_name = *argv ?: "", *slash = strrchr(name, '/');
  program_invocation_short_name = slash ? slash + 1 : name;
  return __main_argc_argv ? __main_argc_argv(count, argv) : main(count, argv, __wasilibc_get_environ());
}
#endif
