// `error` of glibc, and translations, of which there are none.
#include "internal.h"

#include <error.h>
#include <libintl.h>
#include <netdb.h>

WEAK unsigned error_message_count;
WEAK int error_one_per_line;
WEAK void (*error_print_progname)(void);

static void report(int status, int cause, const char *file, unsigned line, const char *format, va_list arguments) {
  fflush(stdout);
  if (error_print_progname) error_print_progname();
  else fprintf(stderr, "%s:%s", program_invocation_name, file ? "" : " ");
  if (file) fprintf(stderr, "%s:%u: ", file, line);
  vfprintf(stderr, format, arguments);
  fprintf(stderr, "%s%s\n", cause ? ": " : "", cause ? strerror(cause) : "");
  error_message_count++;
  if (status) exit(status);
}

#define REPORT(...) ({ va_list all; va_start(all, format); report(status, cause, __VA_ARGS__, format, all); va_end(all); })
WEAK void error(int status, int cause, const char *format, ...) { REPORT(NULL, 0); }
WEAK void error_at_line(int status, int cause, const char *file, unsigned line, const char *format, ...) { REPORT(file, line); }

typedef const char *text;
WEAK char *gettext(text it) { return (char *)it; }
WEAK char *dgettext(text, text it) { return (char *)it; }
WEAK char *dcgettext(text, text it, int) { return (char *)it; }
WEAK char *ngettext(text one, text many, unsigned long count) { return (char *)(count == 1 ? one : many); }
WEAK char *dngettext(text, text one, text many, unsigned long count) { return ngettext(one, many, count); }
WEAK char *dcngettext(text, text one, text many, unsigned long count, int) { return ngettext(one, many, count); }
WEAK char *textdomain(text name) { return (char *)(name ?: "messages"); }
WEAK char *bindtextdomain(text, text directory) { return (char *)directory; }
WEAK char *bind_textdomain_codeset(text, text name) { return (char *)name; }

#ifdef __wasip1__
WEAK text gai_strerror(int) { return "This program has no network"; }
WEAK text hstrerror(int code) { return gai_strerror(code); }

WEAK int *__h_errno_location(void) {
  static int code = NO_RECOVERY;
  return &code;
}
#endif
