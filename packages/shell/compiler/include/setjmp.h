#include_next <setjmp.h>
#ifndef SHELL_SETJMP_H
#define SHELL_SETJMP_H
/* The compiler implements only the plain pair. A handler runs with its signal unblocked, so no mask is saved. */
#define sigsetjmp(buffer, saves_mask) setjmp(buffer)
#define siglongjmp longjmp
#define _setjmp setjmp
#define _longjmp longjmp
#endif
