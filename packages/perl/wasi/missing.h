// The functions that Perl's modules expect, and that WASI lacks or declares differently.
#include <arpa/inet.h>
#include <time.h>
#include <unistd.h>

#define pause() posix_no()
#define sigpending(set) posix_no()
#define sigsuspend(set) posix_no()
#define ttyname(fd) (posix_no(), (char *)0)

// Time::HiRes needs numbers for clocks. WASI has pointers.
#undef CLOCK_REALTIME
#undef CLOCK_MONOTONIC
#define CLOCK_REALTIME 0
#define CLOCK_MONOTONIC 1
#define clockid_t clock_number
#define clock_gettime(id, time) \
  ((unsigned)(id) > 1 ? (errno = EINVAL, -1) : clock_gettime((id) ? &_CLOCK_MONOTONIC : &_CLOCK_REALTIME, time))
