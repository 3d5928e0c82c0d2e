// The functions for threads that wasi-libc lacks, for the only thread there is.
#include "internal.h"

#include <pthread.h>
#include <threads.h>

WEAK void pthread_exit(void *) { exit(0); }
WEAK void thrd_exit(int) { exit(0); }
WEAK void call_once(once_flag *flag, void (*function)(void)) { pthread_once(flag, function); }
WEAK int tss_create(tss_t *key, tss_dtor_t destroy) { return pthread_key_create(key, destroy) ? thrd_error : thrd_success; }
WEAK int tss_set(tss_t key, void *value) { return pthread_setspecific(key, value) ? thrd_error : thrd_success; }
WEAK void tss_delete(tss_t key) { pthread_key_delete(key); }

struct fork_handlers *__libc_fork_handlers;

WEAK int pthread_atfork(void (*before)(void), void (*in_parent)(void), void (*in_child)(void)) {
  struct fork_handlers *it = malloc(sizeof *it);
  if (!it) return ENOMEM;
  *it = (struct fork_handlers){{before, in_parent, in_child}, __libc_fork_handlers};
  return __libc_fork_handlers = it, 0;
}
