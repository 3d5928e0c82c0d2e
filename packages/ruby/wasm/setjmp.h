// `setjmp` and `longjmp`. See runtime.c.
#pragma once
#include <stdbool.h>
#include <stddef.h>

// Runs `body`, and `handler` after each jump to a target. It is faster than `setjmp`, so the interpreter uses it.
struct rb_wasm_try_catch {
  void (*body)(void *), (*handler)(void *);
  void *context, *stack_pointer;
};

typedef struct {
  // The innermost active `rb_wasm_try_catch` of the fiber, if there is one.
  struct rb_wasm_try_catch *root;
  // The size of all frames between `root` and `setjmp`, and the innermost of them.
  size_t size;
  char frames[512];
  int value;
} jmp_buf;

__attribute__((returns_twice)) int _rb_wasm_setjmp(jmp_buf *target);
// Not `noreturn`, because the caller unwinds after it returns.
void rb_wasm_longjmp(jmp_buf *target, int value);
#define setjmp(target) _rb_wasm_setjmp(&(target))
#define longjmp(target, value) (rb_wasm_longjmp(&(target), value), __builtin_unreachable())

#define rb_wasm_try_catch_init(self, ...) (*(self) = (struct rb_wasm_try_catch){__VA_ARGS__})
void rb_wasm_try_catch_loop_run(struct rb_wasm_try_catch *self, jmp_buf *target);
