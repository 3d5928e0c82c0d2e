// Functions that the C and C++ libraries omit. WASI has one thread and no `fork`.

int __cxa_atexit(void (*destructor)(void *), void *object, void *library);

int __cxa_thread_atexit(void (*destructor)(void *), void *object, void *library) {
  return __cxa_atexit(destructor, object, library);
}

int pthread_atfork(void (*prepare)(void), void (*parent)(void), void (*child)(void)) { return 0; }
