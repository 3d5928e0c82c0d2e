// The functions that wasi-libc has with other types, or only in part. ../additions.h renames them.
#include "internal.h"

#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/select.h>
#include <termios.h>

// wasi-libc takes the address of a clock's number. For WASI 0.2, it compares that address.
static clockid_t original(clockid_t clock) {
  static int number;
  number = clock;
  return (intptr_t)(clock == CLOCK_REALTIME ? &_CLOCK_REALTIME : clock == CLOCK_MONOTONIC ? &_CLOCK_MONOTONIC : (void *)&number);
}

WEAK int __full_clock_gettime(clockid_t clock, struct timespec *to) { return clock_gettime(original(clock), to); }
WEAK int __full_clock_getres(clockid_t clock, struct timespec *to) { return clock_getres(original(clock), to); }
WEAK int __full_clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *rest) {
  return clock_nanosleep(original(clock), flags, time, rest);
}

WEAK int __full_getrusage(int who, struct rusage *to) { return *to = (struct rusage){0}, getrusage(who == RUSAGE_CHILDREN ? 2 : 1, to); }

WEAK int __full_ioctl(int fd, int request, ...) {
  if (request == TIOCGWINSZ) return tcgetwinsize(fd, AFTER(request, void *));
  return request == FIONREAD || request == FIONBIO ? ioctl(fd, request, AFTER(request, void *)) : (errno = ENOTTY, -1);
}

WEAK int __full_pselect(int count, fd_set *reads, fd_set *writes, fd_set *errors, const struct timespec *time, const sigset_t *mask) {
  sigset_t before;
  unsigned long handled = __assize_handled;
  // wasi-libc refuses to wait for urgent data, of which there is none.
  if (errors) FD_ZERO(errors);
  sigprocmask(SIG_SETMASK, mask, &before);
  int result = handled == __assize_handled ? pselect(count, reads, writes, NULL, time, NULL) : (errno = EINTR, -1);
  return sigprocmask(SIG_SETMASK, &before, NULL), result;
}

WEAK int __full_select(int count, fd_set *reads, fd_set *writes, fd_set *errors, struct timeval *time) {
  if (errors) FD_ZERO(errors);
  return select(count, reads, writes, NULL, time);
}

WEAK long __full_sysconf(int name) { return name == _SC_OPEN_MAX ? DESCRIPTORS : sysconf(name); }

WEAK char *tzname[2] = {"UTC", "UTC"};
WEAK long timezone;
WEAK int daylight;

WEAK void __full_tzset(void) {
  daylight = 0;
  for (time_t now = time(NULL), season = 0; season < 4; season++) {
    struct tm local;
    localtime_r(&(time_t){now + season * 91 * 86400}, &local);
    tzname[local.tm_isdst > 0] = (char *)local.tm_zone;
    if (local.tm_isdst > 0) daylight = 1;
    else timezone = -local.tm_gmtoff;
  }
  if (!daylight) tzname[1] = tzname[0];
}
