// In a build, `fork` saves the memory, runs the child to its end, and restores the memory.
#include "internal.h"

#include <setjmp.h>

// A parent that waits for its child. After `fork`, it lies between the heaps of the two.
static struct parent {
  jmp_buf jump;
  struct parent *outer;
  struct descriptors descriptors;
  pid_t pid, child;
  // The earlier children, and the program that has replaced this one if it has yet to run.
  struct job *jobs, *waiting;
  int status;
  unsigned signals;
  char *stack, *end, memory[];
} *parent, borrower;

static pid_t pid;

extern char __heap_end;
static char *top = &__heap_end;

// Unlike that of wasi-libc, this function reuses the pages of ended children.
void *sbrk(intptr_t bytes) {
  uint64_t end = (uint64_t)(uintptr_t)top + bytes;
  int missing = (end + PAGESIZE - 1) / PAGESIZE - __builtin_wasm_memory_size(0);
  if (end > UINTPTR_MAX || (missing > 0 && __builtin_wasm_memory_grow(0, missing) == SIZE_MAX)) return errno = ENOMEM, (void *)-1;
  return (top += bytes) - bytes;
}

static void *reserve(size_t bytes) {
  void *start = sbrk(bytes);
  return start == (void *)-1 ? abort(), NULL : start;
}

WRAP(getpid, void) { return __libc_is_script ? pid ?: (pid = __assize_new_pid()) : __real_getpid(); }
WRAP(getppid, void) { return parent ? parent->pid : __real_getppid(); }

// Only a program that forks needs the instructions for exceptions, which the baseline compiler lacks.
static void (*volatile resume)(jmp_buf, int);
static void jump(jmp_buf to, int value) { longjmp(to, value); }

static void notify(const struct fork_handlers *it, enum moment moment) {
  if (!it) return;
  if (moment != BEFORE) notify(it->older, moment);
  if (it->at[moment]) it->at[moment]();
  if (moment == BEFORE) notify(it->older, moment);
}

// An installed program has a real `fork`.
WRAP(fork, void) {
  notify(__libc_fork_handlers, BEFORE);
  pid_t child = __assize_fork();
  return notify(__libc_fork_handlers, child ? IN_PARENT : IN_CHILD), child;
}

struct __jmp_buf_tag *__fork_begin(int copies_memory) {
  if (!__libc_is_script) return borrower.jump;
  if (copies_memory) notify(__libc_fork_handlers, BEFORE);
  struct parent *it = copies_memory ? reserve(sizeof *it) : &borrower;
  it->outer = parent, it->pid = getpid(), it->child = __assize_new_pid(), it->signals = 0;
  it->descriptors = __libc_descriptors, it->jobs = __assize_jobs, it->waiting = NULL;
  parent = it, resume = jump;
  return it->jump;
}

// Copies the stack, the data and the heaps, but not the copies of other parents. It must use no stack itself.
static void copy_memory(struct parent *it, int restores) {
  char *saved = it->memory;
  for (struct parent *above = it; above; above = above->outer) {
    char *from = above->outer ? above->outer->end : it->stack;
    size_t size = (char *)above - from;
    if (!restores) reserve(size);
    memcpy(restores ? from : saved, restores ? saved : from, size);
    saved += size;
  }
  __asm__ volatile("" ::: "memory");
}

pid_t __fork_child(void) {
  if (!__libc_is_script) return __wrap_fork();
  if (parent != &borrower) {
    parent->stack = __builtin_frame_address(0);
    copy_memory(parent, 0);
    reserve(-(uintptr_t)top % PAGESIZE);
    parent->end = top;
  }
  for (int fd = 0; fd < __libc_descriptors.used; fd++) __libc_descriptors.all[fd].is_own = 0;
  pid = parent->child, __assize_jobs = NULL;
  if (parent != &borrower) notify(__libc_fork_handlers, IN_CHILD);
  return 0;
}

pid_t __fork_end(void) {
  struct parent *it = parent;
  size_t size = sizeof(struct job) + (it->waiting ? it->waiting->size : 0);
  // Only the stack below the caller's frame survives. The margin covers that of `__fork_child`.
  struct job *job = memset(alloca(size + 256), 0, size);
  if (it->waiting) memcpy(job, it->waiting, size), free(it->waiting);
  else job->status = it->status, job->has_ended = 1;
  if (it != &borrower) copy_memory(it, 1), top = (char *)it;
  __libc_descriptors = it->descriptors, __assize_jobs = it->jobs;
  parent = it->outer, pid = it->pid, job->pid = it->child;
  unsigned signals = it->signals;
  // `malloc` may reuse the memory of `it`.
  __asm__ volatile("" ::: "memory");
  // The parent's next file must be newer than the child's last one.
  time(NULL);
  __assize_add_job(memcpy(malloc(size) ?: (abort(), NULL), job, size));
  for (; signals; signals &= signals - 1) raise(__builtin_ctz(signals));
  if (it != &borrower) notify(__libc_fork_handlers, IN_PARENT);
  return job->pid;
}

// An ancestor in this instance receives the signal when it continues.
WRAP(kill, pid_t target, int number) {
  for (struct parent *it = parent; it && (unsigned)number < 32; it = it->outer) {
    if (it->pid == target) return it->signals |= 1u << number, 0;
  }
  return __real_kill(target, number);
}

void __libc_end(int status) {
  if (!parent) __assize_exit_with(status);
  for (int fd = 0; fd < __libc_descriptors.used; fd++) {
    if (__libc_descriptors.all[fd].is_own) close(fd);
  }
  __assize_run_jobs(1);
  parent->status = status;
  resume(parent->jump, 1);
  abort();
}

void __assize_become(struct job *job) {
  __assize_try_job(job, !!parent);
  int status = job->status;
  if (job->has_ended) free(job);
  else parent->waiting = job;
  __libc_end(status);
}

_Noreturn void __real___wasi_proc_exit(int);

void __wrap___wasi_proc_exit(int code) {
  if (parent) __libc_end((code & 255) << 8);
  __real___wasi_proc_exit(code);
}
