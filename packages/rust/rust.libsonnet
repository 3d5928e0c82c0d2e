// The Rust compiler and its standard library. README.md explains where they come from.
function(assize, cc, tools, wasip2=error 'rust: the target wasm32-wasip2 needs `packages.wasip2`')
  local version = '1.100.1';
  local pinned(stem, extension='tar') =
    local name = '%s-%s.%s' % [stem, version, extension];
    assize.fetch({ name: name } + (import 'files.json')[name]) {
      local license = 'MIT OR Apache-2.0',
      local libc = { purl: 'pkg:generic/wasi-libc', license: 'MIT AND BSD-2-Clause AND CC0-1.0' },
      local hasLibc = std.member(['rust-std', 'rust-std-wasip2'], stem),
      prebuilt::
        if extension == 'wasm' then 'Compiled by the Assize project with the official rustc; `assize bootstrap rust` repeats that'
        else if std.endsWith(stem, '-src') then null
        else 'Compiled by the Rust project',
      billOfMaterials:: {
        isComplete: true,
        components: [
          if std.startsWith(stem, 'rustc') then { purl: 'pkg:generic/rustc@' + version, license: license }
          else { name: 'rust-std', purl: 'pkg:github/rust-lang/rust@' + version, license: license, bundled: if hasLibc then [libc] else [] },
        ],
      },
    };
  local official(name) = tools.unpack({ name: name, archive: pinned(name) });
  local files(args) = { run: '/in/files', args: ['files'] + args };

  // These settings change nothing here, but every user would get warnings about them.
  local ignored = ['cargo-features = ["profile-rustflags"]', 'codegen-units = 10000', 'rustflags = ["-Cpanic=abort"]'];
  local library = assize.derivation({
    name: 'rust-std-source',
    inputs: { files: tools.files, src: tools.unpack({ name: 'rust-std-upstream', archive: pinned('rust-std-src') }) },
    steps: [
      files(['copy', '/in/src/.', '/out']),
      files(['substitute', '--in', '/out/Cargo.toml', '--out', '/out/Cargo.toml'] + std.flatMap(function(line) ['--replace', line, ''], ignored)),
    ],
  });
  local libraries = 'lib/rustlib/wasm32-wasip1/lib';

  local compiler = tools.tree({
    name: 'rustc-source',
    src: tools.unpack({ name: 'rustc-upstream', archive: pinned('rustc-src') }),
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
    rustc:: pinned('rustc', 'wasm'),
    std:: official('rust-std'),
    stdWasip2:: official('rust-std-wasip2'),
    // The standard library of each target. bitcode.libsonnet adds one.
    libraries:: { 'wasm32-wasip1': rust.std, 'wasm32-wasip2': rust.stdWasip2, 'wasm32-unknown-unknown': official('rust-std-unknown') },
    nativeLibraries:: std.mapWithKey(function(_, machine) official('rust-std-' + machine.processor), import '../linux/targets.libsonnet'),
    targets+:: { 'wasm32-wasip2': wasip2.rust(rust.stdWasip2), 'wasm32-unknown-unknown': {}, 'wasm32v1-none': {} },
    version:: version,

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

    librarySource:: library,
    // Returns the builds of the standard library's crates for a target, by their names. `changes` applies to their
    // compiler, but not to that of their build scripts.
    libraryCrates(target, changes={})::
      local compiler = rust { rustflags:: ['--sysroot=/build', '-Zforce-unstable-if-unmarked', '--cap-lints=allow'] };
      local top = compiler { compilerFor(plan, args):: compiler + changes }.units({
        src: library,
        target: target,
        local hasStd = target != 'wasm32v1-none',
        packages: [if hasStd then 'sysroot' else 'alloc'],
        features: if hasStd then ['backtrace'] else [],
        env: { RUSTC_BOOTSTRAP: '1' },
        // These crates include files from other directories.
        overrides: { [name]: { files: ['**'] } for name in ['alloc', 'compiler_builtins', 'core', 'std', 'std_detect'] },
      })[0];
      { [build.name]: build for build in [top.builds.whole] + top.dependencies },

    // The standard library, compiled by `rustc`. Its build scripts and the C library come from `std`.
    stdFromSource::
      local crates = rust.libraryCrates('wasm32-wasip1');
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
