// Fails if a module imports something that its host lacks. The first pattern that matches an import decides:
// an empty advice allows the import. An import without a pattern is allowed too.
// usage: imports MODULE [PATTERN ADVICE]...
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "module.h"

#define SHOWN_MAX 5

static const char *advice_for(const char *import, char **rules) {
  for (; *rules; rules += 2)
    if (fnmatch(rules[0], import, 0) == 0) return rules[1];
  return "";
}

// Reports the imports that have this advice. Returns whether there are any.
static bool report(const char *path, Names imports, char **rules, const char *advice) {
  size_t count = 0;
  for (size_t index = 0; index < imports.count; index++) {
    if (strcmp(advice_for(imports.items[index], rules), advice) != 0 || ++count > SHOWN_MAX) continue;
    if (count == 1) fprintf(stderr, "`%s` cannot load, because it imports:\n", file_name(path));
    fprintf(stderr, "  %.200s\n", imports.items[index]);
  }
  if (count > SHOWN_MAX) fprintf(stderr, "  and %zu more\n", count - SHOWN_MAX);
  if (count > 0) fprintf(stderr, "%s\n", advice);
  return count > 0;
}

int main(int count, char **arguments) {
  if (count % 2 != 0) fail("usage: imports MODULE [PATTERN ADVICE]...");
  char *path = arguments[1], **rules = arguments + 2;
  Module module = read_module(path);
  // The encoder of a component has already refused any import that its world lacks.
  if (module.is_component) return 0;
  // The first advice is the most specific one, and following it often removes the other imports too.
  for (char **rule = rules; *rule; rule += 2)
    if (*rule[1] && report(path, module.imports, rules, rule[1])) return 1;
}
