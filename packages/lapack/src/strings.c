// The routines that need another interface, because strings have no hidden lengths.
#include <stdio.h>

void xerbla_(const char *name, const int *info);

void xerbla_array_(const char *name, const int *length, const int *info) {
  char terminated[33];
  snprintf(terminated, sizeof terminated, "%.*s", *length, name);
  xerbla_(terminated, info);
}

char chla_transtype_(const int *trans) { return *trans >= 111 && *trans <= 113 ? "NTC"[*trans - 111] : 'X'; }
