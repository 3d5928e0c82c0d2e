// The checks of the shell. tests/packages.rs has those in which a build must fail.
function(assize, packages)
  local shell = packages.sh;
  {
    language: shell.run({ name: 'shell-language', script: importstr 'language.sh' }),

    programs: shell.run({
      name: 'shell-programs',
      inputs: shell.compiler.inputs { awk: packages.awk, figlet: packages.figlet, lua: packages.lua },
      script: importstr 'programs.sh',
    }),

    interpreters: shell.run({
      name: 'shell-interpreters',
      inputs: { [it]: packages[it] for it in ['js-yaml', 'perl', 'python', 'resvg', 'tabulate'] } + { check: assize.source('child.sh') },
      script: importstr 'interpreters.sh',
    }),

    // For the tests of Rust and Go. child.sh describes `program`.
    child(program):: shell.run({ name: 'shell-child', inputs: { program: program }, script: importstr 'child.sh' }),

    // A release that finds a library of the set, and installs data.
    package: shell.run({
      name: 'shell-package',
      inputs: {
        sum: shell.program { name:: 'sum', src:: assize.source('sum'), dependencies:: [packages.zlib] },
        // The patch changes only the input of a generated file.
        word: shell.program {
          name:: 'word',
          src:: shell.run({
            name: 'word-source',
            script: |||
              cd /out
              echo '"old"' | tee word.txt >word.h
              printf '%s\n' '#include <stdio.h>' 'int main(void) { puts(' '#include "word.h"' '); }' >word.c
              printf 'word: word.c word.h\n\t$(CC) $< -o $@\nword.h: word.txt\n\tcp $< $@\n' >Makefile
            |||,
          }),
          patches:: [assize.source('word.patch')],
        },
      },
      script: '[ "$(sum)" = 352441c2 ] && [ "$(crc)" = 352441c2 ] && [ "$(again)" = 352441c2 ] && [ "$(word)" = new ]',
    }),

    // The same library with a program and a test, for each build system.
    systems: {
      [it.key]: shell.run({
        name: 'shell-' + it.key,
        inputs: {
          sum: shell.program {
            name:: 'sum',
            src:: assize.source('project', exclude=it.value),
            dependencies:: [packages.zlib],
            installPhase+:: '[ -n "$(find . -name tested)" ]',
          },
        },
        script: '[ "$(sum abc)" = "1.2 352441c2" ] && [ -f /in/sum/lib/libcrc.a ]',
      })
      for it in std.objectKeysValues({ autoreconf: [], cmake: ['configure.ac'], meson: ['configure.ac', 'CMakeLists.txt'] })
    },

    // Projects find the set's libraries under their usual names.
    libraries: shell.program {
      name:: 'versions',
      src:: assize.source('libraries'),
      dependencies:: [packages[it] for it in packages.unix.words('expat freetype libarchive libjpeg libpng libxslt ncurses pcre2')],
    },

    generators: shell.run({
      name: 'shell-generators',
      inputs: shell.compiler.inputs + shell.generators,
      script: |||
        printf '%s\n' '%code { int yylex(void), puts(const char *); }' '%token A' %% 'all: A A { puts("two"); }' >p.y
        printf '%s\n' %% 'int main(void) { return yyparse(); }' >>p.y
        printf '%s\n' '%option noyywrap' ' #include "p.tab.h"' %% 'a return A;' >s.l
        bison -d p.y
        flex -o s.c s.l
        cc -Dyyerror=puts p.tab.c s.c
        [ "$(printf aa | ./a.out)" = two ]
      |||,
    }),

    ash: shell.run({
      name: 'shell-ash',
      inputs: shell.compiler.inputs {
        src: packages.tools.unpack({ name: 'ash-tests', archive: assize.fetch(shell.busybox.archive), strip: 3, only: ['ash-*/*', '*echo.c'] }),
        excluded: assize.source('excluded.txt'),
      },
      script: importstr 'ash.sh',
    }),
  }
