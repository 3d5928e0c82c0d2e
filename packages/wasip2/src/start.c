// The entry and the exit of a component. Those of wasi-libc turn every code except 0 into 1.
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <wasi/api.h>
#include <wasi/libc-environ.h>

#define WEAK __attribute__((weak))

void __wasi_init_tp(void), __wasm_call_ctors(void), __wasm_call_dtors(void);

__attribute__((import_module("wasi:cli/exit@0.2.12"), import_name("exit-with-code")))
_Noreturn void __exit_with_code(int);

void _Exit(int code) { __exit_with_code(code & 255); }
_Noreturn void _exit(int code) { _Exit(code); }

// clang names `main` after the number of its parameters.
WEAK int __main_argc_argv(int, char **);
WEAK int main(int, char **, char **);

WEAK int __main_void(void) {
  wasip2_list_string_t list;
  environment_get_arguments(&list);
  int count = list.len;
  char **arguments = calloc(count + 1, sizeof *arguments);
  if (!arguments) abort();
  for (int i = 0; i < count; i++) {
    if (!(arguments[i] = strndup((char *)list.ptr[i].ptr, list.ptr[i].len))) abort();
  }
  wasip2_list_string_free(&list);
  char *name = program_invocation_name = *arguments ?: "", *slash = strrchr(name, '/');
  program_invocation_short_name = slash ? slash + 1 : name;
  return __main_argc_argv ? __main_argc_argv(count, arguments) : main(count, arguments, __wasilibc_get_environ());
}

__attribute__((export_name("wasi:cli/run@0.2.12#run"))) int _start(void) {
  __wasi_init_tp();
  __wasm_call_ctors();
  int code = __main_void();
  __wasm_call_dtors();
  _Exit(code);
}
