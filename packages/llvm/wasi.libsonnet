// The sysroot for wasm32-wasip1, from source. It has the layout of the prebuilt one.
function(assize, packages, source, runtimes)
  local unix = packages.unix, files = unix.files;
  local plan = (import 'plan.json').libc;
  local bottom = 'libc-bottom-half/', musl = 'libc-top-half/musl/';
  local src = packages.sources.unpack({ name: 'wasi-libc', archive: import '../wasip2/archive.libsonnet' }, ['dlmalloc/**', 'fts/**', 'libc-*/**', '!**/*.o']);

  local include = '/out/include/wasm32-wasip1/';
  local wanted = ['**/*.h'] + unix.paths('!%s', plan.omittedHeaders);
  local headers = assize.derivation({
    name: 'wasi-headers',
    inputs: packages.sh.inputs { files: packages.tools.files, runtime: runtimes.headers, src: src },
    stdin: { version: '#ifndef __wasip1__\n#define __wasip1__ 1\n#endif\n' },
    steps: [
      files(['copy', '/in/runtime/clang/.', '/in/runtime/c++', '/out/include/']),
      files(['select', '/in/src/' + musl + 'include', include] + wanted),
      files(['select', '/in/src/' + musl + 'arch/generic', include] + wanted),
      files(['select', '/in/src/' + musl + 'arch/wasm32', include, 'bits/*.h']),
      files(['select', '/in/src/' + bottom + 'headers/public', include, '**/*.h', '!wasi/__generated_*']),
      files(['copy', '/in/src/fts/musl-fts/fts.h', include]),
      files(['write', '--json-field', 'version', include + 'wasi/version.h']),
      packages.sh.step(
        'cd /in/src/%s && sed -f tools/mkalltypes.sed arch/wasm32/bits/alltypes.h.in include/alltypes.h.in >%sbits/alltypes.h' % [musl, include]
      ),
    ],
  });

  local cc = packages.cc { sysroot:: headers, cflags+:: ['-fno-ident'] };
  local internal =
    ['-DBULK_MEMORY_THRESHOLD=32', '-mthread-model', 'single', '-fno-trapping-math'] +
    unix.paths('-I/in/src/' + musl + '%s', 'src/include src/internal arch/wasm32 arch/generic') +
    unix.paths('-I/in/src/%s', 'libc-top-half/headers/private libc-bottom-half/cloudlibc/src');
  local flagsFor = {
    dlmalloc: ['-I/in/src/dlmalloc/include'],
    fts: ['-I/in/src/fts'] + internal,
    'libc-bottom-half': unix.paths('-I/in/src/' + bottom + '%s', 'cloudlibc/src/include headers/private') + internal,
    'libc-top-half': internal,
  };
  local part(directory, names, flags=flagsFor[std.split(directory, '/')[0]], name=std.strReplace(directory, '/', '-')) =
    runtimes.part(cc, 'wasi-' + name, src, unix.paths(directory + '/%s.c', names), flags);

  local throwing = ['cxa_exception', 'cxa_personality'];
  local cxx = runtimes.cxxParts(cc, std.setDiff(packages.libcxx.abiFiles, throwing) + ['cxa_noexception'], ['-fno-exceptions']);
  // This C library always formats `long double`, so the libraries that choose the formats are empty too.
  local empty = unix.words('c-printscan-long-double c-printscan-no-floating-point crypt m pthread resolv rt util xnet');
  local libraries = runtimes.archives(cc, 'wasi-libraries', { [name]: [] for name in empty } + {
    c: [part(directory.key, directory.value) for directory in std.objectKeysValues(plan.files)],
    'c++': [cxx.standard],
    'c++abi': [cxx.abi],
    dl: [part(musl + 'src/misc', 'dl', name='dl')],
    setjmp: [part(musl + 'src/setjmp/wasm32', 'rt', internal + ['-mllvm', '-wasm-enable-sjlj', '-mllvm', '-wasm-use-legacy-eh=false'])],
    'wasi-emulated-getpid': [part(bottom + 'getpid', 'getpid')],
    'wasi-emulated-mman': [part(bottom + 'mman', 'mman')],
    'wasi-emulated-process-clocks': [part(bottom + 'clocks', 'clock getrusage times')],
    'wasi-emulated-signal': [
      part(bottom + 'signal', 'signal', []),
      part(musl + 'src', 'signal/psignal string/strsignal', internal + ['-D_WASI_EMULATED_SIGNAL']),
    ],
  });
  local start(name) = cc.object({ name: name, src: src, file: bottom + 'crt/%s.c' % name, flags: internal + ['-w'] });

  local lib = '/out/lib/wasm32-wasip1/';
  {
    headers: headers,
    sysroot: assize.derivation({
      name: 'wasi-sysroot',
      inputs: {
        builtins: runtimes.part(cc, 'builtins', source.runtimes, runtimes.builtins(['GENERIC', 'GENERIC_TF']), ['-fno-builtin']),
        command: start('crt1-command'),
        files: packages.tools.files,
        headers: headers,
        libraries: libraries,
        reactor: start('crt1-reactor'),
      },
      steps: [
        files(['copy', '/in/headers/.', '/out']),
        files(['copy', '/in/libraries/.', '/in/command/.', '/in/reactor/.', lib]),
        files(['copy', lib + 'crt1-command.o', lib + 'crt1.o']),
        files(['copy', '/in/builtins/part.a', '/out/lib/wasm32-unknown-wasip1/libclang_rt.builtins.a']),
      ],
    }),
  }
