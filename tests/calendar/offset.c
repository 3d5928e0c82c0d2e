// Adds CALENDAR_OFFSET to the date that a process sees. The value is a number of seconds, hours or days,
// such as `-5`, `+2h` or `+4d`. Timers and the dates of files stay as they are.
//
// libfaketime leaves files in /dev/shm, which make it fail when a later process gets the same id.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

static long offset;
static int (*real_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void start(void) {
  real_clock = dlsym(RTLD_NEXT, "clock_gettime");

  const char *text = getenv("CALENDAR_OFFSET");
  if (!text) abort();

  char *unit;
  offset = strtol(text, &unit, 10);
  if (*unit == 'd') offset *= 24 * 3600;
  else if (*unit == 'h') offset *= 3600;
  else if (*unit) abort();
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  if (!real_clock) start();
  int result = real_clock(clock, time);
  if (clock == CLOCK_REALTIME) time->tv_sec += offset;
  return result;
}
