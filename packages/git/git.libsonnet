function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '1.9.0',
    license:: 'GPL-2.0-only WITH GCC-exception-2.0 AND LGPL-2.1-or-later AND BSD-3-Clause AND MIT',
    homepage:: 'https://libgit2.org/',
    updates:: 'debian:libgit2',
    archive:: {
      debian: 'libgit2/libgit2_1.9.0+ds.orig.tar.xz',
      hash: 'sha256-CPH5E3xIBKxL5HSPcUH4pqm3oSyUKsL9TbWij4tlyqI=',
    },
    only:: ['deps/**', 'examples/*', 'include/**', 'src/**', 'tests/resources/testrepo.git/**'],
    dependencies:: [packages.zlib],
  };
  {
    libgit2: unix.library + release {
      name:: 'libgit2',
      description:: 'Library for local Git repositories',
      config:: {
        'src/util/git2_features.h': {
          [name]: 1
          for name in unix.paths('GIT_%s', |||
            ARCH_32 COMPRESSION_ZLIB IO_POLL RAND_GETENTROPY REGEX_REGCOMP SHA1_COLLISIONDETECT SHA256_BUILTIN
            USE_FUTIMENS USE_NSEC USE_STAT_MTIM
          |||)
        },
      },
      edits:: {
        // There is no network.
        'src/libgit2/libgit2.c': [
          ['git_%s_global_init,' % name, '']
          for name in ['transport_ssh_libssh2', 'socket_stream', 'openssl_stream', 'mbedtls_stream']
        ],
        // These values only add to a seed from `getentropy`.
        'src/util/rand.c': [[call, '0'] for call in ['getppid()', 'getpgid(0)', 'getsid(0)']],
        // Only the system layer reports which files are executable.
        'src/libgit2/diff_generate.c': [
          ['FILEMODE) && val', 'FILEMODE) && val && ({ extern int __assize_has_system; __assize_has_system; })'],
        ],
      },
      files:: [
        'deps/xdiff/*.c',
        'src/libgit2/*.c',
        'src/libgit2/streams/registry.c',
      ] + unix.paths('src/util/%s.c', '* allocators/* hash/builtin hash/collisiondetect hash/*/* unix/realpath'),
      include:: ['include', 'src/libgit2', 'src/util', 'deps/xdiff'],
      flags:: ['-DNO_MMAP', '-Wno-incompatible-pointer-types'],
      public:: ['include/.'],
      check:: packages.lg2.check,
    },
    // Installed as `git`, the program would shadow Git. libgit2 has this name for its examples.
    lg2: unix.program + release {
      name:: 'lg2',
      description:: 'Reads Git repositories: log, diff, status, blame and archive (a subset of Git, on libgit2)',
      add:: { 'examples/main.c': assize.source('main.c') },
      files:: unix.paths(
        'examples/%s.c',
        'args blame cat-file common describe diff for-each-ref log ls-files main rev-list rev-parse status'
      ),
      dependencies+:: [packages.libgit2],
      local git(args, stdout=null) = self.run(['-C', '/in/src/tests/resources/testrepo.git'] + args, stdout),
      check:: self.test([
        git(['log'], '/out/log'),
        unix.contains('/out/log', ['commit a65fedf39aefe402d3bb6e24df4d4f5fe4547750\n', 'a third commit']),
        git(['diff', '8496071', 'a65fedf'], '/out/diff'),
        unix.contains('/out/diff', ['--- a/README\n+++ b/README\n@@ -1 +1 @@\n-hey\n+hey there\n']),
        git(['archive', '--prefix=a/', '-o', '/out/a.tar', 'HEAD']),
        { run: '/in/unpack', args: ['unpack', '/out/a.tar', '/build'] },
        unix.contains('/build/a/README', ['hey there']),
      ], inputs={ unpack: packages.stage0.unpack }),
    },
  }
