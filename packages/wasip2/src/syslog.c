// A component cannot reach the system's log, so messages go to stderr.
#include <stdarg.h>
#include <stdio.h>
#include <syslog.h>

static const char *prefix;
static int levels = LOG_UPTO(LOG_DEBUG);

void openlog(const char *name, int options, int facility) { prefix = name; }
void closelog(void) { prefix = NULL; }

int setlogmask(int mask) {
  int old = levels;
  return levels = mask ?: old, old;
}

void vsyslog(int priority, const char *format, va_list arguments) {
  if (!(levels & LOG_MASK(LOG_PRI(priority)))) return;
  if (prefix) fprintf(stderr, "%s: ", prefix);
  vfprintf(stderr, format, arguments);
  fputc('\n', stderr);
}

void syslog(int priority, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vsyslog(priority, format, arguments);
  va_end(arguments);
}
