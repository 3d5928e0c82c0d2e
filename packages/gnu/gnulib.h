// The declarations that Gnulib's `configure` would add to the headers of the C library.
#pragma once
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <locale.h>
#include <stdalign.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <wchar.h>
#include <wctype.h>

#define O_BINARY 0
#define O_TEXT 0
#define FLEXIBLE_ARRAY_MEMBER
#define PROMOTED_MODE_T mode_t
#define S_IRWXUGO 0777
#define S_IXUGO 0111
#define _GL_ARG_NONNULL(arguments)
#define SETLOCALE_NULL_MAX 257
#define setlocale_null_r(category, name, size) (strlcpy(name, setlocale(category, NULL), size) < (size) ? 0 : ERANGE)
#define mbszero(state) memset(state, 0, sizeof(mbstate_t))
// wasi-libc has another function of this name.
#define opendirat gnu_opendirat
#define c32isprint iswprint
#define getprogname(...) PROGRAM
#define getrandom(buffer, size, flags) (arc4random_buf(buffer, size), (ssize_t)(size))
#define S_TYPEISSHM(status) 0
#define S_TYPEISTMO(status) 0
#define _GL_ATTRIBUTE_FORMAT_PRINTF_STANDARD(format, arguments)
#ifndef static_assert
#define static_assert _Static_assert
#endif
#ifndef unreachable
#define unreachable() __builtin_unreachable()
#endif
#ifndef SIZE_WIDTH
#define SIZE_WIDTH 32
#define PTRDIFF_WIDTH 32
#define UINTPTR_WIDTH 32
#define UCHAR_WIDTH 8
#define INT_WIDTH 32
#define UINT_WIDTH 32
#define LONG_WIDTH 32
#define ULONG_WIDTH 32
#define ULLONG_WIDTH 64
#endif

typedef struct tm_zone *timezone_t;
timezone_t tzalloc(const char *name);
void tzfree(timezone_t zone);
struct tm *localtime_rz(timezone_t zone, const time_t *time, struct tm *result);
time_t mktime_z(timezone_t zone, struct tm *time);
void *rawmemchr(const void *bytes, int byte);
int mbscasecmp(const char *a, const char *b);
size_t mbslen(const char *text);
char *mbsstr(const char *text, const char *part);
