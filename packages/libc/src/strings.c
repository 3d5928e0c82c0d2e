#include "internal.h"

#include <ctype.h>

// That of wasi-libc takes quadratic time. Gnulib's `configure` finds this out with an alarm, and would wait for hours.
WEAK char *strcasestr(const char *text, const char *wanted) {
  enum { FACTOR = 257 };
  size_t length = 0;
  unsigned goal = 0, window = 0, power = 1;
  for (; wanted[length]; length++, power *= FACTOR) {
    if (!text[length]) return NULL;
    goal = goal * FACTOR + tolower((uint8_t)wanted[length]), window = window * FACTOR + tolower((uint8_t)text[length]);
  }
  for (; window != goal || strncasecmp(text, wanted, length); text++) {
    if (!text[length]) return NULL;
    window = window * FACTOR + tolower((uint8_t)text[length]) - power * tolower((uint8_t)*text);
  }
  return (char *)text;
}
