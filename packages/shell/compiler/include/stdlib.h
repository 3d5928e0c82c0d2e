#include_next <stdlib.h>
#ifndef SHELL_STDLIB_H
#define SHELL_STDLIB_H
#include <bits/extern.h>
__EXTERN char *mktemp(char *);
#endif
