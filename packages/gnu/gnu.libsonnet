// GNU programs. Each release contains Gnulib, of which only the parts that wasi-libc lacks are compiled.
function(assize, packages)
  local unix = packages.unix;
  local gnu = unix.program {
    local this = self,
    project:: self.name,
    license:: 'GPL-3.0-or-later',
    homepage:: 'https://www.gnu.org/software/%s/' % self.project,
    updates:: 'debian:' + self.project,
    only:: ['*.c', '*.h', '*in', 'lib/**', 'src/*', 'sed/*'],
    add:: { 'lib/gnulib.h': assize.source('gnulib.h'), 'lib/error.h': assize.source('error.h') },
    copies:: { 'lib/stdckdint.h': 'lib/stdckdint.in.h', 'lib/template.h': this.template },

    // The template of config.h defines Gnulib's attributes, and sets no result of `configure`.
    template:: 'config.hin',
    edits:: { 'lib/template.h': [['\n#undef ', '\n// ']] },
    macros:: unix.have(|||
      ALLOCA ALLOCA_H CLOCK_GETTIME DECL_ISBLANK DECL_STRERROR_R DECL___FPENDING DIRENT_H FDOPENDIR ISBLANK ISWBLANK
      ISWCNTRL ISWCTYPE LANGINFO_CODESET MBSINIT MBSTATE_T OPENAT SETLOCALE STDBOOL_H STDINT_H STDIO_EXT_H STRERROR_R
      STRUCT_DIRENT_D_TYPE STRUCT_STAT_ST_ATIM_TV_NSEC UNISTD_H WCHAR_H WCTYPE_H WORKING_O_NOFOLLOW __FPENDING
    |||) + {
      PACKAGE: '"%s"' % this.project,
      PACKAGE_BUGREPORT: '"bug-%s@gnu.org"' % this.project,
      PACKAGE_NAME: '"GNU %s"' % this.project,
      PACKAGE_STRING: '"GNU %s %s"' % [this.project, this.version],
      PACKAGE_URL: '"%s"' % this.homepage,
      PACKAGE_VERSION: 'VERSION',
      VERSION: '"%s"' % this.version,
      GNULIB_XALLOC: 1,
      GNULIB_XALLOC_DIE: 1,
      PROGRAM: '"%s"' % this.name,
      LOCALEDIR: '""',
      TYPEOF_STRUCT_STAT_ST_ATIM_IS_STRUCT_TIMESPEC: 1,
    },
    config:: {
      'lib/config.h': '#pragma once\n%s#include "template.h"\n#include "gnulib.h"\n' % unix.defines(this.macros),
      // These modules need a signal for stack overflows or `dup`, or their values are in `macros`.
      'lib/c-stack.h': { 'c_stack_action(action)': 0 },
      'lib/configmake.h': '',
      'lib/xstdopen.h': { 'xstdopen()': '' },
      'lib/getprogname.h': '',
    },
    files:: self.sources + unix.paths('lib/%s.c', 'basename-lgpl error exitfail ialloc xmalloc ' + self.gnulib),
    include:: ['lib', 'src'],
    flags:: ['-std=gnu17'],
  };

  // The regular expressions of glibc.
  local regex = {
    macros+:: { _REGEX_INCLUDE_LIMITS_H: 1, _REGEX_LARGE_OFFSETS: 1 } + {
      [name]: 'gnu_' + name for name in ['regcomp', 'regerror', 'regexec', 'regfree']
    },
    copies+:: {
      'lib/malloc/dynarray.gl.h': 'lib/malloc/dynarray.h',
      'regex/regex.h': 'lib/regex.h',
      'lib/malloc/dynarray-skeleton.gl.h': 'lib/malloc/dynarray-skeleton.c',
    },
    edits+:: { 'lib/malloc/dynarray.gl.h': [['libc_hidden_proto', '//']] },
    include+:: ['regex'],
    files+:: ['lib/regex.c', 'lib/malloc/dynarray_*.c'],
  };
  {
    sed: gnu + regex + {
      name:: 'sed',
      cc+:: packages.fast.libc,
      version:: '4.9',
      description:: 'Edits streams of text (GNU sed)',
      archive:: {
        debian: 'sed/sed_4.9.orig.tar.xz',
        hash: 'sha256-biJrcy4c1zlGStaGK9Ghq6QteYKSLaelNRljHSSXUYE=',
      },
      template:: 'config_h.in',
      macros+:: unix.have('FCHOWN POPEN READLINK __FWRITING'),
      config+:: {
        'sed/version.h': { Version: 'VERSION' },
        'lib/acl.h': { 'copy_acl(from, input, to, output, mode)': 'fchmod(output, mode)' },
        'lib/selinux/context.h': '',
        'lib/selinux/selinux.h': { [name]: 0 for name in unix.paths('%s(...)', |||
          freecon getfscreatecon is_selinux_enabled lgetfilecon setfscreatecon
        |||) },
      },
      sources:: ['sed/*.c'],
      gnulib:: |||
        c-ctype c-strcasecmp close-stream closeout dfa dirname-lgpl hard-locale localcharset localeinfo obstack
        progname quotearg rawmemchr stripslash version-etc version-etc-fsf xalloc-die
      |||,
      check:: self.test([
        self.run(['-E', '-i', 's/(\\w+) (\\w+)/\\U\\2\\E \\1/; 2d; $a end', 'text']),
        unix.equal('/build/text', '/build/expected'),
      ], { text: 'one twö\nthree\nfour five\n', expected: 'TWÖ one\nFIVE four\nend\n' }),
    },
    grep: gnu + regex + {
      name:: 'grep',
      cc+:: packages.fast.libc,
      license+:: ' AND BSD-3-Clause',
      version:: '3.11',
      description:: 'Prints lines that match patterns (GNU grep)',
      archive:: {
        debian: 'grep/grep_3.11.orig.tar.xz',
        hash: 'sha256-HbKu3eidDepCsW2VKPiUyNFdrk4ZC1muzHj1qVEnbqs=',
      },
      macros+:: { F_DUPFD_CLOEXEC: -1, HAVE_LIBPCRE: 1, open_safer: 'open', openat_safer: 'openat' },
      // `openat` cannot open `..`.
      edits+:: { 'src/grep.c': [['FTS_CWDFD |', 'FTS_NOCHDIR |']] },
      dependencies:: [packages.pcre2],
      sources:: ['src/*.c'],
      gnulib:: |||
        argmatch binary-io bitrotate c-ctype c-strcasecmp close-stream closeout colorize-posix cycle-check dfa exclude
        fts hard-locale hash i-ring localcharset localeinfo mbchar mbscasecmp mbuiter memchr2 obstack opendirat
        quotearg rawmemchr safe-read stripslash strnlen1 version-etc version-etc-fsf xalloc-die xbinary-io xstrtoimax
      |||,
      check:: self.test([
        self.run(['-rniE', '--include=*.c', '^(MAIN|usage) \\(', '/in/src/src'], stdout='/out/lines'),
        unix.contains('/out/lines', ['/in/src/src/grep.c:', ':main (int argc', ':usage (int status)']),
        self.run(['-oP', '(?<=b=)\\d+', 'text'], stdout='/out/number'),
        unix.equal('/out/number', '/build/expected'),
      ], { text: 'a=1 b=22 c=3\n', expected: '22\n' }),
    },
    diff: gnu + regex + {
      name:: 'diff',
      project:: 'diffutils',
      version:: '3.10',
      description:: 'Compares files and directories line by line (GNU diff)',
      archive:: {
        debian: 'diffutils/diffutils_3.10.orig.tar.xz',
        hash: 'sha256-kOXpPMck5OvhLt6A3xY0Bjx6hVaSaFkZv+YLVWyb0J4=',
      },
      config+:: {
        'lib/propername.h': { 'proper_name(name)': 'name', 'proper_name_utf8(ascii, name)': 'name' },
        'src/paths.h': '',
        'src/version.h': { Version: 'VERSION' },
      },
      macros+:: { GNULIB_FILENAMECAT: 1, PR_PROGRAM: '"pr"', my_strftime: 'nstrftime' } + {
        [name]: 0
        for name in unix.paths('S_%s(mode)', |||
          ISCTG ISDOOR ISMPB ISMPC ISMPX ISNAM ISNWK ISOFD ISOFL ISPORT ISWHT TYPEISMQ TYPEISSEM
        |||)
      },
      template:: 'lib/config.hin',
      setjmp:: true,
      sources:: unix.paths('src/%s.c', 'analyze context diff dir ed ifdef io normal side util'),
      gnulib:: |||
        allocator areadlink argmatch basename binary-io bitrotate c-ctype c-strcasecmp careadlinkat cmpbuf exclude
        file-type filenamecat filenamecat-lgpl gettime hard-locale hash imaxtostr localcharset malloca mbchar
        mbscasecmp mbuiter nstrftime offtostr progname quotearg rawmemchr sh-quote stat-time stripslash strnlen1
        system-quote time_rz timespec version-etc version-etc-fsf xalloc-die xmalloca xreadlink
      |||,
      local diff = self,
      local cmp = diff {
        name:: 'cmp',
        src:: diff.src,
        files:: ['src/cmp.c'] + unix.paths('lib/%s.c', |||
          basename-lgpl binary-io cmpbuf error exitfail hard-locale ialloc offtostr progname rawmemchr version-etc
          version-etc-fsf xalloc-die xmalloc xstrtoimax
        |||),
      },
      extraPrograms:: [cmp.executable],
      // A step must exit with 0, but diff exits with 1 if the files differ.
      local inverted = self {
        edits+:: { 'src/diff.c': [['return exit_status;', 'return exit_status != 1;']] },
        extraPrograms:: diff.extraPrograms,
      },
      check:: inverted.test([
        self.run(['-u', '-I', '^#', 'a', 'b'], stdout='/out/change'),
        unix.contains('/out/change', ['@@ -1,3 +1,4 @@\n one\n-two\n+2\n three\n+four\n']),
      ] + if !self.hasExtras then [] else [
        // Only the line `three` is compared.
        { run: '/in/package/bin/cmp.wasm', args: ['cmp', '-i', '8:6', '-n', '6', 'a', 'b'], cwd: '/build' },
      ], { a: 'one\ntwo\nthree\n', b: 'one\n2\nthree\nfour\n' }),
    },
    patch: gnu + {
      name:: 'patch',
      version:: '2.8',
      description:: 'Applies the output of diff to files (GNU patch)',
      archive:: {
        debian: 'patch/patch_2.8.orig.tar.xz',
        hash: 'sha256-+Hzuae7CtPy/YKOWsDCtaqNBXxkqpffuhMrV4R9/WuM=',
      },
      macros+:: { EDITOR_PROGRAM: '"ed"', ENABLE_MERGE: 1 } + unix.have('RENAMEAT'),
      // In a build, `faccessat` reports files in subdirectories as read-only.
      edits+:: { 'src/patch.c': [['safe_access (inname, W_OK) != 0', '!(instat.st_mode & S_IWUSR) && geteuid ()']] },
      config+:: {
        'lib/sys/resource.h': 'typedef unsigned long rlim_t;\nstruct rlimit { rlim_t rlim_cur; };\n' +
                              unix.defines({ RLIM_INFINITY: '-1UL', 'getrlimit(resource, limit)': -1 }),
      },
      sources:: ['src/*.c'],
      gnulib:: |||
        argmatch backup-find backupfile bitrotate c-ctype c-strcasecmp close-stream closeout dirname-lgpl gettime
        hard-locale hash localcharset opendirat parse-datetime progname quotearg rawmemchr renameatu stat-time
        stripslash tempname time_rz timespec
      |||,
      check:: self.test([
        self.run(['-p1'], stdin='/build/change'),
        unix.equal('/build/text', '/build/expected'),
      ], {
        text: 'new\none\ntwo\nthree\n',
        change: '--- a/text\n+++ b/text\n@@ -1,3 +1,3 @@\n one\n-two\n+2\n three\n',
        expected: 'new\none\n2\nthree\n',
      }),
    },
    m4: gnu + regex + {
      name:: 'm4',
      version:: '1.4.19',
      description:: 'Expands macros in text (GNU M4)',
      archive:: {
        debian: 'm4/m4_1.4.19.orig.tar.xz',
        hash: 'sha256:63aede5c6d33b6d9b13511cd0be2cac046f2e70fd0a07aa9573a04a82783af96',
      },
      template:: 'lib/config.hin',
      // This Gnulib is older than stdckdint.h and ialloc.c.
      copies:: std.mergePatch(super.copies, { 'lib/stdckdint.h': null }),
      files:: std.filter(function(file) file != 'lib/ialloc.c', super.files),
      macros+:: {
        GNULIB_FILENAMECAT: 1,
        RENAME_OPEN_FILE_WORKS: 1,
        SYSCMD_SHELL: '"/bin/sh"',
      },
      config+:: {
        'lib/closein.h': '#include "closeout.h"\n#define close_stdin close_stdout\n',
        'lib/cloexec.h': { 'set_cloexec_flag(...)': 0 },
        'lib/execute.h': importstr 'm4.h',
        'lib/propername.h': { 'proper_name_utf8(ascii, name)': 'name' },
        'lib/spawn-pipe.h': '',
        'lib/wait-process.h': '',
        // Diversions stay in memory, because a program may have no access to /tmp.
        'lib/clean-temp.h': 'struct temp_dir { const char *dir_name; };\n' + unix.defines({
          [name]: 0
          for name in unix.paths('%s(...)', |||
            cleanup_temp_dir cleanup_temp_file close_stream_temp create_temp_dir fopen_temp register_temp_file
            unregister_temp_file
          |||)
        }),
      } + { [name]: '#include <unistd.h>\n' for name in unix.paths('lib/%s--.h', 'stdio stdlib unistd') },
      edits+:: {
        'src/builtin.c': [['pin = fdopen (fd, "r");', ''], [' || fclose (pin)', '']],
        'src/output.c': [['(512 * 1024)', '(1 << 30)']],
      },
      sources:: ['src/*.c'],
      gnulib:: |||
        binary-io c-ctype close-stream closeout filenamecat filenamecat-lgpl gl_avltree_oset gl_oset gl_xoset
        hard-locale localcharset memchr2 obstack progname quotearg verror version-etc version-etc-fsf xalloc-die
        xasprintf xprintf xsize xvasprintf
      |||,
      check:: self.test([
        self.run(['text'], stdout='/out/result'),
        unix.equal('/out/result', '/build/expected'),
      ], {
        text: |||
          define(`fac', `ifelse($1, 0, 1, `eval($1 * fac(decr($1)))')')dnl
          divert(1)fac(10)
          divert(0)patsubst(`one two', `\(\w+\) \(\w+\)', `\2 \1') format(`%.2f', 1.5)
        |||,
        expected: 'two one 1.50\n3628800\n',
      }),
    },
    // For use in builds only: Bison pipes its output through m4, which needs a step of its own.
    bison: gnu + {
      local this = self,
      name:: 'bison',
      version:: '3.8.2',
      description:: 'Generates parsers in C and C++ (GNU Bison)',
      archive:: {
        debian: 'bison/bison_3.8.2+dfsg.orig.tar.xz',
        hash: 'sha256:dff8a3c96dd34121828f62a7fa49e1f7765815b89e59f564e8d2a9e71c177be5',
      },
      template:: 'lib/config.in.h',
      add+:: { 'lib/spawn-pipe.h': assize.source('bison.h') },
      copies:: { 'lib/template.h': this.template, 'lib/textstyle.h': 'lib/textstyle.in.h' },
      macros+:: {
        M4: '"m4"',
        M4_GNU_OPTION: '""',
        PACKAGE_COPYRIGHT_YEAR: 2021,
        PKGDATADIR: '"/in/skeletons"',
        _GL_ATTRIBUTE_SPEC_PRINTF_STANDARD: '__printf__',
      },
      config+:: {
        'lib/execute.h': { 'execute(...)': 127 },
        'lib/stdio-safer.h': '#include <stdio.h>\n#define fopen_safer fopen\n',
        'lib/unicodeio.h': { 'unicode_to_mb(code, success, failure, data)': 'failure(code, NULL, data)' },
        'lib/wait-process.h': { 'wait_subprocess(...)': 0 },
      },
      edits+:: {
        'lib/obstack.h': [['#include <stddef.h>', |||
          #include <stdarg.h>
          #include <stddef.h>
          struct obstack;
          int obstack_printf(struct obstack *, const char *, ...);
          int obstack_vprintf(struct obstack *, const char *, va_list);
        |||]],
      },
      sources:: ['src/*.c'],
      exclude:: unix.paths('src/%s.c', 'i18n-strings scan-code scan-gram scan-skel'),
      gnulib:: |||
        argmatch asnprintf basename bitrotate bitset bitset/* bitsetv c-ctype c-strcasecmp c-strncasecmp close-stream
        closeout concat-filename dirname dirname-lgpl fstrcmp get-errno gethrxtime gettime gl_array_list
        gl_hash_map gl_linked_list gl_list gl_map gl_oset gl_rbtree_oset gl_rbtreehash_list gl_xlist gl_xmap
        hard-locale hash integer_length integer_length_l localcharset mbchar mbfile mbswidth obstack obstack_printf
        path-join printf-args printf-parse progname quotearg stripslash timespec timevar vasnprintf xalloc-die
        xconcat-filename xhash xmemdup0 xsize xstrndup xtime
      |||,

      // The inputs and steps that translate the file `from` to the file `to`.
      inputs:: {
        bison: assize.asTool(this { cc+:: packages.frozen.layer }),
        m4: assize.asTool(packages.frozen.m4),
        skeletons: assize.asTool(packages.sources.unpack(this, ['m4sugar/*', 'skeletons/*'], inside='data')),
      },
      steps(from, to, flags=[])::
        local bison = unix.step('bison', flags + ['--no-lines', '-o', to, from]);
        local files = ['m4sugar/m4sugar.m4', '/tmp/bison.m4', 'skeletons/bison.m4', '/tmp/skeleton.m4'];
        [bison, unix.step('m4', ['-I', '/in/skeletons'] + files, stdout='/tmp/bison.out'), bison],
    },
    gzip: gnu + {
      name:: 'gzip',
      version:: '1.13',
      description:: 'Compresses and decompresses files in the gzip format',
      archive:: {
        debian: 'gzip/gzip_1.13.orig.tar.xz',
        hash: 'sha256-dFTraTXbF8ZlVXbC4bD6vv04tNCTbg+H9IzQYs6RoFc=',
      },
      config+:: { 'version.h': { Version: 'VERSION' } },
      template:: 'lib/config.hin',
      sources:: ['*.c'],
      exclude:: ['dfltcc.c'],
      gnulib:: 'dirname-lgpl gettime savedir stat-time timespec utimens yesno',
      // gzip takes this macro as the sign of `sigaction`.
      macros+:: unix.have('FCHMOD FCHOWN FUTIMENS UTIMENSAT') + { SA_NOCLDSTOP: 0 },
      check:: self.test([
        unix.files(['copy', '/in/src/gzip.c', '/build/a']),
        self.run(['-9', 'a']),
        // An independent decoder reads the result.
        { run: '/in/unpack', args: ['unpack', '/build/a.gz', '/out'] },
        unix.equal('/out/a', '/in/src/gzip.c'),
        self.run(['-d', 'a.gz']),
        unix.equal('/build/a', '/in/src/gzip.c'),
      ] + if !self.hasExtras then [] else [
        self.run(['-c', 'a'], stdout='/build/b.gz'),
        { run: '/in/package/bin/gunzip', args: ['gunzip', '/build/b.gz'] },
        unix.equal('/build/b', '/in/src/gzip.c'),
      ], inputs={ unpack: packages.stage0.unpack }),
    },
  }
