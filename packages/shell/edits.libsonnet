// The changes to the sources of BusyBox, by file.

// Only the lookups of a script count, and not those of the shell's own settings. A local variable hides the caller's.
local variablesOfShell = [
  ['static void\nreinit_unicode_for_ash(void)', |||
    static const char *FAST_FUNC lookup_for_script(const char *name) {
      const char *value = lookupvar(name);
      struct var *entry = value ? NULL : *findvar(name);
      if (!value && !(entry && entry->flags & VSTRFIXED)) assize_miss_variable(name, endofname(name) - name);
      return value;
    }
    static void reinit_unicode_for_ash(void)
  |||],
  ['p = lookupvar(name);\n value:', 'if (!(p = lookup_for_script(name)) && subtype == VSNORMAL) refuse_variable_of_bash(name);\n value:'],
  ['math_state.lookupvar = lookupvar;', 'math_state.lookupvar = lookup_for_script;'],
  ['home = lookupvar("HOME");', 'home = lookup_for_script("HOME");'],
  ['dest = bltinlookup("HOME");', 'dest = lookup_for_script("HOME");'],
  ['unsetvar(*ap);', 'unsetvar(*ap); assize_unset_variable(*ap);'],
  ['\tep = listvars(on, off,', '\tif (!(on & VREADONLY)) assize_miss_variable("", 0);\n\tep = listvars(on, off,'],
];

// The calls of busybox/bash.h.
local bash = [
  ['static NOINLINE ssize_t\nvarvalue(', '#include "bash.h"\nstatic NOINLINE ssize_t\nvarvalue('],
  ['\targbackq = arg->narg.backquote;', '\tif (flag & EXP_FULL && expand_braces(arg, arglist, flag)) return;\n\targbackq = arg->narg.backquote;'],
  ['\t\tfor (; argp; argp = argp->narg.next)\n\t\t\texpandarg(', |||
    if (is_bash() && !strcmp(arglist.list->text, "[[")) expand_condition(argp, &arglist);
    else for (; argp; argp = argp->narg.next) expandarg(
  |||],
  ['\t\tash_msg("%s: %s", name, errmsg(e, "not found"));', '\t\trefuse_command_of_bash(name); ash_msg("%s: %s", name, errmsg(e, "not found"));'],
  ['if (iflag && funcline == 0 && argc > 0)', 'if ((is_bash() || (iflag && funcline == 0)) && argc > 0)'],
  ['\t\tstatus = (*cmd->builtin)(argc, argv);', |||
    {
      refuse_option_of_bash(argv), status = (*cmd->builtin)(argc, argv);
      if (status > 1 && !strcmp(*argv, "[[")) refuse_for_bash("this form of [[ ]]");
    }
  |||],
  ['\n again:\n\tvarlen = varvalue(', '\n\tif (!(flag & EXP_DISCARD)) refuse_substitution_of_bash(var, subtype, p);\n again:\n\tvarlen = varvalue('],
  ['static void FAST_FUNC\nevalbackcmd(', 'static void refuse_for_bash(const char *);\nstatic void FAST_FUNC\nevalbackcmd('],
  ['\tresult->jp = NULL;', '\tresult->jp = NULL; if (n && n->type == NCMD && !n->ncmd.args && n->ncmd.redirect) refuse_for_bash("$(<FILE)");'],
  ['\tp = strchr(C_escapes, c);', |||
    if (c == 'e' || c == 'E') return '\033';
    if (c == 'u' || c == 'U' || c == 'c') refuse_for_bash("this escape in $''");
    p = strchr(C_escapes, c);
  |||],
  ['raise_error_syntax("bad substitution");', '{ refuse_for_bash("this form of ${}"); raise_error_syntax("bad substitution"); }'],
  ['\t\tn1->type = NSUBSHELL;', "\t\tif (pgetc() == '(') refuse_for_bash(\"(( ))\");\n\t\tpungetc(); n1->type = NSUBSHELL;"],
  ['\t\t\t*rpp = n = redirnode;', '\t\t\tif (double_brackets_flag) refuse_for_bash("< and > in [[ ]]");\n\t\t\t*rpp = n = redirnode;'],
  ["\t\t\tUSTPUTC('$', out);", "\t\t\t{ if (c == '[') refuse_for_bash(\"$[ ]\"); if (c == '\"' && synstack->syntax == BASESYNTAX) refuse_for_bash(\"translated strings\"); USTPUTC('$', out); }"],
];

{
  'shell/ash.c': [
    // The caller forks. A child's errors must not unwind that frame, so it gets a handler of its own.
    ['\tpid = fork();', '\tpid = forked;'],
    ['\nforkshell(struct', '\n(forkshell)(struct'],
    ['static int forkshell(struct job *, union node *, int);', |||
      static int (forkshell)(struct job *, union node *, int), forked;
      static void exitreset(void);
      #define forkshell(...) ({ \
        struct jmploc *handler = alloca(sizeof *handler); \
        if (!(forked = fork())) { \
          if (setjmp(handler->loc)) exitreset(), exitshell(); \
          exception_handler = handler; \
        } \
        forkshell(__VA_ARGS__); })
    |||],
    // A trap for ERR must know the line of a pipeline, and the file that `.` is reading.
    ['pipelen++;', 'if (pipelen++, lp->n->type == NCMD) lineno = lp->n->ncmd.linno;'],
    ['in_trap_ERR = 1;', 'in_trap_ERR = 1; setvar0("FAILED_FILE", g_parsefile->pf_fd > 0 ? commandname : NULL);'],
    // After `exit` or a syntax error, a trap for EXIT cannot rely on the line.
    ['e = exception_type;\n\t\ts = state;', 'e = exception_type; s = state; if (e != EXEND) setvar0("ENDED_EARLY", "1");'],
    // As in other shells, `set -e` covers the redirection of a compound command.
    ['(n->nredir.n, flags & EV_TESTED);\n\t\t}', '(n->nredir.n, flags & EV_TESTED); } else checkexit = ~flags & EV_TESTED;'],
    // The last command of a script replaces the shell, and would ignore the signal too.
    ['from its parent". */\n\t\t\tnew_act = S_IGN;', '*/ if (iflag) new_act = S_IGN;'],
    // Only a builtin can signal the shell.
    ['#if JOBS\n\t{ BUILTIN_REGULAR       "jobs"    , jobscmd    },', '#if 1\n#define killcmd kill_main'],
  ] + variablesOfShell + bash,
  'coreutils/env.c': [
    ['clearenv();', 'clearenv(); assize_unset_variable("");'],
    ['putenv(var);', 'putenv(var); assize_unset_variable(var);'],
    ['if (environ) {', 'assize_miss_variable("", 0); if (environ) {'],
  ],
  'coreutils/printenv.c': [
    ['char **e = environ;', 'char **e = environ; assize_miss_variable("", 0);'],
    ['env = getenv(arg);', 'if (!(env = getenv(arg))) assize_miss_variable(arg, strlen(arg));'],
  ],
  // The first write to stdout sets this error.
  'coreutils/printf.c': [['*conv_err |= errno;', '*conv_err |= errno && errno != ENOTTY;']],
  'procps/kill.c': [['ENABLE_KILLALL5', '0'], ['ENABLE_KILLALL', '0']],
  'libbb/copy_file.c': [
    // make compares nanoseconds.
    ['times[0].tv_usec = 0', 'times[0].tv_usec = source_stat.st_mtim.tv_nsec / 1000'],
    // An existing file keeps its links and its mode.
    ['if (ENABLE_FEATURE_NON_POSIX_CP || (flags & FILEUTILS_INTERACTIVE)) {', 'if (flags & FILEUTILS_INTERACTIVE) {'],
  ],

  // In each of these cases, BusyBox would give another result than GNU's utility, and report success.
  'coreutils/date.c': [
    ['ts.tv_sec = validate_tm_time(', 'check_day(&tm_time); ts.tv_sec = validate_tm_time('],
    ['strftime(date_buf, COMMON_BUFSIZE,', 'format_date(date_buf, COMMON_BUFSIZE,'],
  ],
  'coreutils/install.c': [
    ['get_ug_id(uid_str, xuname2uid)', 'owner_id(uid_str, 0)'],
    ['get_ug_id(gid_str, xgroup2gid)', 'owner_id(gid_str, 1)'],
    ['FILEUTILS_DEREFERENCE | FILEUTILS_FORCE;', 'FILEUTILS_DEREFERENCE | FILEUTILS_FORCE | FILEUTILS_RMDEST;'],
  ],
  'coreutils/sort.c': [['/* global b strips', 'if (opts & FLAG_u) option_mask32 |= FLAG_s; /*']],
  'coreutils/stat.c': [
    ['printfs(pformat, (pw_ent != NULL) ? pw_ent->pw_name : "UNKNOWN");', 'printfs(pformat, get_cached_username(statbuf->st_uid));'],
    ['printfs(pformat, (gw_ent != NULL) ? gw_ent->gr_name : "UNKNOWN");', 'printfs(pformat, get_cached_groupname(statbuf->st_gid));'],
    ["strcatc(pformat, 'c');", 'bb_error_msg_and_die("unsupported format %%%c", m);'],
  ],
  'coreutils/tr.c': [['/* "[xyz...". i=x', "if (i && *arg == '*' && arg[1 + strspn(arg + 1, \"0123456789\")] == ']') bb_simple_error_msg_and_die(\"[c*] is unsupported\"); /*"]],
  'editors/awk.c': [
    ['ENABLE_FEATURE_ALLOW_EXEC', '1'],
    ['/* gawk 5.1.1 printf("%W")', 'syntax_error("unsupported format"); /*'],
    ['s = xasprintf(s, (int)d);', '{ char *wide = xasprintf("%.*sll%c", (int)(f - s - 1), s, c); s = xasprintf(wide, (long long)d); free(wide); }'],
  ],
  'editors/diff.c': [
    ['\t\tputchar(ch);\n', "\t\tputchar(ch); if ((ch == '<' || ch == '>') && !(option_mask32 & FLAG(T))) putchar(' ');\n"],
    ['\t\tif (!(option_mask32 & FLAG(q))) {\n\t\t\tint lowa;', |||
      if (!(option_mask32 & (FLAG(q) | FLAG(u) | FLAG(U)))) {
        for (vec_t *change = vec; change <= &vec[idx]; change++) {
          int removes = (*change)[0].a <= (*change)[0].b, adds = (*change)[1].a <= (*change)[1].b;
          for (j = 0; j < 2; j++) {
            if ((*change)[j].a < (*change)[j].b) printf("%d,", (*change)[j].a);
            printf("%d%c", (*change)[j].b, j ? '\n' : !adds ? 'd' : removes ? 'c' : 'a');
          }
          fetch(&ft[0], ix[0], (*change)[0].a, (*change)[0].b, '<');
          if (removes && adds) puts("---");
          fetch(&ft[1], ix[1], (*change)[1].a, (*change)[1].b, '>');
        }
      } else if (!(option_mask32 & FLAG(q))) { int lowa;
    |||],
  ],
  'editors/sed.c': [
    ['\t/* go through the replacement string */', '\tchar modes[2] = {0};\n#define pipe_putc(character) pipe_putc(convert_case(character, modes))'],
    ['\t\t\t/* I _think_ it is impossible', |||
      if (strchr("ULEul", replace[i])) { modes[replace[i] > 'Z'] = replace[i]; continue; }
      if (strchr("cdox", replace[i]) && isxdigit(replace[i + 1])) bb_error_msg_and_die("\\%c is unsupported", replace[i]);
      /*
    |||],
    ['static int do_subst_command(', '#undef pipe_putc\nstatic int do_subst_command('],
    ['/* endstr shouldn\'t ever equal NULL */', 'if (!*linenum) bb_simple_error_msg_and_die("the line 0 is unsupported");'],
    ['\tsed_cmd->cmd = *cmdstr++;', '\tif ((sed_cmd->cmd = *cmdstr++) == \'l\') bb_simple_error_msg_and_die("the command l is unsupported");'],
  ],
  'findutils/find.c': [
    ['char size_char; off_t size;', 'char size_char; off_t size, unit;'],
    ['ap->size_char = arg1[0];', "ap->size_char = arg1[0]; ap->unit = last_char_is(arg1, 'c') ? 1 : last_char_is(arg1, 'w') ? 2 : last_char_is(arg1, 'k') ? 1024 : 512;"],
    ['return statbuf->st_size ', 'return (statbuf->st_size + ap->unit - 1) / ap->unit * ap->unit '],
    ['xregcomp(&ap->compiled_pattern, arg1,', 'xregcomp(&ap->compiled_pattern, from_emacs(arg1),'],
  ],
  'findutils/grep.c': [['\t"aI"', '\t"a"']],
  'libbb/human_readable.c': [['\t\tval *= block_size;', '\t\tval *= block_size;\n\tif (!display_unit) return with_unit(val);']],
}
