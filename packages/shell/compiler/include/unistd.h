#include_next <unistd.h>
#ifndef SHELL_UNISTD_H
#define SHELL_UNISTD_H
#include <bits/extern.h>
__EXTERN int fork(void), vfork(void), getppid(void), setsid(void), pause(void);
__EXTERN int execl(const char *, const char *, ...), execlp(const char *, const char *, ...);
__EXTERN int execv(const char *, char *const *), execvp(const char *, char *const *);
__EXTERN int execve(const char *, char *const *, char *const *);
__EXTERN int setuid(uid_t), seteuid(uid_t), setgid(gid_t), setegid(gid_t), getgroups(int, gid_t *);
__EXTERN char *getlogin(void), *ttyname(int);
__EXTERN int setreuid(uid_t, uid_t), setregid(gid_t, gid_t), getdtablesize(void);
#endif
