// `fork` saves the memory, runs the child to its end, and restores the memory.
#include <time.h>

#include "internal.h"
#include "system.h"

// A parent that waits for its child. After `fork`, it lies between the heaps of the two.
static struct parent {
  jmp_buf jump;
  struct parent *outer;
  struct descriptor table[DESCRIPTORS];
  pid_t pid, child;
  int status;
  unsigned signals;
  char *stack, *end, memory[];
} *parent, borrower;

static struct ended { pid_t pid; int status; struct ended *next; } *ended;
static pid_t pid;

extern char __heap_end;
static char *top = &__heap_end;

// Unlike that of wasi-libc, this function reuses the pages of ended children.
void *sbrk(intptr_t bytes) {
  uint64_t end = (uint64_t)(uintptr_t)top + bytes;
  int missing = (end + PAGESIZE - 1) / PAGESIZE - __builtin_wasm_memory_size(0);
  if (end > UINTPTR_MAX || (missing > 0 && __builtin_wasm_memory_grow(0, missing) == SIZE_MAX)) abort();
  return (top += bytes) - bytes;
}

// Each look at the clock advances it. The number is therefore new, and make finds the files of a later process newer.
static pid_t new_pid(void) {
  enum { PRIME = 4194301 };
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return 2 + (now.tv_sec * 1000000 + now.tv_nsec / 1000) % PRIME;
}

pid_t getpid(void) { return pid ?: (pid = new_pid()); }
pid_t getppid(void) { return parent ? parent->pid : 1; }

jmp_buf *fork_begin(int copies_memory) {
  struct parent *it = copies_memory ? sbrk(sizeof *it) : &borrower;
  it->outer = parent, it->pid = getpid(), it->child = new_pid(), it->signals = 0;
  memcpy(it->table, descriptor_table, sizeof it->table);
  parent = it;
  return &it->jump;
}

// Copies the stack, the data and the heaps, but not the copies of other parents. It must use no stack itself.
static void copy_memory(struct parent *it, int restores) {
  char *saved = it->memory;
  for (struct parent *above = it; above; above = above->outer) {
    char *from = above->outer ? above->outer->end : it->stack;
    size_t size = (char *)above - from;
    if (!restores) sbrk(size);
    memcpy(restores ? from : saved, restores ? saved : from, size);
    saved += size;
  }
  __asm__ volatile("" ::: "memory");
}

pid_t fork_child(void) {
  if (parent != &borrower) {
    parent->stack = __builtin_frame_address(0);
    copy_memory(parent, 0);
    sbrk(-(uintptr_t)top % PAGESIZE);
    parent->end = top, ended = NULL;
  }
  for (int fd = 0; fd < DESCRIPTORS; fd++) descriptor_table[fd].is_own = 0;
  pid = parent->child;
  return 0;
}

pid_t fork_end(void) {
  struct parent *it = parent;
  if (it != &borrower) copy_memory(it, 1), top = (char *)it;
  memcpy(descriptor_table, it->table, sizeof it->table);
  parent = it->outer, pid = it->pid;
  // The parent's next file must be newer than the child's last one.
  time(NULL);
  pid_t child = it->child;
  unsigned status = it->status, signals = it->signals | 1u << SIGCHLD;
  // `malloc` may reuse the memory of `it`.
  __asm__ volatile("" ::: "memory");
  struct ended *entry = malloc(sizeof *entry);
  *entry = (struct ended){child, status, ended};
  ended = entry;
  for (; signals; signals &= signals - 1) raise(__builtin_ctz(signals));
  return child;
}

pid_t waitpid(pid_t wanted, int *status, int options) {
  for (struct ended **link = &ended, *it; (it = *link); link = &it->next) {
    if (wanted > 0 && it->pid != wanted) continue;
    if (status) *status = it->status;
    wanted = it->pid, *link = it->next;
    return free(it), wanted;
  }
  return errno = ECHILD, -1;
}

// An ancestor in this instance receives the signal when it continues.
int kill(pid_t target, int number) {
  if ((unsigned)number >= 32) return errno = EINVAL, -1;
  if (target == getpid()) return raise(number);
  for (struct parent *it = parent; it; it = it->outer) {
    if (it->pid == target) return it->signals |= 1u << number, 0;
  }
  return errno = ESRCH, -1;
}

__attribute__((import_module("wasi_snapshot_preview1"), import_name("proc_raise"))) int proc_raise(int);
_Noreturn void __real___wasi_proc_exit(int);

void end_process(int status) {
  if (!parent) {
    if (WIFSIGNALED(status)) proc_raise(WTERMSIG(status));
    __real___wasi_proc_exit(WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status));
  }
  for (int fd = 0; fd < DESCRIPTORS; fd++) {
    if (descriptor_table[fd].is_own) close(fd);
  }
  parent->status = status;
  longjmp(parent->jump, 1);
}

void __wrap___wasi_proc_exit(int code) { end_process((code & 255) << 8); }

// The library of the system layer manages the handlers of signals.
int __assize_has_system;
int __assize_ask(enum request request, words values) {
  if (request == KILL) end_process(values[0]);
  return errno = ENOTSUP, -1;
}
