// GNU's `timeout`. That of BusyBox starts a daemon, and has other exit codes.
#include "libbb.h"

#include <spawn.h>

enum { TIMED_OUT = 124, FAILED, NOT_STARTED, NOT_FOUND };

static void note_child(int number) {}

// Returns 1 if the child has ended in time. The duration 0 has no end.
static int ends_within(duration_t seconds, pid_t child, int *status) {
  unsigned long long deadline = monotonic_us() + seconds * 1e6;
  while (waitpid(child, status, seconds ? WNOHANG : 0) != child) {
    long long rest = deadline - monotonic_us();
    if (seconds && rest <= 0) return 0;
    // The end of the child interrupts the sleep, unless it comes just before.
    usleep(MIN(rest, 50000));
  }
  return 1;
}

int timeout_main(int argc, char **argv) {
  enum { KEEPS_STATUS = 4 };
  char *name = "TERM", *grace = "0";
  xfunc_error_retval = FAILED;
  unsigned options = getopt32long(argv, "^+s:k:p\0-2", "signal\0" Required_argument "s" "kill-after\0" Required_argument "k"
                                  "preserve-status\0" No_argument "p", &name, &grace);
  argv += optind;
  int number = get_signum(name), status;
  if (number < 0) bb_error_msg_and_die("unknown signal '%s'", name);
  duration_t limit = parse_duration_str(*argv++), limit_to_die = parse_duration_str(grace);

  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes), posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
  signal(SIGCHLD, note_child);
  pid_t child;
  if ((errno = posix_spawnp(&child, *argv, NULL, &attributes, argv, environ))) {
    xfunc_error_retval = errno == ENOENT ? NOT_FOUND : NOT_STARTED;
    bb_perror_msg_and_die("can't execute '%s'", *argv);
  }
  int is_late = !ends_within(limit, child, &status);
  if (is_late && (kill(-child, number), !ends_within(limit_to_die, child, &status))) {
    kill(-child, SIGKILL), ends_within(0, child, &status);
  }
  int is_killed = WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL;
  if (is_late && !is_killed && !(options & KEEPS_STATUS)) return TIMED_OUT;
  return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}
