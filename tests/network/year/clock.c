// Adds the seconds in the file LAB_CLOCK to the calendar and to the timers of a process.
//
// Rust passes absolute deadlines to futex(2), so those must move too. Otherwise, the kernel would wait
// for the whole offset.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *offset;
static int (*real_clock)(clockid_t, struct timespec *);
static long (*real_syscall)(long, ...);

__attribute__((constructor)) static void start(void) {
  real_clock = dlsym(RTLD_NEXT, "clock_gettime");
  real_syscall = dlsym(RTLD_NEXT, "syscall");

  int file = open(getenv("LAB_CLOCK"), O_RDONLY);
  offset = mmap(NULL, sizeof *offset, PROT_READ, MAP_SHARED, file, 0);
  if (offset == MAP_FAILED) abort();
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  if (!offset) start();
  int result = real_clock(clock, time);
  if (clock == CLOCK_REALTIME || clock == CLOCK_MONOTONIC) time->tv_sec += *offset;
  return result;
}

long syscall(long number, ...) {
  if (!offset) start();
  long args[6];
  va_list list;
  va_start(list, number);
  for (int i = 0; i < 6; i++) args[i] = va_arg(list, long);
  va_end(list);

  if (number != SYS_futex || (args[1] & FUTEX_CMD_MASK) != FUTEX_WAIT_BITSET || !args[3])
    return real_syscall(number, args[0], args[1], args[2], args[3], args[4], args[5]);

  // The wait is cut into pieces, because the offset can grow in the meantime.
  for (;;) {
    struct timespec deadline = *(struct timespec *)args[3], soon;
    deadline.tv_sec -= *offset;
    if (deadline.tv_sec < 0) deadline.tv_sec = 0;
    real_clock(args[1] & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC, &soon);
    soon.tv_sec += 1;

    int is_last = deadline.tv_sec <= soon.tv_sec;
    long result = real_syscall(number, args[0], args[1], args[2], is_last ? &deadline : &soon, args[4], args[5]);
    if (is_last || result != -1 || errno != ETIMEDOUT) return result;
  }
}
