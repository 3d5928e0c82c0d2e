#include_next <stdlib.h>
#ifndef POSIX_STDLIB_FOR_WASI
#define POSIX_STDLIB_FOR_WASI
#ifdef __cplusplus
extern "C" {
#endif
int (mkstemp)(char *);
int (mkostemp)(char *, int);
char *(mkdtemp)(char *);
#ifdef __cplusplus
}
#endif
#endif
