// The Rust compiler and its standard library. README.md explains where they come from.
function(assize, cc, tools, wasip2=error 'rust: the target wasm32-wasip2 needs `packages.wasip2`')
  local pinned(name) = assize.fetch({ name: name } + (import 'files.json')[name]) {
    local license = 'MIT OR Apache-2.0',
    local libc = { purl: 'pkg:generic/wasi-libc', license: 'MIT AND BSD-2-Clause AND CC0-1.0' },
    local hasLibc = std.member(['rust-std-1.95.0.tar', 'rust-std-wasip2-1.95.0.tar'], name),
    prebuilt::
      if std.endsWith(name, '.wasm') then 'Compiled by the Assize project with the official rustc; `assize bootstrap rust` repeats that'
      else if std.endsWith(name, '-src-1.95.0.tar') then null
      else 'Compiled by the Rust project',
    billOfMaterials:: {
      isComplete: true,
      components: [
        if std.startsWith(name, 'rustc') then { purl: 'pkg:generic/rustc@1.95.0', license: license }
        else { name: 'rust-std', purl: 'pkg:github/rust-lang/rust@1.95.0', license: license, bundled: if hasLibc then [libc] else [] },
      ],
    },
  };
  local library = tools.unpack({ name: 'rust-std-source', archive: pinned('rust-std-src-1.95.0.tar') });
  local files(args) = { run: '/in/files', args: ['files'] + args };
  local libraries = 'lib/rustlib/wasm32-wasip1/lib';

  local compiler = tools.tree({
    name: 'rustc-source',
    src: tools.unpack({ name: 'rustc-upstream', archive: pinned('rustc-src-1.95.0.tar') }),
    patches: [assize.source('compiler/upstream.patch')],
    add: { '.': assize.source('compiler') },
  });
  local variables = [std.splitLimit(it, '=', 1) for it in std.split(importstr 'compiler/environment', '\n') if it != ''];

  assize.rust {
    local rust = self,

    // The standard library has its own buffers.
    cc:: cc { largeBuffers:: false },
    commonObjects::
      super.commonObjects + if super.commonObjects == [] then [] else [(import '../system/system.libsonnet').rust(rust)],
    rustc:: pinned('rustc-1.95.0.wasm'),
    std:: tools.unpack({ name: 'rust-std', archive: pinned('rust-std-1.95.0.tar') }),
    stdWasip2:: tools.unpack({ name: 'rust-std-wasip2', archive: pinned('rust-std-wasip2-1.95.0.tar') }),
    // The standard library of each target.
    libraries:: {
      'wasm32-wasip1': rust.std,
      'wasm32-wasip2': rust.stdWasip2,
      'wasm32-unknown-unknown': tools.unpack({ name: 'rust-std-unknown', archive: pinned('rust-std-unknown-1.95.0.tar') }),
      'wasm32v1-none': tools.unpack({ name: 'rust-std-v1', archive: pinned('rust-std-v1-1.95.0.tar') }),
    },
    nativeLibraries:: std.mapWithKey(function(_, machine) tools.unpack({
      name: 'rust-std-' + machine.processor,
      archive: pinned('%s-1.95.0.tar' % self.name),
    }), import '../linux/targets.libsonnet'),
    targets+:: { 'wasm32-wasip2': wasip2.rust(rust.stdWasip2), 'wasm32-unknown-unknown': {}, 'wasm32v1-none': {} },
    version:: '1.95.0',

    // runtime/programs.rs runs clang with these headers.
    scriptInputs:: { sysroot: assize.asTool(rust.cc.sysroot) },
    scriptSettings:: ['WASI_SYSROOT=/in/sysroot'],

    runtime:: assize.derivation({
      name: 'rust-runtime',
      inputs: rust.toolchain {
        src: assize.source('runtime'),
        bridge: assize.source('compiler/src/bridge.rs'),
        process: assize.source('compiler/src/process.rs'),
      },
      env: { RUSTC_BOOTSTRAP: '1' },
      steps: std.flatMap(function(name) rust.compile(
        ['/in/src/%s.rs' % name, '--edition=2024', '--crate-type=lib', '-Copt-level=2', '--emit=metadata=/out/lib%s.rmeta' % name],
        '/out/lib%s.o' % name,
        '2',
      ), ['host', 'plugin']),
    }),

    // Builds `NAME.wasm` from one file, which may run child processes.
    singleFileTool(name, file):: assize.derivation({
      name: 'rust-' + name,
      inputs: rust.toolchain { src: file, process: assize.source('compiler/src/process.rs') },
      steps: rust.compile(['/in/src', '--edition=2024', '-Copt-level=1'], '/build/crate.o', '1') +
             [rust.link(['--strip-all'], '/out/%s.wasm' % name)],
    }),

    // The same compiler, for programs whose `std::process::Command` must work.
    withCommands:: rust {
      local library = assize.derivation({
        name: 'rust-commands',
        inputs: rust.toolchain { src: assize.source('commands'), command: assize.source('runtime/command.rs') },
        steps: rust.compile(
          ['/in/src/commands.rs', '--crate-name=with_commands', '--edition=2024', '--crate-type=lib', '-Copt-level=s'] +
          ['--emit=metadata=/out/libwith_commands.rmeta'],
          '/out/libwith_commands.o',
          's',
        ),
      }),
      toolchain+:: { commands: library },
      rustflags+:: ['--extern=std=/in/commands/libwith_commands.rmeta', '-Ldependency=/in/commands'],
    },

    // The standard library, compiled by `rustc`. Its build scripts and the C library come from `std`.
    stdFromSource::
      local top = rust { rules:: 1, rustflags:: ['--sysroot=/build', '-Zforce-unstable-if-unmarked'] }.workspace({
        src: library,
        packages: ['sysroot'],
        features: ['backtrace'],
        env: { RUSTC_BOOTSTRAP: '1' },
        // These crates include files from other directories.
        overrides: { [name]: { files: ['**'] } for name in ['alloc', 'compiler_builtins', 'core', 'std', 'std_detect'] },
      }).lib.sysroot;
      local crates = { [it.name]: it for it in top.dependencies };
      assize.derivation({
        name: 'rust-std',
        inputs: crates { files: tools.files, official: rust.std },
        steps: [files(
          ['copy', '/in/official/%s/self-contained' % libraries] +
          ['/in/%s/.' % name for name in std.objectFields(crates)] + ['/out/%s/' % libraries]
        )],
      }),

    // The same tools, with a compiler that `rustc` has built. A correct compiler generates the same
    // IR as its predecessor, so clang has no work after the first stage.
    next::
      local program = rust { rules:: 1, keepIR:: true, rustflags:: ['--cap-lints=allow'] }.program({
        name: 'rustc',
        src: compiler,
        profile: 'sandbox',
        env: { [it[0]]: it[1] for it in variables },
        overrides: {
          rustc_errors: { files: ['compiler/rustc_error_codes/**'] },
          rustc_proc_macro: { files: ['library/**'] },
        },
      });
      rust { rustc:: program, module:: 'bin/rustc.wasm' },

    // The test suite of `core`, which exercises most of the code generator.
    checks:: rust { rules:: 1, rustflags:: ['-Cdebuginfo=0', '--cap-lints=allow'] }.workspace({
      src: library,
      packages: ['coretests'],
      profile: 'test',
      env: { RUSTC_BOOTSTRAP: '1' },
    }).checks,
  }
