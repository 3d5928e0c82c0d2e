// This function has a file of its own, so that a program can replace it.
#include <stdio.h>

void xerbla_(const char *name, const int *info) {
  fprintf(stderr, " ** On entry to %s parameter number %d had an illegal value\n", name, *info);
}
