#pragma once
#define __LIBC_ORIGINALS
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <wasi/api.h>

#include "children.h"

// The linker sends each call of NAME to __wrap_NAME. ../libc.libsonnet reads the names from such lines.
#define WRAP(name, ...) int __real_##name(__VA_ARGS__); int __wrap_##name(__VA_ARGS__)

// Returns the first variable argument.
#define AFTER(last, type) ({ va_list all; va_start(all, last); type it = va_arg(all, type); va_end(all); it; })

// Preopened directories have their numbers on the host plus this one, so that a program cannot close them.
enum { DESCRIPTORS = 4096 };

// Several numbers can stand for one descriptor of the host. Only the process that has opened that one closes it.
struct descriptor { unsigned host : 16, is_open : 1, is_own : 1, closes_on_exec : 1; };
struct descriptors { int used; struct descriptor all[DESCRIPTORS]; };
extern struct descriptors __libc_descriptors;

// Is 1 in the build of a script.
extern int __libc_is_script;

// A build has only /dev/null. Without the right to read, and with one of these flags, it stands for another device.
enum device { ZERO = O_DSYNC, RANDOM = O_RSYNC, FULL = O_SYNC };

enum moment { BEFORE, IN_PARENT, IN_CHILD };
extern struct fork_handlers { void (*at[3])(void); struct fork_handlers *older; } *__libc_fork_handlers;

// Ends the running process, with a status as from `waitpid`.
_Noreturn void __libc_end(int status);

// Returns a word of the request IDENTITY.
static inline int identity(int word, int otherwise) {
  words values = {0};
  return __assize_has_system && !__assize_ask(IDENTITY, values) ? values[word] : otherwise;
}
