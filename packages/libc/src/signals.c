// Sets of signals, and waiting for one. The system layer has the handlers.
#include "internal.h"

#include <poll.h>
#include <setjmp.h>

static int is_invalid(int number) { return number > 0 && number < _NSIG ? 0 : (errno = EINVAL, -1); }

WEAK int sigemptyset(sigset_t *set) { return *set->__bits = 0; }
WEAK int sigfillset(sigset_t *set) { return *set->__bits = ~1ul, 0; }
WEAK int sigaddset(sigset_t *set, int number) { return is_invalid(number) ?: (*set->__bits |= 1ul << number, 0); }
WEAK int sigdelset(sigset_t *set, int number) { return is_invalid(number) ?: (*set->__bits &= ~(1ul << number), 0); }
WEAK int sigismember(const sigset_t *set, int number) { return is_invalid(number) ?: *set->__bits >> number & 1; }
WEAK int sigisemptyset(const sigset_t *set) { return !*set->__bits; }
WEAK int sigorset(sigset_t *to, const sigset_t *a, const sigset_t *b) { return *to->__bits = *a->__bits | *b->__bits, 0; }
WEAK int sigandset(sigset_t *to, const sigset_t *a, const sigset_t *b) { return *to->__bits = *a->__bits & *b->__bits, 0; }
WEAK int sigpending(sigset_t *to) { return *to->__bits = __assize_pending, 0; }
WEAK int pthread_sigmask(int how, const sigset_t *set, sigset_t *old) { return sigprocmask(how, set, old) ? errno : 0; }
WEAK int pthread_kill(pthread_t, int number) { return raise(number) ? errno : 0; }
WEAK int killpg(pid_t group, int number) { return kill(-group, number); }
WEAK void psiginfo(const siginfo_t *info, const char *text) { psignal(info->si_signo, text); }
// That of wasi-libc would bring a second table of handlers.
WEAK sighandler_t bsd_signal(int number, sighandler_t handler) { return signal(number, handler); }

// Makes a single call to the host, so that no signal can arrive unnoticed before it.
static void wait_for_signal(void) {
  __assize_run_jobs(1);
  poll(NULL, 0, __assize_has_system ? INT_MAX : 1000);
}

WEAK int sigsuspend(const sigset_t *mask) {
  sigset_t before;
  unsigned long handled = __assize_handled;
  sigprocmask(SIG_SETMASK, mask, &before);
  while (handled == __assize_handled) wait_for_signal();
  return sigprocmask(SIG_SETMASK, &before, NULL), errno = EINTR, -1;
}

WEAK int pause(void) { return sigsuspend(NULL); }

WEAK int ppoll(struct pollfd *list, nfds_t count, const struct timespec *time, const sigset_t *mask) {
  sigset_t before;
  unsigned long handled = __assize_handled;
  int timeout = !time || time->tv_sec >= INT_MAX / 1000 ? -1 : time->tv_sec * 1000 + (time->tv_nsec + 999999) / 1000000;
  sigprocmask(SIG_SETMASK, mask, &before);
  int result = handled == __assize_handled ? poll(list, count, timeout) : (errno = EINTR, -1);
  return sigprocmask(SIG_SETMASK, &before, NULL), result;
}

WEAK int sigwait(const sigset_t *set, int *number) {
  while (!(__assize_pending & *set->__bits)) wait_for_signal();
  *number = __builtin_ctzl(__assize_pending & *set->__bits);
  return __assize_pending &= ~(1ul << *number), 0;
}

WEAK void siglongjmp(sigjmp_buf to, int value) { longjmp(to, value); }
WEAK void _longjmp(jmp_buf to, int value) { longjmp(to, value); }
