// The library for FST files needs shared mappings and `dup`. These definitions make it fail when it opens a file.
#define _WASI_EMULATED_MMAN
#include <stdio.h>
#include <unistd.h>

#define dup(fd) (-1)
#define getpid() 1
#define tmpfile() NULL
#include "libs/fst/fstapi.cc"
