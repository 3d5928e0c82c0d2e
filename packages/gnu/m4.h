// Gnulib's functions for children, as far as m4 uses them. The third argument is a command line.
#pragma once
#include <stdlib.h>

static inline int exit_code(int status, int *signal) {
  *signal = status < 0 ? 0 : status & 127;
  return status < 0 || *signal ? 127 : (errno = 0, status >> 8);
}

#define execute(name, shell, arguments, ...) exit_code(system(arguments[2]), &sig_status)
#define create_pipe_in(name, shell, arguments, ...) ((pin = popen(arguments[2], "r")) ? 0 : -1)
#define wait_subprocess(...) exit_code(pclose(pin), &sig_status)
