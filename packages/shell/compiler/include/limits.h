#include_next <limits.h>
#ifndef SHELL_LIMITS_H
#define SHELL_LIMITS_H
#define PIPE_BUF 4096
#endif
