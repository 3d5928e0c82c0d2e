// The sysroot for a native target: musl, the headers of Linux, and LLVM's libraries. Returns a derivation that packs it
// into the archive `file`, because a release carries only single files.
function(assize, packages, llvm, source, runtimes) function(target, file)
  local unix = packages.unix, files = unix.files, sh = packages.sh;
  local machine = (import '../linux/targets.libsonnet')[target];
  local isArm = machine.processor == 'aarch64';
  local kernel = packages.sources.describe((import '../deb.libsonnet')(assize, packages.tools)(
    'linux-headers',
    'linux/linux-libc-dev_6.12.117-1_all.deb',
    'sha256:8b4848725a2705e5b1612f2135c44300716690ba762368ab87df127e9a5ed416',
    1,
    unix.paths('%s/**', 'include/asm-generic include/linux lib/linux/uapi/arm64 lib/linux/uapi/x86'),
  ), { name: 'linux-headers', purl: 'pkg:generic/linux-headers@6.12.117', license: 'GPL-2.0-only WITH Linux-syscall-note' });

  // Programs are position-independent, so that Linux loads them at random addresses.
  local flags = ['-fPIC', '-ffunction-sections', '-fdata-sections'];
  local musl = sh.run({
    name: 'musl-' + machine.processor,
    inputs: { clang: llvm.clang, make: assize.asTool(sh.make), src: packages.libc.musl },
    local tool = '/in/clang/llvm.core.wasm ',
    // A thread that unwinds or prints a backtrace passes through the C library.
    env: { AR: tool + 'ar', CC: tool + 'clang --target=' + target, CFLAGS: '-w -fPIC -fasynchronous-unwind-tables', RANLIB: tool + 'ranlib' },
    script: '/in/src/configure --target=%s --prefix=/out/usr --disable-shared --disable-wrapper && make -s install' % target,
  });

  local withLibc = assize.derivation({
    name: 'linux-libc',
    inputs: {
      files: packages.tools.files,
      [if isArm then 'intrinsics']: llvm.module.tables['clang/lib/Headers'],
      kernel: kernel,
      musl: musl,
      runtime: runtimes.headers,
    },
    steps: [
      files(['copy', '/in/musl/.', '/out']),
      files(['copy', '/in/runtime/c++', '/in/kernel/include/.', '/in/kernel/lib/linux/uapi/%s/asm' % machine.kernel, '/out/usr/include/']),
      files(['copy', '/in/runtime/clang/.'] + (if isArm then ['/in/intrinsics/.'] else []) + ['/out/clang/include/']),
    ],
  });

  local cc = packages.cc { target:: target, sysroot:: withLibc, cflags+:: flags };
  local part(name, paths, flags) = runtimes.part(cc, name, source.runtimes, paths, flags);
  local builtin(names) = unix.paths('compiler-rt/lib/builtins/%s', names);

  local generic = runtimes.builtins(['GENERIC', 'GENERIC_TF', 'BF16'] + if isArm then [] else ['x86_80_BIT']);
  local builtins = part(
    'builtins',
    std.setDiff(std.set(generic), builtin('fp_mode.c')) + builtin('atomic.c clear_cache.c gcc_personality_v0.c') +
    builtin(if isArm then 'aarch64/fp_mode.c cpu_model/aarch64.c' else 'i386/fp_mode.c cpu_model/x86.c'),
    ['-fno-builtin', '-fvisibility=hidden', '-DCOMPILER_RT_HAS_FLOAT16'],
  );
  local unwind = part(
    'libunwind',
    unix.paths('libunwind/src/%s', 'libunwind.cpp UnwindLevel1.c UnwindLevel1-gcc-ext.c UnwindRegistersRestore.S UnwindRegistersSave.S'),
    ['-I/in/src/libunwind/include', '-D_LIBUNWIND_IS_NATIVE_ONLY', '-fno-exceptions', '-fno-rtti', '-funwind-tables'],
  );
  local cxx = runtimes.cxxParts(cc, packages.libcxx.abiFiles + ['cxa_thread_atexit'], []);
  local start(name) = cc.object({ name: name, src: source.runtimes, file: builtin(name + '.c')[0], flags: ['-DCRT_HAS_INITFINI_ARRAY'] });

  local pack = packages.frozen.cc.program({
    name: 'pack',
    objects: [packages.frozen.cc.object({ name: 'pack', src: assize.source('pack'), file: 'pack.c' })],
  });

  sh.run({
    name: file,
    inputs: {
      begin: start('crtbegin'),
      builtins: builtins,
      end: start('crtend'),
      libc: withLibc,
      pack: assize.asTool(pack),
      // Projects name GCC's libraries, whose functions are in the others here.
      libraries: runtimes.archives(cc, 'linux-libraries', { [name]: [] for name in unix.words('atomic c++abi gcc gcc_eh gcc_s') } + {
        'c++': [cxx.standard, cxx.abi],
        unwind: [unwind],
      }),
    },
    env: { FILE: file, RUNTIME: 'clang/lib/' + target },
    script: |||
      cp -R /in/libc/. .
      cp /in/libraries/* usr/lib
      echo 'INPUT(-lc++)' >usr/lib/libstdc++.a
      install -D /in/builtins/part.a "$RUNTIME/libclang_rt.builtins.a"
      cp /in/begin/crtbegin.o "$RUNTIME/clang_rt.crtbegin.o"
      cp /in/end/crtend.o "$RUNTIME/clang_rt.crtend.o"
      find clang usr -type f | sort | pack >"/out/$FILE"
    |||,
  })
