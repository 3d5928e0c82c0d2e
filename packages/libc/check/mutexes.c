#include <assert.h>
#include <errno.h>
#include <pthread.h>

int main(void) {
  pthread_mutex_t plain = PTHREAD_MUTEX_INITIALIZER, recursive;
  assert(!pthread_mutex_lock(&plain) && pthread_mutex_trylock(&plain) == EBUSY);
  assert(!pthread_mutex_unlock(&plain) && !pthread_mutex_trylock(&plain));

  pthread_mutexattr_t kind;
  assert(!pthread_mutexattr_init(&kind) && !pthread_mutexattr_settype(&kind, PTHREAD_MUTEX_RECURSIVE));
  assert(!pthread_mutex_init(&recursive, &kind));
  assert(!pthread_mutex_lock(&recursive) && !pthread_mutex_lock(&recursive) && !pthread_mutex_trylock(&recursive));
  for (int held = 3; held > 0; held--) assert(!pthread_mutex_unlock(&recursive));
  assert(pthread_mutex_unlock(&recursive) == EPERM);
}
