// Programs whose purpose is to start others.
function(assize, packages)
  local sh = packages.sh;
  local answers = import 'answers.libsonnet';
  local installed = {
    objects+:: [self.cc.object({ name: 'answers', src: assize.source('answers'), file: 'answers.c' })],
    cc+:: { layerObjects:: packages.cc { largeBuffers:: false }.layerObjects },
    // Most scripts name these two, which need no approval.
    access:: { env: ['HOME', 'PWD'] },
  };
  local check(package, script, inputs={}) = sh.run({ name: package.name + '-check', inputs: inputs { package: package }, script: script });
  local gnu(project) = sh.program {
    license:: 'GPL-3.0-or-later',
    homepage:: 'https://www.gnu.org/software/%s/' % project,
    updates:: 'debian:' + project,
    buildSystem:: 'make',
    exceptions:: false,
    // Their own tests need modes, FIFOs and several users.
    checkPhase:: '',
  };
  {
    busybox: sh.busybox + installed + {
      edits+:: answers.busybox,
      description:: 'Gives installed programs a shell and the usual utilities',
      homepage:: 'https://busybox.net/',
      updates:: 'debian:busybox',
      check:: check(self, '[ "$(busybox sh -c "seq 5 | tail --lines=1")" = 5 ]'),
    },

    make: sh.make + installed + {
      edits+:: answers.make,
      description:: 'Runs the rules of a Makefile (GNU make)',
      homepage:: 'https://www.gnu.org/software/make/',
      updates:: 'debian:make-dfsg',
      check:: check(self, |||
        printf 'all:\n\t$(MAKE) a b\na b:\n\techo $(shell expr 1 + 1) >$@' >Makefile
        make -j2
        [ "$(cat a b | xargs)" = '2 2' ]
      |||),
    },

    find: gnu('findutils') {
      name:: 'find',
      version:: '4.10.0',
      description:: 'Searches directories, and runs commands on the results (GNU find and xargs)',
      archive:: {
        debian: 'findutils/findutils_4.10.0.orig.tar.xz',
        hash: 'sha256:1387e0b67ff247d2abde998f90dfbf70c1491391a59ddfecb8ae698789f0a4f5',
      },
      buildPhase:: 'for part in gl lib find xargs; do make -C $part; done',
      installPhase:: 'make -C find install; make -C xargs install',
      check:: check(self, |||
        mkdir -p a/b && echo 1 >a/one && echo 2 >'a/b/t wo'
        [ "$(find a -type f -printf '%p\0' | sort -z | xargs -0 -n1 cat | xargs)" = '2 1' ]
        [ "$(find a -name one -execdir cat {} \;)" = 1 ]
      |||),
    },

    // The name `tar` belongs to bsdtar.
    tar: gnu('tar') {
      name:: 'gnutar',
      version:: '1.35',
      description:: 'Creates and extracts archives with gzip, bzip2, xz and zstd (GNU tar)',
      archive:: {
        debian: 'tar/tar_1.35+dfsg.orig.tar.xz',
        hash: 'sha256:9ae57e981c1e73c0eebc2b26c9b0c4497fe310ef1d516ea430efb5470b71f7a8',
      },
      // Debian's archive lacks a part of the manual. In a build, a child cannot return from the function that has forked.
      preparePhase:: |||
        touch -r configure doc/Makefile.in
        sed -i 's/= xfork ();/= ({ pid_t it = fork (); if (it < 0) call_arg_fatal ("fork", "tar"); it; });/' src/system.c
      |||,
      buildPhase:: 'for part in gnu lib src; do make -C $part; done',
      installPhase:: |||
        install -D src/tar /out/bin/gnutar
        install -D doc/tar.1 /out/share/man/man1/gnutar.1
      |||,
      check:: check(self, |||
        mkdir a && seq 50000 >a/numbers
        for suffix in gz xz; do
          gnutar -caf a.tar.$suffix a
          tar -xOf a.tar.$suffix | cmp - a/numbers
          gnutar -xOf a.tar.$suffix | cmp - a/numbers
        done
      |||, { tar: packages.tar, xz: packages.xz }),
    },
  }
