// Reads a module or a component, and the names of its imports and exports. Any error ends the program.
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct {
  const uint8_t *data;
  size_t size;
} Bytes;

typedef struct {
  char **items;
  size_t count;
} Names;

typedef struct {
  Bytes bytes;
  bool is_component;
  // An import of a plain module has the form `MODULE.NAME`.
  Names imports;
  // Only those of a component.
  Names exports;
} Module;

_Noreturn void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
char *formatted(const char *format, ...) __attribute__((format(printf, 1, 2)));
void append(Names *names, char *name);
// Returns the last component of a path.
const char *file_name(const char *path);
Bytes read_file(const char *path);
Module read_module(const char *path);
