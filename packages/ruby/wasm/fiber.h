// Fibers. See runtime.c.
#pragma once
#include <stdbool.h>
#include <stdlib.h>

typedef struct {
  // Null for the main fiber.
  void (*entry)(void *, void *);
  void *first, *second;
  bool is_started;
  // The frames of a suspended fiber.
  char *frames;
  size_t size;
} rb_wasm_fiber_context;

#define rb_wasm_init_context(fiber, ...) (*(fiber) = (rb_wasm_fiber_context){__VA_ARGS__})
void rb_wasm_swapcontext(rb_wasm_fiber_context *from, rb_wasm_fiber_context *to);
