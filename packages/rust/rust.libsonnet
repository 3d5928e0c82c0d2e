// The Rust compiler and its standard library. README.md explains where they come from.
function(assize, cc, tools)
  local pinned(name) = assize.fetch({ name: name } + (import 'files.json')[name]);
  local library = tools.unpack({ name: 'rust-std-source', archive: pinned('rust-std-src-1.95.0.tar') });
  local files(args) = { run: '/in/files', args: ['files'] + args };
  local libraries = 'lib/rustlib/wasm32-wasip1/lib';

  assize.rust {
    local rust = self,

    cc:: cc,
    rustc:: pinned('rustc-1.95.0.wasm'),
    std:: tools.unpack({ name: 'rust-std', archive: pinned('rust-std-1.95.0.tar') }),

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

    // The standard library, compiled by `rustc`. Its build scripts and the C library come from `std`.
    stdFromSource::
      local top = rust { rustflags:: ['--sysroot=/build', '-Zforce-unstable-if-unmarked'] }.workspace({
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

    // The test suite of `core`, which exercises most of the code generator.
    checks:: rust { rustflags:: ['-Cdebuginfo=0', '--cap-lints=allow'] }.workspace({
      src: library,
      packages: ['coretests'],
      profile: 'test',
      env: { RUSTC_BOOTSTRAP: '1' },
    }).checks,
  }
