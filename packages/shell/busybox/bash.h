// A part of shell/ash.c. Under the name `bash`, the shell gives the result of Bash, or ends the script.
static void expandarg(union node *, struct arglist *, int flag);

static int is_bash(void) { return *applet_name == 'b'; }

static void refuse_for_bash(const char *feature) {
  if (!is_bash()) return;
  assize_miss_feature(feature);
  ash_msg("this is not GNU Bash, and lacks %s", feature);
  // An ordinary error would end only a builtin.
  exitstatus = 2, raise_exception(EXEXIT);
}

// `name` ends at `=` or at a NUL.
static void refuse_if_listed(const char *name, const char *list) {
  size_t length = strcspn(name, "=");
  for (; *list; list += strlen(list) + 1) {
    if (strlen(list) == length && !strncmp(list, name, length)) refuse_for_bash(list);
  }
}

// A missing command only fails, so the script would go on.
static void refuse_command_of_bash(const char *name) {
  if (is_prefixed_with(endofname(name), "+=")) refuse_for_bash("+=");
  if (endofname(name) > name && *endofname(name) == '[' && strstr(name, "]=")) refuse_for_bash("arrays");
  refuse_if_listed(name, "builtin\0caller\0compgen\0complete\0coproc\0declare\0dirs\0disown\0enable\0mapfile\0popd\0"
                         "pushd\0readarray\0shopt\0time\0typeset\0");
}

// BASH_VERSION is not listed, because its absence makes a script choose portable code.
static void refuse_variable_of_bash(const char *name) {
  refuse_if_listed(name, "BASH\0BASHOPTS\0BASHPID\0BASH_COMMAND\0BASH_LINENO\0BASH_REMATCH\0BASH_SOURCE\0BASH_SUBSHELL\0"
                         "BASH_VERSINFO\0EUID\0GROUPS\0HOSTTYPE\0MACHTYPE\0OSTYPE\0PIPESTATUS\0SECONDS\0SHELLOPTS\0SRANDOM\0UID\0");
}

// Returns 1 if an option before the first operand has one of some letters.
static int has_option(char **argv, const char *letters) {
  while (*++argv && **argv == '-' && strcmp(*argv, "--")) {
    if (strpbrk(*argv, letters)) return 1;
  }
  return 0;
}

// An unknown option only fails, or is taken for an operand.
static void refuse_option_of_bash(char **argv) {
  static const char *const OPTIONS[][3] = {
      {"export", "f", "export -f"},      {"local", "Aagilnrux", "options of local"}, {"printf", "v", "printf -v"},
      {"read", "Naei", "this form of read"}, {"readonly", "Aaf", "options of readonly"}, {"type", "Paft", "options of type"},
  };
  for (int n = 0; n < ARRAY_SIZE(OPTIONS); n++) {
    if (!strcmp(*argv, OPTIONS[n][0]) && has_option(argv, OPTIONS[n][1])) refuse_for_bash(OPTIONS[n][2]);
  }
  if (!strcmp(*argv, "printf") && argv[1] && strstr(argv[1], "%q")) refuse_for_bash("%q");
}

// `operand` follows the operator of a substitution.
static void refuse_substitution_of_bash(const char *name, int subtype, const char *operand) {
  if ((*name == '@' || *name == '*') && subtype >= VSTRIMRIGHT) refuse_for_bash("operations on each of $@");
  if (subtype == VSREPLACE && (*operand == '#' || *operand == '%')) refuse_for_bash("${A/#} and ${A/%}");
  for (const char *value = subtype == VSSUBSTR ? lookupvar(name) : NULL; value && *value; value++) {
    if (*value & 128) refuse_for_bash("${A:N} for text other than ASCII");
  }
}

// Returns the end of the character, the quoted text or the substitution at which a parsed word continues.
static const char *after_unit(const char *at) {
  unsigned char first = *at++, last = first == CTLQUOTEMARK ? CTLQUOTEMARK : first == CTLARI ? CTLENDARI : 0;
  if (first == CTLESC) return at + !!*at;
  if (first == CTLVAR) {
    if ((*at & VSTYPE) != VSNORMAL) last = CTLENDVAR;
    at = strchr(at + 1, '=') + 1;
  }
  while (last && *at && (unsigned char)*at != last) at = after_unit(at);
  return at + (last && *at);
}

// Returns the closing brace, or the next comma if wanted, that belongs to an open brace before `at`.
static const char *end_of_item(const char *at, int stops_at_comma) {
  for (int depth = 0; *at; at = after_unit(at)) {
    if (!depth && (*at == '}' || (*at == ',' && stops_at_comma))) return at;
    depth += (*at == '{') - (*at == '}');
  }
  return NULL;
}

// A word with a pair of braces.
struct braces { const union node *word; const char *open, *close; struct arglist *results; int flag; };

// Expands the word that has `item` in place of the braces. The item is a part of the word, or has no commands.
static void expand_with(const struct braces *it, const char *item, size_t length) {
  const char *text = it->word->narg.text;
  union node *word = stzalloc(sizeof(struct narg));
  word->narg.text = stalloc(strlen(text) + length + 1);
  strcpy(mempcpy(mempcpy(word->narg.text, text, it->open - text), item, length), it->close + 1);
  // Each substituted command has a marker in the text, and an entry in a list.
  struct nodelist *command = it->word->narg.backquote, **link = &word->narg.backquote;
  for (const char *at = text; command && *at; at++) {
    unsigned char code = *at;
    if (code == CTLESC || code == CTLVAR) at++;
    if (code != CTLBACKQ && code != CTLTOPROC && code != CTLFROMPROC) continue;
    if (at < it->open || at > it->close || (at >= item && at < item + length)) {
      *link = stzalloc(sizeof **link);
      (*link)->n = command->n;
      link = &(*link)->next;
    }
    command = command->next;
  }
  expandarg(word, it->results, it->flag);
}

static int has_leading_zero(const char *number) { return number[*number == '-'] == '0' && isdigit(number[(*number == '-') + 1]); }

// Expands `{1..9}`, `{a..z}` or `{00..10..2}`. Returns 0 for other braces.
static int expand_sequence(const struct braces *it) {
  char text[80], from[24], to[24], item[32], *end = text;
  long long first, last, step = 1;
  int used = 0, more = 0;
  if (it->close - it->open > sizeof text) return 0;
  for (const char *at = it->open + 1; at < it->close; at++) *end++ = *at;
  *end = 0;
  if (sscanf(text, "%23[^.]..%23[^.]%n..%lld%n", from, to, &used, &step, &more) < 2 || text[more ?: used]) return 0;
  int has_letters = isalpha(*from) && isalpha(*to) && !from[1] && !to[1];
  if (has_letters) first = *from, last = *to;
  else if ((first = strtoll(from, &end, 10), *end) || (last = strtoll(to, &end, 10), *end)) return 0;
  int width = has_leading_zero(from) || has_leading_zero(to) ? MAX(strlen(from), strlen(to)) : 0;
  step = (llabs(step) ?: 1) * (first <= last ? 1 : -1);
  for (long long count = (last - first) / step, done = 0; done <= count; done++) {
    long long value = first + done * step;
    expand_with(it, item, has_letters ? sprintf(item, "%c", (int)value) : sprintf(item, "%0*lld", width, value));
  }
  return 1;
}

// Expands the first pair of braces, and then each resulting word. Returns 0 if the word has none.
static int expand_braces(const union node *word, struct arglist *results, int flag) {
  for (const char *at = word->narg.text; is_bash() && *at; at = after_unit(at)) {
    struct braces it = {word, at, *at == '{' ? end_of_item(at + 1, 0) : NULL, results, flag};
    if (!it.close) continue;
    if (end_of_item(at + 1, 1) == it.close) {
      if (expand_sequence(&it)) return 1;
      continue;
    }
    for (const char *end; at < it.close; at = end) {
      end = end_of_item(at + 1, 1);
      expand_with(&it, at + 1, end - at - 1);
    }
    return 1;
  }
  return 0;
}

// Expands the words after `[[`, which are not split and match no files. Quotes make a part of a pattern literal.
static void expand_condition(union node *word, struct arglist *results) {
  for (const char *previous = ""; word; previous = word->narg.text, word = word->narg.next) {
    int is_pattern = !strcmp(previous, "=") || !strcmp(previous, "==") || !strcmp(previous, "!=");
    if (!strcmp(previous, "=~") && strpbrk(word->narg.text, (char[]){CTLESC, CTLQUOTEMARK, 0})) {
      refuse_for_bash("quotes after =~");
    }
    struct strlist **result = results->lastp;
    expandarg(word, results, EXP_TILDE | (is_pattern ? EXP_CASE : 0));
    if (is_pattern) preglob((*result)->text, 0);
  }
}
