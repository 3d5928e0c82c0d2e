// Programs for a whole screen, and their library.
function(assize, packages)
  local sh = packages.sh, words = packages.unix.words;
  local check(package, script) = sh.run({ name: package.name + '-check', inputs: { package: package }, script: script });
  local program = sh.program { buildSystem:: 'make', exceptions:: false, dependencies:: [packages.ncurses], checkPhase:: '' };
  {
    ncurses: sh.library {
      name:: 'ncurses',
      version:: '6.5',
      description:: 'Library that draws on terminals, with the descriptions of common ones',
      license:: 'X11',
      homepage:: 'https://invisible-island.net/ncurses/',
      updates:: 'debian:ncurses',
      archive:: {
        debian: 'ncurses/ncurses_6.5+20250216.orig.tar.gz',
        hash: 'sha256:b37baafa436e7133bb12a185cb8f60e1599b1947e9f0181c76f3190acf28b6eb',
      },
      buildSystem:: 'make',
      exceptions:: false,
      library:: 'lib/libncursesw.a',
      // A program has no access to the system's descriptions, so it contains these.
      terminals:: words(|||
        alacritty ansi dumb foot linux putty putty-256color rxvt screen screen-256color st-256color tmux tmux-256color vt100
        vt220 xterm xterm-16color xterm-256color xterm-direct
      |||),
      configureFlags:: words(|||
        --enable-overwrite --enable-pc-files --with-pkg-config-libdir=/usr/local/lib/pkgconfig --disable-home-terminfo
        --with-default-terminfo-dir=/terminfo --disable-db-install --disable-stripping --without-ada --without-cxx
        --without-debug --without-manpages --without-tests
      |||),
      // Today's other terminals all imitate xterm.
      buildPhase+:: |||
        cd ncurses
        sh tinfo/MKfallback.sh /terminfo ../misc/terminfo.src ../progs/tic ../progs/infocmp %s >fallback.c
        sed -i 's/^\( *\)return((const TERMTYPE2 \*)0);/\1return _nc_fallback2("xterm-256color");/' fallback.c
        grep -q 'return _nc_fallback2("xterm' fallback.c
        make
      ||| % std.join(' ', self.terminals),
      checkPhase:: '',
      installPhase:: |||
        make install.libs install.includes
        cd /out && rm -rf bin
        for name in curses ncurses termcap tinfo; do ln -sf libncursesw.a lib/lib$name.a; done
        for name in form menu panel; do ln -sf lib${name}w.a lib/lib$name.a; done
        for name in ncurses ncursesw; do mkdir include/$name && cp -L include/*.h include/$name; done
      |||,
      check:: sh.run({
        name: 'ncurses-check',
        inputs: sh.compiler { dependencies:: [packages.ncurses] }.inputs,
        script: |||
          printf '#include <term.h>\nint main(void) { return setupterm(0, 1, 0) ?: max_colors / 8; }' >colours.c
          cc colours.c -lncurses
          [ "$(for it in linux tmux-256color unknown; do TERM=$it ./a.out || echo $?; done | xargs)" = '1 32 32' ]
        |||,
      }),
    },

    less: program {
      name:: 'less',
      version:: '668',
      description:: 'Shows text one screen at a time',
      license:: 'GPL-3.0-or-later OR BSD-2-Clause',
      homepage:: 'https://www.greenwoodsoftware.com/less/',
      updates:: 'debian:less',
      archive:: {
        debian: 'less/less_668.orig.tar.gz',
        hash: 'sha256:2819f55564d86d542abbecafd82ff61e819a3eec967faa36cd3e68f1596a44b8',
      },
      // At the end of a pipeline, its keys do not come from stdin.
      access:: { read: ['/dev/tty'] },
      check:: check(self, '[ "$(seq 3 | TERM=xterm less | xargs)" = "1 2 3" ]'),
    },

    nano: program {
      name:: 'nano',
      version:: '8.4',
      description:: 'Edits text in a terminal (GNU nano)',
      license:: 'GPL-3.0-or-later',
      homepage:: 'https://www.nano-editor.org/',
      updates:: 'debian:nano',
      archive:: {
        debian: 'nano/nano_8.4.orig.tar.xz',
        hash: 'sha256:5ad29222bbd55624d87ea677928b3106a743114d6c6f9b41f36c97be2a8e628d',
      },
      access:: { env: ['HOME'], config: ['.nanorc'] },
      installPhase+:: |||
        mkdir /out/etc && echo 'include "/usr/local/share/nano/*.nanorc"' >/out/etc/nanorc
      |||,
      check:: check(self, 'nano --version | grep -e --enable-utf8'),
    },
  }
