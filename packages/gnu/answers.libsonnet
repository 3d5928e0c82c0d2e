// Lets the installed shell and make go on with a variable that the user grants during the run. These edits follow those
// of ../shell. Builds withhold nothing, so their own shell and make do without them.
//
// A script's value for a withheld variable is exported, as it would be natively. A child would otherwise ask for the
// user's value.
local declarations = |||
  char *assize_ask_variable(const char *name, size_t length);
  int assize_is_withheld(const char *name, size_t length);
|||;
local importing(name) = 'void assize_import_variables(const char *); assize_import_variables(%s);' % name;

{
  busybox: {
    'shell/ash.c'+: [
      ['static const char *FAST_FUNC lookup_for_script(', declarations + |||
        static struct var *setvareq(char *s, int flags);
        static void take_variables(const char *name, size_t length) {
          for (char *entry; (entry = assize_ask_variable(name, length));)
            if (*endofname(entry) == '=' && !lookupvar(entry)) setvareq(entry, VEXPORT | VTEXTFIXED);
        }
        static const char *FAST_FUNC lookup_for_script(
      |||],
      ['assize_miss_variable(name, endofname(name) - name);', 'take_variables(name, endofname(name) - name), value = lookupvar(name);'],
      ['assize_miss_variable("", 0);', 'take_variables("", 0);'],
      ['\t\t\tgoto out_free;\n', '\t\t\tgoto out_free;\n\t\tif (assize_is_withheld(s, endofname(s) - s)) flags |= VEXPORT;\n'],
    ],
    'coreutils/env.c'+: [['assize_miss_variable("", 0);', importing('""')]],
    'coreutils/printenv.c'+: [
      ['char **e = environ; assize_miss_variable("", 0);', importing('""') + ' char **e = environ;'],
      ['if (!(env = getenv(arg))) assize_miss_variable(arg, strlen(arg));', importing('arg') + ' env = getenv(arg);'],
    ],
  },

  make: {
    'src/variable.c'+: [
      ['struct variable *\ndefine_variable_in_set (', declarations + |||
        int take_variables (const char *name, size_t length) {
          int has_taken = 0;
          for (char *entry; (entry = assize_ask_variable (name, length)); has_taken = 1) {
            size_t end = strcspn (entry, "=");
            if (strncmp (entry, "SHELL=", 6)) define_variable_global (entry, end, entry + end + 1, o_env, 1, NILF)->export = v_export;
          }
          return has_taken;
        }
        static void export_if_withheld (struct variable *v) {
          int is_from_script = v->origin == o_file || v->origin == o_override;
          if (is_from_script && strcmp (v->name, "SHELL") && assize_is_withheld (v->name, v->length)) v->export = v_export;
        }
        struct variable *define_variable_in_set (
      |||],
      ['          v->recursive = recursive;\n        }', '          v->recursive = recursive; export_if_withheld (v);\n        }'],
      ['  v->exportable = 1;', '  export_if_withheld (v); v->exportable = 1;'],
      ['if (length) assize_miss_variable (name, length);', 'if (length && take_variables (name, length)) return lookup_variable (name, length);'],
      ['assize_miss_variable (name, length);', 'take_variables (name, length);'],
      ['assize_miss_variable ("", 0);', 'take_variables ("", 0);'],
    ],
    'src/expand.c'+: [['  if (!set)\n    return assize_miss_variable (name, length), ', |||
      int take_variables (const char *, size_t);
      if (!set && take_variables (name, length))
        for (set = current_variable_set_list; set->next;) set = set->next;
      if (!set) return
    |||]],
  },
}
