#include_next <termios.h>
#ifndef SHELL_TERMIOS_H
#define SHELL_TERMIOS_H
typedef unsigned speed_t, tcflag_t;
enum { ISIG = 1, ECHOE = 16, ECHOK = 32, ONLCR = 4, TCSADRAIN = 1 };
enum { BRKINT = 2, INLCR = 64, ICRNL = 256, IXON = 1024, IXANY = 2048, IXOFF = 4096 };
#endif
