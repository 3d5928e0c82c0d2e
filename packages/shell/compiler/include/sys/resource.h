#include_next <sys/resource.h>
#ifndef SHELL_SYS_RESOURCE_H
#define SHELL_SYS_RESOURCE_H
#include <bits/extern.h>
typedef unsigned long long rlim_t;
struct rlimit { rlim_t rlim_cur, rlim_max; };
enum { RLIMIT_CPU, RLIMIT_FSIZE, RLIMIT_DATA, RLIMIT_STACK, RLIMIT_CORE, RLIMIT_NOFILE = 7, RLIMIT_AS = 9 };
#define RLIM_INFINITY (~0ull)
__EXTERN int getrlimit(int, struct rlimit *), setrlimit(int, const struct rlimit *);
#define PRIO_PROCESS 0
__EXTERN int getpriority(int, unsigned), setpriority(int, unsigned, int);
#endif
