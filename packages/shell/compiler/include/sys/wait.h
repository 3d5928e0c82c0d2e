#include_next <sys/wait.h>
#ifndef SHELL_SYS_WAIT_H
#define SHELL_SYS_WAIT_H
#include <bits/extern.h>
#include <signal.h>
#undef waitpid
#define WUNTRACED 2
#define WCOREDUMP(status) 0
#define WIFSTOPPED(status) 0
#define WSTOPSIG WEXITSTATUS
__EXTERN int wait(int *), waitpid(int, int *, int);
#endif
