// Tries each alignment and length at the very end of the memory, and more streams than there are buffers.
#include <assert.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <string.h>

static void check_strings(char *text, int size) {
  char copy[64];
  memset(text - 16, 0, 16);
  memset(text, 'a', size);
  memset(copy, 'a', size);
  assert(!memchr(text, 0, size) && !memcmp(text, copy, size));
  for (int at = 0; at < size; at++) {
    text[at] = 0;
    assert(strlen(text) == at && memcmp(text, copy, size) < 0 && !memcmp(text, copy, at));
    text[at] = '\xff';
    assert(memchr(text, -1, -1) == text + at && !memchr(text, 0xff, at) && memcmp(text, copy, size) > 0);
    text[at] = 'a';
  }
}

static void check_streams(void) {
  FILE *files[10];
  for (int n = 0; n < 10; n++) files[n] = fopen((char[]){'a' + n, 0}, "w+");
  assert(__fbufsize(files[5]) == 32768 && __fbufsize(files[8]) == BUFSIZ);
  for (int i = 0; i < 700000; i++) putc(i % 251, files[i % 10]);
  for (int n = 0; n < 10; n++) rewind(files[n]);
  for (int i = 0; i < 700000; i++) assert(getc(files[i % 10]) == i % 251);
  for (int n = 0; n < 10; n++) assert(getc(files[n]) == EOF && !fclose(files[n]));
}

int main(void) {
  char *end = (char *)((__builtin_wasm_memory_grow(0, 1) + 1) << 16);
  for (int size = 0; size <= 64; size++) {
    for (int gap = 0; gap < 16; gap++) check_strings(end - gap - size, size);
  }
  check_streams(), check_streams();
  puts("passed");
}
