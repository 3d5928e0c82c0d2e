// Unix processes for the shell and for make. They run one after the other (SPEC §7.11).
#pragma once
#include <fcntl.h>
#include <setjmp.h>
#include <sys/wait.h>
#include <unistd.h>

// The child runs to its end before the parent continues. It must not return from the function that has forked.
jmp_buf *fork_begin(int copies_memory);
pid_t fork_child(void), fork_end(void);
#define fork() (setjmp(*fork_begin(1)) ? fork_end() : fork_child())
#define vfork() (setjmp(*fork_begin(0)) ? fork_end() : fork_child())

int open_pipe(int ends[2]);
#define pipe(ends) open_pipe(ends)

// wasi-libc defines the flag as 0.
#undef O_CLOEXEC
#define O_CLOEXEC (1 << 30)
