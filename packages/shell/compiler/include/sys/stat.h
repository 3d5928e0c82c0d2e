#include_next <sys/stat.h>
#ifndef SHELL_SYS_STAT_H
#define SHELL_SYS_STAT_H
#include <bits/extern.h>
__EXTERN int mkfifo(const char *, unsigned), mknod(const char *, unsigned, unsigned long long);
#endif
