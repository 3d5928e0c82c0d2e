// Tells the host what a program has asked for in vain, so that the host can tell the user.
#include <string.h>

#include "system.h"

static void report(enum request request, const char *name) {
  if (!__assize_has_system) return;
  int error = errno;
  __assize_ask(request, (words){ADDRESS(name), strlen(name)});
  errno = error;
}

char *__real_getenv(const char *);

// The watcher of saved states replaces this function.
WEAK char *__wrap_getenv(const char *name) {
  char *value = __real_getenv(name);
  // Each conversion of a time asks for `TZ`, which is never withheld.
  if (!value && strcmp(name, "TZ")) report(MISS_VARIABLE, name);
  return value;
}

void __assize_miss_command(void) { report(MISS_COMMAND, ""); }
