// Declarations of the Unix functions in unix.c that the standard headers of wasi-libc omit.
#pragma once
#include <stdio.h>
#include <sys/types.h>

int mkstemp(char *template_);
int mkostemp(char *template_, int flags);
int lchown(const char *path, uid_t user, gid_t group);
void tzset(void);
int dup(int directory);

// These functions fail with ENOSYS.
int fchdir(int fd);
int dup2(int from, int to);
pid_t fork(void);
int execl(const char *path, const char *argument, ...);
int execv(const char *path, char *const arguments[]);
int execvp(const char *file, char *const arguments[]);
int kill(pid_t process, int signal);
FILE *popen(const char *command, const char *mode);
int pclose(FILE *stream);
int mkfifo(const char *path, mode_t mode);
int mknod(const char *path, mode_t mode, dev_t device);
