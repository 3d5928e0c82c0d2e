// The time zone and CPU time.
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/times.h>
#include <time.h>
#include <wasi/api.h>

#include "system.h"

enum { DAY = 86400, HALF_YEAR = 183 * DAY, NAMES = 64 };

struct zone { int offset, is_summer; const char *name; };

const char __utc[] = "UTC";

// A `struct tm` points to the name of its zone, which must therefore last.
static char names[NAMES][16];

static struct zone zone_at(long long time) {
  const char *setting = getenv("TZ");
  words values = {time, ADDRESS(setting), setting ? strlen(setting) : 0};
  // A build asks too, so that it saves no state that depends on the zone.
  int error = errno;
  if (__assize_ask(ZONE, values)) return errno = error, (struct zone){0, 0, __utc};
  int n = 0;
  while (n < NAMES - 1 && *names[n] && strcmp(names[n], (char *)&values[2])) n++;
  return (struct zone){values[0], values[1], memcpy(names[n], &values[2], sizeof *names)};
}

// The C library converts all times with this function. `other` receives the offset of the opposite season.
void __secs_to_zone(long long time, int is_local, int *is_summer, int *offset, long *other, const char **name) {
  struct zone zone = zone_at(is_local ? time - DAY : time);
  if (is_local) {
    // A time that a change skips or repeats gets the earlier offset.
    struct zone later = zone_at(time - zone.offset);
    if (zone_at(time - later.offset).offset == later.offset) zone = later;
  }
  *is_summer = zone.is_summer, *offset = zone.offset, *name = zone.name;
  if (!other) return;
  *other = zone.offset;
  for (int step = -2; step <= 2; step++) {
    struct zone near = zone_at(time + step * (HALF_YEAR / 2));
    if (near.is_summer != zone.is_summer) *other = near.offset;
  }
}

// Programs that fill in a `struct tm` themselves may leave the pointer undefined.
const char *__tm_to_tzname(const struct tm *time) {
  int is_known = time->tm_zone == __utc || (uintptr_t)time->tm_zone - (uintptr_t)names < sizeof names;
  return is_known ? time->tm_zone : zone_at(mktime((struct tm[]){*time})).name;
}

// Each conversion reads `TZ` again.
WEAK void tzset(void) {}

// Without the system layer, the time since the first call is the best estimate.
static clock_t used(void) {
  static __wasi_timestamp_t first;
  __wasi_timestamp_t now = 0;
  (void)__wasi_clock_time_get(__assize_has_system ? 2 : __WASI_CLOCKID_MONOTONIC, 0, &now);
  if (!__assize_has_system && !first) first = now;
  return now - first;
}

WEAK clock_t clock(void) { return used(); }

WEAK clock_t times(struct tms *result) {
  clock_t tick = CLOCKS_PER_SEC / 100;
  __wasi_timestamp_t now = 0;
  (void)__wasi_clock_time_get(__WASI_CLOCKID_MONOTONIC, 0, &now);
  *result = (struct tms){.tms_utime = used() / tick};
  return now / tick;
}

WEAK int getrusage(int who, struct rusage *result) {
  clock_t time = who == RUSAGE_SELF ? used() : 0;
  *result = (struct rusage){.ru_utime = {time / CLOCKS_PER_SEC, time % CLOCKS_PER_SEC / 1000}};
  return 0;
}
