// <unistd.h> has an inline `pipe`. If `configure` found no symbol, a release would add a conflicting function.
#include <errno.h>

__attribute__((weak)) int pipe(int ends[2]) { return errno = ENOTSUP, -1; }
