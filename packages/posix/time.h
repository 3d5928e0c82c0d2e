#include_next <time.h>
#ifndef POSIX_TIME_FOR_WASI
#define POSIX_TIME_FOR_WASI
#ifdef __cplusplus
extern "C" {
#endif
void (tzset)(void);
#ifdef __cplusplus
}
#endif
#endif
