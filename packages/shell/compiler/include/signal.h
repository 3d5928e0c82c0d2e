#include_next <signal.h>
#ifndef SHELL_SIGNAL_H
#define SHELL_SIGNAL_H
#include <bits/extern.h>
__EXTERN int kill(int, int), sigsuspend(const void *);
/* GNU programs take this macro as the sign of `sigaction`. */
#define SA_NOCLDSTOP 0
#endif
