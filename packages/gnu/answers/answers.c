// Takes a withheld variable that the user grants while a script runs. ../../system/README.md describes the request.
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

int __assize_ask(int request, int64_t words[8]);
enum { LOOK_UP = 30 };
enum kind { MISSING_VARIABLE = 0, IS_WITHHELD = 3 };

// Linux passes no longer variable to a program.
static char answer[128 << 10];

// Returns `NAME=VALUE` in new memory, or NULL if the variable is not set. With an empty name, each call returns
// another of the withheld variables.
char *assize_ask_variable(const char *name, size_t length) {
  int error = errno;
  answer[0] = 0;
  __assize_ask(LOOK_UP, (int64_t[8]){MISSING_VARIABLE, (uintptr_t)name, length, (uintptr_t)answer, sizeof answer});
  errno = error;
  if (!answer[0]) return NULL;

  char *entry = strdup(answer);
  if (!entry) abort();
  return entry;
}

// Adds the answers to the variables of this process.
void assize_import_variables(const char *name) {
  for (char *entry; (entry = assize_ask_variable(name, strlen(name))); free(entry)) {
    char *value = strchr(entry, '=');
    *value++ = 0;
    setenv(entry, value, 0);
  }
}

int assize_is_withheld(const char *name, size_t length) {
  int error = errno;
  int64_t words[8] = {IS_WITHHELD, (uintptr_t)name, length};
  __assize_ask(LOOK_UP, words);
  errno = error;
  return words[3];
}
