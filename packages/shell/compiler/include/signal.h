#include_next <signal.h>
#ifndef SHELL_SIGNAL_H
#define SHELL_SIGNAL_H
#include <bits/extern.h>
__EXTERN int kill(int, int), sigsuspend(const void *);
#endif
