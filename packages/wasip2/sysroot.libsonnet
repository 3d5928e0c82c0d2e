// The sysroot for wasm32-wasip2. Only the part of wasi-libc that calls WASI differs from that for wasip1.
function(assize, packages)
  local unix = packages.unix, files = unix.files;
  local bottom = 'libc-bottom-half/', musl = 'libc-top-half/musl/';
  local include = '/out/include/wasm32-wasip2/', lib = '/out/lib/wasm32-wasip2/';

  local libc = unix.library {
    name:: 'wasi-libc',
    archive:: import 'archive.libsonnet',
    only:: ['libc-*/**'],
    edits:: {
      // src/names.c replaces these functions.
      [bottom + 'sources/netdb.c']: [
        ['int getaddrinfo(', 'int __resolve('],
        ['int getnameinfo(', 'static int unused_getnameinfo('],
        ['struct hostent *gethostbyname(', 'static void *unused_gethostbyname('],
        ['const char *hstrerror(', 'static const char *unused_hstrerror('],
      ],
      // A peer can cause `invalid-state`, by resetting its connection.
      [bottom + 'sources/sockets_utils.c']: [['abort(); // If our internal', 'return ENOTCONN; //']],
      [bottom + 'sources/tcp.c']: [
        ['#include <string.h>', '#include <string.h>\n#include <unistd.h>'],
        // In `accept`, such a reset would end the server.
        ['compatible way?\n      abort();', 'compatible way?\nclose(client_fd); errno = ECONNABORTED; return -1;'],
      ],
    },
  };

  local headers = assize.derivation({
    name: 'wasip2-headers',
    inputs: { files: packages.tools.files, old: packages.sysroot, src: libc.src },
    steps: [
      files(['select', '/in/old', '/out', 'include/**', '!include/wasm32-wasip1/**']),
      files(['copy', '/in/old/include/wasm32-wasip1/.'] + unix.paths('/in/src/' + musl + 'include/%s.h', 'netdb syslog') + [include]),
      files(['copy'] + unix.paths('/in/src/' + bottom + 'headers/public/wasi/%s.h', '__generated_wasip2 libc') + [include + 'wasi/']),
      files(['substitute', include + 'wasi/version.h', '#define __wasip1__=#define __wasip2__ 1']),
      // Programs assume this field, even if they use no such socket.
      files(['substitute', include + '__struct_sockaddr_un.h', 'sun_family;=sun_family;\n  char sun_path[108];']),
    ],
  });

  local cc = packages.cc { target:: 'wasm32-wasip2', sysroot:: headers };
  local own(name) =
    cc.object({ name: 'wasip2-' + name, src: assize.source('src'), file: name + '.c', flags: ['-D_GNU_SOURCE', '-Wall', '-Werror'] });
  local library = cc.library({
    name: 'wasip2',
    objects: [own('names'), own('syslog')] + cc.units({
      name: 'wasi-libc',
      src: libc.tree,
      files: [bottom + 'cloudlibc/src/**/*.c', bottom + 'sources/*.c', 'libc-top-half/sources/arc4random.c'] +
             unix.paths(musl + 'src/%s.c', 'env/__stack_chk_fail network/gai_strerror'),
      exclude: ['**/sys/socket/*', '**/*wasip1*', '**/wasip3*', '**/_Exit.c', '**/__main_void.c'],
      include: unix.paths(bottom + '%s', 'cloudlibc/src/include cloudlibc/src headers/private') +
               unix.paths(musl + '%s', 'src/include src/internal arch/wasm32 arch/generic') + ['libc-top-half/headers/private'],
      flags: ['-DNDEBUG', '-Wno-ignored-attributes', '-Wno-parentheses'],
    }),
  });

  assize.derivation({
    name: 'wasip2-sysroot',
    inputs: {
      files: packages.tools.files,
      clang: cc.clang,
      old: packages.sysroot,
      src: libc.src,
      headers: headers,
      library: library,
      start: own('start'),
    },
    steps: [
      files(['copy', '/in/headers/.', '/out']),
      files(['copy', '/in/old/lib/wasm32-unknown-wasip1/.', '/out/lib/wasm32-unknown-wasip2/']),
      files(['select', '/in/old/lib/wasm32-wasip1', lib, '*.a', '!libc.a']),
      files(['copy', '/in/start/start.o', lib + 'crt1-command.o']),
      // The linker takes the first member that defines a symbol.
      {
        run: '/in/clang/' + cc.module,
        args: cc.argv('ar') + [
          'qcsDL',
          lib + 'libc.a',
          '/in/library/' + library.library,
          '/in/src/%ssources/wasip2_component_type.o' % bottom,
          '/in/old/lib/wasm32-wasip1/libc.a',
        ],
      },
    ],
  }) { prebuilt:: 'The object `wasip2_component_type.o` is compiled by the wasi-libc project' }
