// `setjmp`, fibers and the garbage collector's view of local variables, on top of Binaryen's Asyncify.
//
// Asyncify lets functions unwind: each one appends its local variables to a buffer, and returns. When the outermost
// function is called again to rewind, they take the frames from the end of the buffer, and continue.
//
// Ruby's own version of this file has buffers of 6 KiB, so it traps in deep calls. It also leaks stack with each
// exception, and hides the variables of suspended fibers from the garbage collector.
//
// Asyncify does not change the functions that call its imports, so they must have no variables in memory.
#include <string.h>
#include "wasm/fiber.h"
#include "wasm/machine.h"
#include "wasm/setjmp.h"

#define ASYNCIFY(name) __attribute__((import_module("asyncify"), import_name(#name))) void name
ASYNCIFY(start_unwind)(void *buffer);
ASYNCIFY(stop_unwind)(void);
ASYNCIFY(start_rewind)(void *buffer);
ASYNCIFY(stop_rewind)(void);

// The reason for the present unwinding or rewinding, and its arguments.
static enum request { NONE, CAPTURE, JUMP, SCAN, SWITCH } request;
static jmp_buf *jump;
static rb_wasm_fiber_context *suspended, *running;

// A jump may restore more than it has unwound, so there is a margin before the frames.
static _Alignas(16) struct { char margin[sizeof jump->frames], frames[16 << 20]; } space;
static struct { char *top, *end; } buffer;
static size_t unwound;

// Starts to unwind. When the caller is called again, stops rewinding and returns the request that was served.
__attribute__((always_inline)) static inline enum request submit(enum request wanted) {
  enum request served = request;
  if (served == NONE) {
    request = wanted;
    buffer.top = space.frames;
    buffer.end = space.frames + sizeof space.frames;
    start_unwind(&buffer);
  } else {
    stop_rewind();
    request = NONE;
  }
  return served;
}

// Stops unwinding at `root`, serves the request, and starts to rewind.
__attribute__((noinline)) static void serve(struct rb_wasm_try_catch *root) {
  stop_unwind();
  unwound = buffer.top - space.frames;
  if (request == CAPTURE) {
    jump->root = root;
    jump->size = unwound;
    memcpy(jump->frames, space.frames, sizeof jump->frames);
  } else if (request == JUMP) {
    // Only the frame that called `setjmp` has changed since then. Those of its callers were just unwound again.
    // That frame must fit into `jump->frames`. With -O2, the interpreter's frames have at most 216 bytes.
    memcpy(buffer.top - jump->size, jump->frames, jump->size < sizeof jump->frames ? jump->size : sizeof jump->frames);
  } else if (request == SWITCH) {
    suspended->frames = realloc(suspended->frames, suspended->size = unwound);
    if (!suspended->frames) abort();
    memcpy(suspended->frames, space.frames, unwound);
    if (!running->is_started) {
      running->is_started = true;
      request = NONE;
      return;
    }
    memcpy(space.frames, running->frames, running->size);
    buffer.top = space.frames + running->size;
    running->size = 0;
  }
  start_rewind(&buffer);
}

// setjmp_core.S calls this function, and then restores the stack pointer.
int _rb_wasm_setjmp_internal(jmp_buf *target) {
  jump = target;
  return submit(CAPTURE) == JUMP ? target->value : 0;
}

void rb_wasm_longjmp(jmp_buf *target, int value) {
  jump = target;
  target->value = value;
  submit(JUMP);
}

void rb_wasm_swapcontext(rb_wasm_fiber_context *from, rb_wasm_fiber_context *to) {
  if (request == NONE) suspended = from, running = to;
  submit(SWITCH);
}

void rb_wasm_scan_locals(rb_wasm_scan_func scan) {
  if (submit(SCAN) == SCAN) scan(space.frames, space.frames + unwound);
}

// Also serves `setjmp` and `longjmp` for the functions that it calls, so that their cost does not grow with the stack.
void rb_wasm_try_catch_loop_run(struct rb_wasm_try_catch *self, jmp_buf *target) {
  if (request == NONE) {
    target->root = self;
    self->stack_pointer = rb_wasm_get_stack_pointer();
  }
  for (;;) {
    self->body(self->context);
    if (request == JUMP && jump == target) {
      // With `stop_unwind`, Asyncify would assume that the callers never unwind.
      stop_rewind();
      request = NONE;
      rb_wasm_set_stack_pointer(self->stack_pointer);
      self->body = self->handler;
    } else if (request == CAPTURE || (request == JUMP && jump->root == self)) {
      serve(self);
    } else {
      return;
    }
  }
}

int rb_wasm_rt_start(int (*main)(int, char **), int argc, char **argv) {
  for (int status = 0;; serve(NULL)) {
    if (running && running->entry) running->entry(running->first, running->second);
    else status = main(argc, argv);
    if (request == NONE) return status;
    // `serve` does this too, but the call keeps Asyncify from changing this function.
    stop_unwind();
  }
}

void *rb_wasm_stack_get_base(void) {
  extern char __stack_high;
  return &__stack_high;
}
