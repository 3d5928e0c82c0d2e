// Grants every lock in a script's build, where only one program runs at a time. On other engines, locks still fail.
#include <fcntl.h>
#include <unistd.h>

#include "system.h"

int __real___assize_ask(enum request, words);

int __wrap___assize_ask(enum request request, words values) {
  int is_lock = request == LOCK_FILE || request == LOCK_RECORD;
  if (__assize_has_system || !is_lock || access("/in/shell/busybox.wasm", F_OK)) return __real___assize_ask(request, values);
  values[2] = F_UNLCK;
  return 0;
}
