// wasi-libc refuses to lock a recursive mutex twice. Its other functions use the same two fields.
#include <errno.h>
#include <pthread.h>

enum { TYPE = 0, COUNT = 5 };

int pthread_mutex_trylock(pthread_mutex_t *mutex) {
  int *fields = mutex->__u.__i;
  if (fields[COUNT] && (fields[TYPE] & 3) != PTHREAD_MUTEX_RECURSIVE) return EBUSY;
  fields[COUNT]++;
  return 0;
}

// No other thread could unlock it.
int pthread_mutex_lock(pthread_mutex_t *mutex) { return pthread_mutex_trylock(mutex) ? EDEADLK : 0; }

int pthread_mutex_timedlock(pthread_mutex_t *mutex, const struct timespec *) { return pthread_mutex_lock(mutex); }
