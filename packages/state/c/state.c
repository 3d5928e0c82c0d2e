// A state is a copy of the memory above the stack, without a header.
#include "state.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <wasi/libc-environ.h>

// The system layer must start again, but no other constructor may run twice.
#include "system.h"
#pragma weak __assize_ask
#pragma weak __assize_has_system
#define constructor(priority) unused
#include "start.c"

enum { PAGE = 1 << 16 };

extern char __global_base[], *__wasilibc_cwd;
int __main_void(void);
void __wasilibc_reset_preopens(void);

static size_t memory_size(void) { return __builtin_wasm_memory_size(0) * PAGE - (size_t)__global_base; }

// The memory may be half replaced, so this uses no variables.
static _Noreturn void fail(const char *message) {
  write(STDERR_FILENO, message, strlen(message));
  _Exit(1);
}

const char *state_output(void) { return getenv("ASSIZE_STATE_OUTPUT"); }

void state_save(void) {
  int fd = open(state_output(), O_WRONLY | O_CREAT | O_TRUNC, 0644);
  __wasilibc_reset_preopens();
  __wasilibc_deinitialize_environ();
  __wasilibc_cwd[1] = 0;
  for (ssize_t at = 0, count; at < memory_size(); at += count) {
    if ((count = write(fd, __global_base + at, memory_size() - at)) <= 0) fail("cannot save the state\n");
  }
  _Exit(0);
}

void state_load(const char *path) {
  struct stat file;
  int fd = open(path, O_RDONLY);
  if (fd < 0) return;
  if (fstat(fd, &file) || file.st_size <= 0 || file.st_size > SSIZE_MAX) fail("the saved state is damaged\n");
  size_t size = file.st_size;
  if (size > memory_size() && __builtin_wasm_memory_grow(0, (size - memory_size()) / PAGE) == SIZE_MAX) {
    fail("the saved state does not fit into the memory\n");
  }
  // A mapping costs only the pages that the run touches.
  if (__assize_ask(MAP, (words){fd, ADDRESS(__global_base), size})) {
    for (ssize_t at = 0, count; at < size; at += count) {
      if ((count = read(fd, __global_base + at, size - at)) <= 0) fail("cannot read the saved state\n");
    }
  }
  (void)__wasi_fd_close(fd);
  __wasilibc_initialize_environ();
  start();
  // The host has not heard of the saved handlers.
  for (int number = 1; number < 32; number++) {
    struct sigaction action;
    if (!sigaction(number, NULL, &action) && action.sa_handler != SIG_DFL) sigaction(number, &action, NULL);
  }
  exit(__main_void());
}
