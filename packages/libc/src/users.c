// A system with one user, and with empty databases.
#include "internal.h"

#include <grp.h>
#include <pwd.h>

static int permit(int is_unchanged) { return is_unchanged ? 0 : (errno = EPERM, -1); }

WEAK int setuid(uid_t user) { return permit(user == getuid()); }
WEAK int setgid(gid_t group) { return permit(group == getgid()); }
WEAK int seteuid(uid_t user) { return permit(user == geteuid()); }
WEAK int setegid(gid_t group) { return permit(group == getegid()); }
WEAK int setreuid(uid_t real, uid_t effective) { return -((~real && setuid(real)) || (~effective && seteuid(effective))); }
WEAK int setregid(gid_t real, gid_t effective) { return -((~real && setgid(real)) || (~effective && setegid(effective))); }
WEAK int setresuid(uid_t real, uid_t effective, uid_t saved) { return setreuid(real, effective) ?: setreuid(-1, saved); }
WEAK int setresgid(gid_t real, gid_t effective, gid_t saved) { return setregid(real, effective) ?: setregid(-1, saved); }
WEAK int getresuid(uid_t *real, uid_t *effective, uid_t *saved) { return *real = getuid(), *effective = *saved = geteuid(), 0; }
WEAK int getresgid(gid_t *real, gid_t *effective, gid_t *saved) { return *real = getgid(), *effective = *saved = getegid(), 0; }
WEAK int getgroups(int size, gid_t[]) { return size < 0 ? (errno = EINVAL, -1) : 0; }
WEAK char *getlogin(void) { return getenv("LOGNAME") ?: (errno = ENXIO, NULL); }
WEAK int getlogin_r(char *to, size_t size) { return !getlogin() ? ENXIO : strlcpy(to, getlogin(), size) < size ? 0 : ERANGE; }

#define EMPTY(entry, name, key) \
  WEAK struct entry *name(key) { return NULL; } \
  WEAK int name##_r(key, struct entry *, char *, size_t, struct entry **result) { return *result = NULL, 0; }
EMPTY(passwd, getpwuid, uid_t)
EMPTY(passwd, getpwnam, const char *)
EMPTY(group, getgrgid, gid_t)
EMPTY(group, getgrnam, const char *)
