#pragma once
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <wasi/api.h>

#include "process.h"

#define IMPORT(name) __attribute__((import_module("assize"), import_name(#name))) name
// The linker sends each call of NAME to __wrap_NAME.
#define WRAP(name, ...) int __real_##name(__VA_ARGS__); int __wrap_##name(__VA_ARGS__)

// A child finds descriptor n from 3 on at INHERITED + n, because WASI reserves the low numbers for directories.
enum { DESCRIPTORS = 512, ROOT = DESCRIPTORS, INHERITED = 128 };

// Several numbers can stand for one descriptor of the host. Only the process that has opened that one closes it.
struct descriptor { int host; char is_open, is_own, closes_on_exec; };
extern struct descriptor descriptor_table[DESCRIPTORS];

// Ends the running process, with a status as from `waitpid`.
_Noreturn void end_process(int status);

// Returns the path in the sandbox for an absolute path, without its first slash.
const char *sandbox_path(const char *path);
