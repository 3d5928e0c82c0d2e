/* The headers of this directory declare what releases take for granted, and wasi-libc omits. ../../missing.c and
   unix/src/unix.c have the functions. `configure` fails if they are declared before their header is included. */
#pragma once
#include <__typedef_gid_t.h>
#include <__typedef_uid_t.h>
#ifdef __cplusplus
#define __EXTERN extern "C"
#else
#define __EXTERN extern
#endif
