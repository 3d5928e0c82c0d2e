// The utilities whose versions in BusyBox need a user database, a network or Linux.
#include "libbb.h"

// Users and groups have no other names than their numbers.
int whoami_main(int argc, char **argv) { return puts(utoa(geteuid())) < 0; }
int nproc_main(int argc, char **argv) { return puts("1") < 0; }
int hostname_main(int argc, char **argv) { return puts("localhost") < 0; }

int id_main(int argc, char **argv) {
  enum { USER = 1, GROUPS = 2 | 4 };
  unsigned options = getopt32(argv, "^ugGnr\0=0");
  if (options & (USER | GROUPS)) return puts(utoa(options & USER ? geteuid() : getegid())) < 0;
  return printf("uid=%u gid=%u\n", getuid(), getgid()) < 0;
}
