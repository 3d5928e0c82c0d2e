// The requests of the system layer. ../README.md describes them.
#pragma once
#include <errno.h>
#include <stdint.h>

enum request {
  HELLO, DETAILS, CREATION_MODE, UMASK, CHMOD, CHOWN, ACCESS, IDENTITY, DUPLICATE, LOCK_FILE, LOCK_RECORD, MAP, ZONE,
  DISPOSITION, KILL, ALARM, DIRECTORY_PATH, NEXT_SIGNAL, MISS_VARIABLE, MISS_COMMAND, PIPE, FORK, LOAD, EXEC, WAIT,
  SEND_SIGNAL, START_GROUP, GET_TERMINAL, SET_TERMINAL, WINDOW, LOOK_UP, SIGNAL_MASK, DESCRIBE,
};

// The arguments of a request, and afterwards its results.
typedef int64_t words[8];
#define ADDRESS(pointer) ((int64_t)(uintptr_t)(pointer))

// A program can bring its own version of each POSIX function.
#define WEAK __attribute__((weak))

// Is 0 in a build, and on a plain WASI engine.
extern int __assize_has_system;

// Returns 0, or sets `errno` and returns -1. Without the system layer, the error is ENOTSUP.
int __assize_ask(enum request request, words values);

// Sends CHMOD or CHOWN for `path`, or for `fd` itself if `path` is null.
int __assize_change(enum request request, int fd, const char *path, int flags, int64_t a, int64_t b);

int __assize_fchdir(int fd);

// Tells the user that a command could not start.
void __assize_miss_command(void);

// Lets the next program of this process begin with the present signal mask.
void __assize_pass_mask(void);

// The blocked signals that have arrived, and the number of handlers that have run.
extern unsigned long __assize_pending, __assize_handled;
