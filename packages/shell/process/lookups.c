#include "lookups.h"

#include <errno.h>
#include <stdint.h>
#include <string.h>

// The frozen copy of the system layer has no name for this request.
int __assize_ask(int request, int64_t words[8]);
enum { LOOK_UP = 30 };
enum kind { MISSING_VARIABLE, UNSET_VARIABLE, MISSING_FEATURE };

// Assize does not search the scripts of a module that has this export.
__attribute__((export_name("assize_lookups"))) void assize_lookups(void) {}

static void report(enum kind kind, const char *name, size_t length) {
  int error = errno;
  __assize_ask(LOOK_UP, (int64_t[8]){kind, (uintptr_t)name, length});
  errno = error;
}

void assize_miss_variable(const char *name, size_t length) { report(MISSING_VARIABLE, name, length); }
void assize_unset_variable(const char *name) { report(UNSET_VARIABLE, name, strlen(name)); }
void assize_miss_feature(const char *name) { report(MISSING_FEATURE, name, strlen(name)); }
