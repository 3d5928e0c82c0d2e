/* Each part goes to the end of a header. Programs in C89 read these comments too. */

#pragma header features.h
#ifndef __LIBC_ORIGINALS
/* src/adapted.c completes these functions. Libraries that were compiled for wasi-libc keep the originals. */
#pragma redefine_extname clock_getres __full_clock_getres
#pragma redefine_extname clock_gettime __full_clock_gettime
#pragma redefine_extname clock_nanosleep __full_clock_nanosleep
#pragma redefine_extname getrusage __full_getrusage
#pragma redefine_extname ioctl __full_ioctl
#pragma redefine_extname pselect __full_pselect
#pragma redefine_extname select __full_select
#pragma redefine_extname sysconf __full_sysconf
#pragma redefine_extname tzset __full_tzset
/* Gnulib and wasi-libc have different functions of this name. */
#pragma redefine_extname opendirat __own_opendirat
#endif

#pragma header errno.h
#define ENODATA 100
#define ENOSR 101
#define ENOSTR 102
#define ETIME 103
#define ENOTBLK 104
#define ESOCKTNOSUPPORT 105
#define EPFNOSUPPORT 106
#define ESHUTDOWN 107
#define ETOOMANYREFS 108
#define EHOSTDOWN 109
#define EUSERS 110
#define EREMOTE 111

#pragma header fcntl.h
#undef O_CLOEXEC
#define O_CLOEXEC 0x40000000
#define O_NDELAY O_NONBLOCK
#define F_DUPFD 0
#define F_SETOWN 8
#define F_GETOWN 9
#define F_GETLK 12
#define F_SETLK 13
#define F_SETLKW 14
#define F_DUPFD_CLOEXEC 1030
#define F_RDLCK 0
#define F_WRLCK 1
#define F_UNLCK 2

#pragma header poll.h
#define POLLRDBAND 0x80
#define POLLWRBAND 0x100

#pragma header pthread.h
_Noreturn void pthread_exit(void *);

#pragma header sched.h
#define SCHED_OTHER 0
#define SCHED_FIFO 1
#define SCHED_RR 2

#pragma header setjmp.h
/* The compiler implements only the plain pair. A handler runs with its signal unblocked, so no mask is saved. */
#define sigsetjmp(buffer, saves_mask) setjmp(buffer)
#define _setjmp setjmp

#pragma header bits/signal.h
/* The system layer defines the first four. */
#define SA_RESTART 1
#define SA_NODEFER 2
#define SA_RESETHAND 4
#define SA_SIGINFO 8
#define SA_NOCLDSTOP 16
#define SA_NOCLDWAIT 32
#define SA_ONSTACK 64
#define MINSIGSTKSZ 2048
#define SIGSTKSZ 8192
struct sigaltstack { void *ss_sp; int ss_flags; __SIZE_TYPE__ ss_size; };

#pragma header sys/ioctl.h
#define __NEED_struct_winsize
#include <bits/alltypes.h>
#define TIOCGWINSZ 0x5413
#define TIOCSWINSZ 0x5414

#pragma header sys/random.h
#define __NEED_ssize_t
#include <bits/alltypes.h>
#define GRND_NONBLOCK 1
#define GRND_RANDOM 2
ssize_t getrandom(void *, size_t, unsigned);

#pragma header sys/socket.h
#ifdef __wasip1__
#define MSG_DONTWAIT 0x40
#define MSG_NOSIGNAL 0x4000
#define SOMAXCONN 128
#define SO_REUSEADDR 2
#define SO_ERROR 4
#define SO_SNDBUF 7
#define SO_RCVBUF 8
#define SO_KEEPALIVE 9
#define SO_ACCEPTCONN 30
#define SO_RCVTIMEO 66
#define SO_SNDTIMEO 67
#endif
#define SO_DEBUG 1
#define SO_DONTROUTE 5
#define SO_BROADCAST 6
#define SO_OOBINLINE 10
#define SO_LINGER 13
#define SO_RCVLOWAT 18
#define SO_SNDLOWAT 19
#define SOCK_RDM 7
#define SOCK_SEQPACKET 8
#define SOCK_RAW 9
#define MSG_DONTROUTE 4
#define MSG_CTRUNC 8
#define MSG_OOB 0x10
#define MSG_EOR 0x80
#define AF_LOCAL AF_UNIX
#define PF_LOCAL AF_UNIX
#define PF_UNIX AF_UNIX
#define SCM_RIGHTS 1
struct cmsghdr { socklen_t cmsg_len; int cmsg_level, cmsg_type; };
#define CMSG_LEN(size) (sizeof(struct cmsghdr) + (size))
#define CMSG_SPACE(size) CMSG_LEN(((size) + 3) & ~3)
#define CMSG_DATA(header) ((unsigned char *)((struct cmsghdr *)(header) + 1))
#define CMSG_FIRSTHDR(message) ((struct cmsghdr *)((message)->msg_controllen ? (message)->msg_control : 0))
/* No such message is ever received. */
#define CMSG_NXTHDR(message, header) ((struct cmsghdr *)0)

#pragma header time.h
#undef CLOCK_REALTIME
#undef CLOCK_MONOTONIC
#define CLOCK_REALTIME 0
#define CLOCK_MONOTONIC 1
#define CLOCK_PROCESS_CPUTIME_ID 2
#define CLOCK_THREAD_CPUTIME_ID 3

#pragma header unistd.h
#undef lseek
#if defined __wasm_exception_handling__ && defined __wasip1__ && !defined __LIBC_ORIGINALS
/* In a build, the parent continues through a jump into the caller's frame. src/fork.c has the other parts. */
struct __jmp_buf_tag *__fork_begin(int);
pid_t __fork_child(void), __fork_end(void);
int __fork_mark(struct __jmp_buf_tag *) __asm__("setjmp") __attribute__((__returns_twice__, __nothrow__));
#define __FORK(name, copies_memory) \
  extern __inline__ __attribute__((__gnu_inline__, __always_inline__, __returns_twice__)) pid_t name(void) { \
    return __fork_mark(__fork_begin(copies_memory)) ? __fork_end() : __fork_child(); \
  }
__FORK(fork, 1)
/* clang treats the name `vfork` specially, and would not inline it. */
#define vfork __vfork
__FORK(vfork, 0)
#endif
