#include_next <stdio.h>
#ifndef SHELL_STDIO_H
#define SHELL_STDIO_H
#include <bits/extern.h>
#define L_tmpnam 20
#define P_tmpdir "/tmp"
__EXTERN FILE *popen(const char *, const char *);
__EXTERN int pclose(FILE *);
__EXTERN void flockfile(FILE *), funlockfile(FILE *);
#endif
