#include <pthread.h>
#include <stdio.h>

static void *divide(void *number) {
  *(long double *)number /= 4;
  return 0;
}

int main(void) {
  long double number = 10;
  pthread_t thread;
  if (pthread_create(&thread, 0, divide, &number) || pthread_join(thread, 0)) return 1;
  printf("%.1Lf %zu\n", number, sizeof(long));
}
