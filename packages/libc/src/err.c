// The functions of <err.h>, which wasi-libc only declares. A program can bring its own.
#include <err.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WEAK __attribute__((weak))

static void print(const char *cause, const char *format, va_list arguments) {
  fprintf(stderr, "%s: ", program_invocation_short_name);
  if (format) vfprintf(stderr, format, arguments);
  fprintf(stderr, "%s%s\n", format && *cause ? ": " : "", cause);
}

#define PRINT(cause) ({ va_list all; va_start(all, format); print(cause, format, all); va_end(all); })

WEAK void vwarn(const char *format, va_list all) { print(strerror(errno), format, all); }
WEAK void vwarnx(const char *format, va_list all) { print("", format, all); }
WEAK void verr(int code, const char *format, va_list all) { print(strerror(errno), format, all), exit(code); }
WEAK void verrx(int code, const char *format, va_list all) { print("", format, all), exit(code); }
WEAK void warn(const char *format, ...) { PRINT(strerror(errno)); }
WEAK void warnx(const char *format, ...) { PRINT(""); }
WEAK void err(int code, const char *format, ...) { PRINT(strerror(errno)), exit(code); }
WEAK void errx(int code, const char *format, ...) { PRINT(""), exit(code); }
