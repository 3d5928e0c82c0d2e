// Signal handlers. Assize delivers a signal when the program makes its next call to WASI.
#include <signal.h>
#include <stdlib.h>

#include "system.h"

enum { SIGNALS = 32, SA_SIGINFO = 8 };

static struct sigaction actions[SIGNALS];
static unsigned long blocked;
unsigned long __assize_pending, __assize_handled;

// In wasi-libc, SIG_IGN and SIG_ERR are the addresses of these functions.
WEAK void __SIG_IGN(int number) {}
WEAK void __SIG_ERR(int number) { abort(); }

static int is_valid(int number) { return number > 0 && number < SIGNALS; }

enum { QUERY = -1, DEFAULT, IGNORE, HANDLE };

// The caller of the program may have ignored the signal, as `nohup` does.
static void inherit(int number) {
  words values = {number, QUERY};
  if (__assize_has_system && __assize_ask(DISPOSITION, values) == 0 && values[0] == IGNORE) {
    actions[number].sa_handler = SIG_IGN;
  }
}

// A blocked signal must come here even if it has no handler.
static void announce(int number) {
  void (*handler)(int) = actions[number].sa_handler;
  int disposition = handler == SIG_IGN ? IGNORE : handler != SIG_DFL || blocked >> number & 1 ? HANDLE : DEFAULT;
  if (disposition == IGNORE) __assize_pending &= ~(1ul << number);
  if (__assize_has_system) __assize_ask(DISPOSITION, (words){number, disposition});
}

// The host holds back the signals that the previous program has blocked, until this one takes over.
static void inherit_mask(void) {
  static int is_done;
  words values = {QUERY};
  if (is_done) return;
  is_done = 1;
  if (!__assize_has_system || __assize_ask(SIGNAL_MASK, values) || !(blocked = values[0])) return;
  for (int number = 1; number < SIGNALS; number++) {
    if (blocked >> number & 1) inherit(number), announce(number);
  }
  __assize_ask(SIGNAL_MASK, (words){0});
}

void __assize_pass_mask(void) { inherit_mask(), __assize_ask(SIGNAL_MASK, (words){blocked}); }

WEAK int sigaction(int number, const struct sigaction *action, struct sigaction *old) {
  if (!is_valid(number) || (action && (number == SIGKILL || number == SIGSTOP))) return errno = EINVAL, -1;
  inherit(number);
  struct sigaction before = actions[number];
  if (action) actions[number] = *action, announce(number);
  if (old) *old = before;
  return 0;
}

WEAK void (*signal(int number, void (*handler)(int)))(int) {
  struct sigaction action = {.sa_handler = handler, .sa_flags = SA_RESTART};
  return sigaction(number, &action, &action) ? SIG_ERR : action.sa_handler;
}

WEAK int siginterrupt(int number, int interrupts) {
  if (!is_valid(number)) return errno = EINVAL, -1;
  actions[number].sa_flags = (actions[number].sa_flags & ~SA_RESTART) | (interrupts ? 0 : SA_RESTART);
  return 0;
}

// Returns 1 if a waiting call should fail with EINTR, instead of continuing.
__attribute__((export_name("assize_signal"))) int __assize_deliver(int number) {
  struct sigaction action = actions[number];
  if (blocked >> number & 1) return __assize_pending |= 1ul << number, 0;
  if (action.sa_handler == SIG_IGN) return 0;
  if (action.sa_handler == SIG_DFL) {
    int is_harmless = (number >= SIGCHLD && number <= SIGURG) || number == SIGWINCH;
    if (number == SIGSTOP || number == SIGTSTP) __assize_ask(KILL, (words){number});
    if (!is_harmless && __assize_ask(KILL, (words){number})) abort();
    return 0;
  }
  int error = errno;
  if (action.sa_flags & SA_RESETHAND) signal(number, SIG_DFL);
  // The signal stays unblocked, because `longjmp` out of the handler could not restore the mask.
  __assize_handled++;
  if (action.sa_flags & SA_SIGINFO) ((void (*)(int, void *, void *))action.sa_handler)(number, (int[34]){number}, NULL);
  else action.sa_handler(number);
  errno = error;
  return !(action.sa_flags & SA_RESTART);
}

WEAK int raise(int number) {
  if (is_valid(number)) return inherit_mask(), inherit(number), __assize_deliver(number), 0;
  return number ? (errno = EINVAL, -1) : 0;
}

WEAK int sigprocmask(int how, const sigset_t *set, sigset_t *old) {
  inherit_mask();
  unsigned long before = blocked;
  if (set) blocked = how == SIG_BLOCK ? blocked | set->bits : how == SIG_UNBLOCK ? blocked & ~set->bits : set->bits;
  blocked &= ~(1ul | 1ul << SIGKILL | 1ul << SIGSTOP);
  if (old) old->bits = before;
  for (int number = 1; number < SIGNALS; number++) {
    if ((before ^ blocked) >> number & 1) inherit(number), announce(number);
  }
  while (__assize_pending & ~blocked) {
    int number = __builtin_ctzl(__assize_pending & ~blocked);
    __assize_pending &= ~(1ul << number);
    __assize_deliver(number);
  }
  return 0;
}

WEAK unsigned alarm(unsigned seconds) {
  words values = {seconds};
  return __assize_has_system && __assize_ask(ALARM, values) == 0 ? values[0] : 0;
}
