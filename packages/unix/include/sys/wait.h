// Child processes, of which there are none.
#pragma once
#include <errno.h>

#define WNOHANG 1
#define WEXITSTATUS(status) (((status) >> 8) & 255)
#define WTERMSIG(status) ((status) & 127)
#define WIFEXITED(status) (!WTERMSIG(status))
#define WIFSIGNALED(status) WTERMSIG(status)
#define waitpid(process, status, options) (errno = ECHILD, -1)
