// Gives the compiler's process the same random numbers in each run.
//
// Rust seeds its hash tables with this function, and some macros emit code in the order of such a
// table. One is jrsonnet's `Thunk!`. The executable does not contain this file.

#include <string.h>
#include <sys/random.h>

ssize_t getrandom(void *buffer, size_t length, unsigned int flags) {
    (void)flags;
    memset(buffer, 0, length);
    return (ssize_t)length;
}
