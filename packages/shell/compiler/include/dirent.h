#include_next <dirent.h>
#ifndef SHELL_DIRENT_H
#define SHELL_DIRENT_H
/* Gnulib and wasi-libc have different functions of this name. */
#define opendirat own_opendirat
#endif
