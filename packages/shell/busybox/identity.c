// The utilities whose versions in BusyBox need a user database, a network or Linux.
#include "libbb.h"

#include <sys/utsname.h>

// The frozen copy of the system layer has no name for this request.
int __assize_ask(int request, int64_t words[8]);
enum { DESCRIBE = 32 };
enum subject { USER_NAME, GROUP_NAME, HOST_NAME, PROCESSORS };

// Returns a fact about the machine. A build has none, and gets `otherwise`.
static const char *describe(enum subject subject, const char *otherwise) {
  static char text[256];
  return __assize_ask(DESCRIBE, (int64_t[8]){subject, (uintptr_t)text, sizeof text}) ? otherwise : text;
}

// Other users and groups have no other names than their numbers.
const char *get_cached_username(uid_t id) { return auto_string(xstrdup(id == geteuid() ? describe(USER_NAME, utoa(id)) : utoa(id))); }
const char *get_cached_groupname(gid_t id) { return auto_string(xstrdup(id == getegid() ? describe(GROUP_NAME, utoa(id)) : utoa(id))); }

// Replaces `uname` in all other files.
#undef uname
int uname(struct utsname *);
int uname_with_host(struct utsname *to) {
  if (uname(to)) return -1;
  return safe_strncpy(to->nodename, describe(HOST_NAME, "localhost"), sizeof to->nodename), 0;
}

int whoami_main(int argc, char **argv) { return getopt32(argv, "^\0=0"), puts(get_cached_username(geteuid())) < 0; }
int nproc_main(int argc, char **argv) { return getopt32(argv, "^\0=0"), puts(describe(PROCESSORS, "1")) < 0; }

int hostname_main(int argc, char **argv) {
  int is_short = getopt32(argv, "^s\0=0");
  const char *name = describe(HOST_NAME, "localhost");
  return printf("%.*s\n", (int)strcspn(name, is_short ? "." : ""), name) < 0;
}

int id_main(int argc, char **argv) {
  enum { USER = 1, GROUP = 2, GROUPS = 4, NAME = 8 };
  unsigned options = getopt32(argv, "^ugGnr\0=0");
  if (options & USER) return puts(options & NAME ? get_cached_username(geteuid()) : utoa(geteuid())) < 0;
  if (options & (GROUP | GROUPS)) return puts(options & NAME ? get_cached_groupname(getegid()) : utoa(getegid())) < 0;
  printf("uid=%u(%s) ", getuid(), get_cached_username(getuid()));
  return printf("gid=%u(%s)\n", getgid(), get_cached_groupname(getgid())) < 0;
}
