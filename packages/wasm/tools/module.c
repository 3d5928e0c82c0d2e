#define _GNU_SOURCE
#include "module.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

// The largest module that the JavaScript interface of WebAssembly accepts.
#define FILE_BYTES_MAX (1 << 30)
#define NAME_BYTES_MAX 100000
#define NAMES_MAX 1000000

enum { MODULE_IMPORTS = 2, COMPONENT_IMPORTS = 10, COMPONENT_EXPORTS = 11 };

// The file that errors name.
static const char *current;

void fail(const char *format, ...) {
  va_list values;
  va_start(values, format);
  vfprintf(stderr, format, values);
  fputc('\n', stderr);
  exit(1);
}

char *formatted(const char *format, ...) {
  va_list values;
  va_start(values, format);
  char *text;
  if (vasprintf(&text, format, values) < 0) fail("out of memory");
  va_end(values);
  return text;
}

void append(Names *names, char *name) {
  if (names->count == NAMES_MAX) fail("more than %d names", NAMES_MAX);
  // The capacity is the next power of two.
  if ((names->count & (names->count - 1)) == 0) {
    names->items = realloc(names->items, (2 * names->count + 1) * sizeof name);
    if (!names->items) fail("out of memory");
  }
  names->items[names->count++] = name;
}

const char *file_name(const char *path) {
  const char *slash = strrchr(path, '/');
  return slash ? slash + 1 : path;
}

Bytes read_file(const char *path) {
  struct stat status;
  if (stat(path, &status) != 0) fail("cannot read `%s`: %s", file_name(path), strerror(errno));
  if (!S_ISREG(status.st_mode)) fail("`%s` is not a file", file_name(path));
  if (status.st_size > FILE_BYTES_MAX) fail("`%s` is larger than 1 GiB", file_name(path));
  size_t size = status.st_size;
  uint8_t *data = malloc(size + 1);
  FILE *file = fopen(path, "rb");
  if (!data || !file || fread(data, 1, size, file) != size) fail("cannot read `%s`: %s", file_name(path), strerror(errno));
  fclose(file);
  return (Bytes){data, size};
}

static _Noreturn void unreadable(const char *cause) { fail("cannot read the module `%s`: %s", current, cause); }

static Bytes take(Bytes *rest, uint64_t size) {
  if (size > rest->size) unreadable("it is cut short");
  Bytes part = {rest->data, size};
  *rest = (Bytes){rest->data + size, rest->size - size};
  return part;
}

static uint8_t byte(Bytes *rest) { return *take(rest, 1).data; }

static uint64_t number(Bytes *rest) {
  uint64_t value = 0;
  for (int shift = 0; shift < 64; shift += 7) {
    uint8_t next = byte(rest);
    value |= (uint64_t)(next & 0x7f) << shift;
    if (next < 0x80) return value;
  }
  unreadable("a number is too long");
}

static char *name(Bytes *rest) {
  Bytes text = take(rest, number(rest));
  if (text.size > NAME_BYTES_MAX) unreadable("a name is too long");
  return formatted("%.*s", (int)text.size, text.data);
}

static void skip_value_type(Bytes *rest) {
  uint8_t type = byte(rest);
  // A typed reference names the type that it refers to.
  if (type == 0x63 || type == 0x64) number(rest);
}

static void skip_limits(Bytes *rest) {
  enum { HAS_MAXIMUM = 1, HAS_PAGE_SIZE = 8 };
  uint8_t flags = byte(rest);
  number(rest);
  if (flags & HAS_MAXIMUM) number(rest);
  if (flags & HAS_PAGE_SIZE) number(rest);
}

static char *module_import(Bytes *rest) {
  enum { FUNCTION, TABLE, MEMORY, GLOBAL, TAG };
  char *module = name(rest), *field = name(rest);
  switch (byte(rest)) {
    case FUNCTION: number(rest); break;
    case TABLE: skip_value_type(rest), skip_limits(rest); break;
    case MEMORY: skip_limits(rest); break;
    case GLOBAL: skip_value_type(rest), byte(rest); break;
    case TAG: byte(rest), number(rest); break;
    default: unreadable("an import has an unknown kind");
  }
  return formatted("%s.%s", module, field);
}

enum { SORT_CORE, SORT_FUNCTION, SORT_VALUE, SORT_TYPE, SORT_COMPONENT, SORT_INSTANCE };

static char *component_name(Bytes *rest) {
  if (byte(rest) > 1) unreadable("a name has an unknown form");
  return name(rest);
}

static uint8_t component_sort(Bytes *rest) {
  uint8_t sort = byte(rest);
  if (sort > SORT_INSTANCE) unreadable("an import or an export has an unknown kind");
  if (sort == SORT_CORE) byte(rest);
  return sort;
}

static void skip_component_type(Bytes *rest) {
  uint8_t sort = component_sort(rest);
  if (sort == SORT_VALUE) byte(rest);
  bool is_new_resource = sort == SORT_TYPE && byte(rest) == 1;
  if (!is_new_resource) number(rest);
}

static char *component_import(Bytes *rest) {
  char *imported = component_name(rest);
  skip_component_type(rest);
  return imported;
}

static char *component_export(Bytes *rest) {
  char *exported = component_name(rest);
  component_sort(rest), number(rest);
  if (byte(rest)) skip_component_type(rest);
  return exported;
}

static void read_names(Bytes section, char *(*read_entry)(Bytes *), Names *names) {
  for (uint64_t left = number(&section); left > 0; left--) append(names, read_entry(&section));
  if (section.size > 0) unreadable("a section is longer than its entries");
}

Module read_module(const char *path) {
  current = file_name(path);
  Module module = {.bytes = read_file(path)};
  Bytes rest = module.bytes;
  if (rest.size < 8 || memcmp(take(&rest, 4).data, "\0asm", 4) != 0) fail("`%s` is not a WebAssembly module", current);
  const uint8_t *version = take(&rest, 4).data;
  module.is_component = memcmp(version, "\x0d\0\1\0", 4) == 0;
  if (!module.is_component && memcmp(version, "\1\0\0\0", 4) != 0) unreadable("its format has an unknown version");
  while (rest.size > 0) {
    uint8_t id = byte(&rest);
    Bytes section = take(&rest, number(&rest));
    if (!module.is_component && id == MODULE_IMPORTS) read_names(section, module_import, &module.imports);
    if (module.is_component && id == COMPONENT_IMPORTS) read_names(section, component_import, &module.imports);
    if (module.is_component && id == COMPONENT_EXPORTS) read_names(section, component_export, &module.exports);
  }
  return module;
}
