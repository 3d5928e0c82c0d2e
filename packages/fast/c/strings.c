// Searches 16 bytes at a time. Aligned loads never cross the end of the memory.
#include <stdint.h>
#include <string.h>
#include <wasm_simd128.h>

static unsigned matches(uintptr_t block, int byte) {
  return wasm_i8x16_bitmask(wasm_i8x16_eq(wasm_v128_load((void *)block), wasm_i8x16_splat(byte)));
}

// Returns the offset of the first match, or at least `size`.
static inline size_t find(uintptr_t start, int byte, size_t size) {
  unsigned found = matches(start & ~15, byte) >> (start & 15);
  if (found) return __builtin_ctz(found);
  for (size_t at = 16 - (start & 15); at < size; at += 16) {
    if ((found = matches(start + at, byte))) return at + __builtin_ctz(found);
  }
  return size;
}

__attribute__((weak)) void *memchr(const void *start, int byte, size_t size) {
  size_t at = size ? find((uintptr_t)start, byte, size) : 0;
  return at < size ? (char *)start + at : NULL;
}

__attribute__((weak)) size_t strlen(const char *text) { return find((uintptr_t)text, 0, SIZE_MAX); }

__attribute__((weak)) int memcmp(const void *left, const void *right, size_t size) {
  const unsigned char *a = left, *b = right;
  for (; size >= 16; a += 16, b += 16, size -= 16) {
    unsigned differing = wasm_i8x16_bitmask(wasm_i8x16_ne(wasm_v128_load(a), wasm_v128_load(b)));
    if (differing) return a[__builtin_ctz(differing)] - b[__builtin_ctz(differing)];
  }
  for (; size; a++, b++, size--) {
    if (*a != *b) return *a - *b;
  }
  return 0;
}
