#include "libbb.h"

char convert_case(char character, char modes[2]) {
  char mode = modes[1] ?: modes[0] | 32;
  modes[1] = 0;
  if (mode != 'u' && mode != 'l') return character;
  if (character & 128) bb_simple_error_msg_and_die("can change the case only of ASCII");
  return mode == 'u' ? toupper(character) : tolower(character);
}

char *from_emacs(const char *pattern) {
  char *result = xzalloc(2 * strlen(pattern) + 1), *next = result;
  while (*pattern) {
    size_t length = *pattern == '\\' && pattern[1] ? 2 : 1;
    const char *close = *pattern == '[' && pattern[1] ? strchr(pattern + 2 + (pattern[1] == '^' && pattern[2]), ']') : NULL;
    if (close) length = close - pattern + 1;
    // The two syntaxes give these characters opposite meanings.
    int is_operator = !close && strchr("+?", pattern[length - 1]);
    next = is_operator ? mempcpy(next, (char[]){'\\', pattern[length - 1]} + length - 1, 3 - length) : mempcpy(next, pattern, length);
    pattern += length;
  }
  return result;
}

void check_day(const struct tm *given) {
  struct tm noon = {.tm_year = given->tm_year, .tm_mon = given->tm_mon, .tm_mday = given->tm_mday, .tm_hour = 12};
  if (timegm(&noon), noon.tm_mday != given->tm_mday) bb_simple_error_msg_and_die("invalid date");
}

void format_date(char *to, size_t size, const char *format, const struct tm *time) {
  if (!strftime(to, size, format, time) && *format) bb_error_msg_and_die("unsupported format '%s'", format);
}

const char *with_unit(unsigned long long bytes) {
  if (bytes < 1024) return utoa(bytes);
  unsigned long long unit = 1024;
  const char *letter = "KMGTPE";
  for (; (bytes - 1) / unit >= 1023; letter++) unit *= 1024;
  unsigned tenths = (bytes * 10 - 1) / unit + 1;
  return auto_string(tenths < 100 ? xasprintf("%u.%u%c", tenths / 10, tenths % 10, *letter) : xasprintf("%u%c", (tenths + 9) / 10, *letter));
}

int owner_id(const char *name, int is_group) {
  extern int __assize_has_system;
  if (!__assize_has_system || !strcmp(name, "root")) return 0;
  int own = is_group ? getegid() : geteuid();
  return strcmp(name, is_group ? get_cached_groupname(own) : get_cached_username(own)) ? xatou(name) : own;
}
