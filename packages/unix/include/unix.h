// Declarations of the Unix functions in unix.c that the standard headers of wasi-libc omit.
#pragma once
#include <stdio.h>
#include <sys/types.h>

// Reaches only the program itself.
int kill(pid_t process, int signal);

// These functions fail with ENOSYS.
pid_t fork(void);
int execl(const char *path, const char *argument, ...);
int execv(const char *path, char *const arguments[]);
int execvp(const char *file, char *const arguments[]);
FILE *popen(const char *command, const char *mode);
int pclose(FILE *stream);
int mkfifo(const char *path, mode_t mode);
int mknod(const char *path, mode_t mode, dev_t device);
