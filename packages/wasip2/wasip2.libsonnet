// Programs with sockets, which are components for WASI 0.2. The manual is docs/packaging/sockets.md.
function(assize, packages)
  local tools = packages.tools, files = packages.unix.files;
  local npm(name, version, hash, file) = packages.sources.describe(tools.unpack({
    name: name,
    archive: assize.fetch({ npm: '@bytecodealliance/%s@%s' % [name, version], hash: hash }) {
      prebuilt:: 'Compiled by the Bytecode Alliance',
    },
    strip: 2,
    only: [file],
  }), { license: 'Apache-2.0 WITH LLVM-exception' });
  // Translates the calls of objects and crates that use WASI preview 1 directly.
  local adapter = { file: 'wasi_snapshot_preview1.reactor.wasm', size: 51632 };
  local encoder(world, adapterSize) = tools.command({
    name: 'component',
    module: 'wasm-tools.core.wasm',
    from: npm(
      'jco-transpile',
      '0.25.0',
      'sha512-S+zno0qCmM/7nuMEbLmu7dMimSlv/sZLs/xrmkKgm3ZMISy4ASzoPX7vfxGUSTi3r7DnaNqo4HPhnOFySqst2A==',
      self.module,
    ),
    start: (importstr 'component.wat') %
           { world: std.escapeStringJson(world), worldSize: std.length(world), adapterSize: adapterSize },
  });
  local encode(path) = [
    files(['concat', '/tmp/component-input', '/in/adapter/' + adapter.file, path]),
    { run: '/in/component/bin/component.wasm', stdin: '/tmp/component-input', stdout: path },
  ];

  {
    local this = self,

    sysroot: (import 'sysroot.libsonnet')(assize, packages),

    // The tools that turn a module into a component.
    inputs:: {
      adapter: npm(
        'jco',
        '1.42.0',
        'sha512-kQZ+Y4Gcc5XIXP+sKNAya+ZvOQxO0l5QFLlpmx5KUwlpeAaNK0+81mjx24Iq5evQac5MA0U/2YxMaI+xGSDacA==',
        adapter.file,
      ),
      component: encoder(importstr 'command.wit', adapter.size),
    },

    // The changes to `sh.compiler`.
    compiler:: {
      // The host does not answer a component's requests, so it needs no current system layer.
      // Here, `fstat` does not tell a terminal from a pipe, which the larger buffers rely on.
      cc+:: packages.frozen.layer { target:: 'wasm32-wasip2', baseSysroot:: this.sysroot, largeBuffers:: false },
      settings+:: { link_flags+: ['-fuse-ld=lld'] },
      inputs+:: this.inputs,
    },
    // Tells `configure` that it cannot run the programs that it compiles.
    env:: { build_alias: 'wasm32-unknown-wasi', host_alias: 'wasm32-unknown-wasip2' },
    finishPhase:: importstr 'finish.sh',

    // The changes to `assize.rust`, given the standard library for this target.
    rust(library):: {
      local rust = self,
      // Build scripts may run rustc for either target.
      std:: packages.unix.merge('rust-std', [super.std, library]),
      libc:: '/in/libc/lib/wasm32-wasip2',
      compile(flags, object, optLevel, before=[])::
        local steps = super.compile(flags + ['-Crelocation-model=static'], object, optLevel, before);
        [steps[0], steps[1] { args+: ['--target=wasm32-wasip2'] }],

      // The standard library has its own copy of this function, but does not export it.
      link(flags, to):: super.link(flags + ['--export=cabi_realloc'], to),

      // The symbols of the system layer depend on the standard library.
      local symbols = {
        COPY: '_RNvNtNtCs1UwVrMjOkE_3std3sys2fs4copy',
        PROCESS_ID: '_RNvNtCs1UwVrMjOkE_3std7process2id',
        TEMP_DIR: '_RNvNtCs1UwVrMjOkE_3std3env8temp_dir',
      },
      local system = assize.derivation({
        name: 'system-rust',
        inputs: rust.toolchain { src: assize.source('../system/rust') },
        env: std.mapWithKey(function(_, symbol) '__wrap_' + symbol, symbols),
        steps: rust.compile(
          ['/in/src/system.rs', '--target=wasm32-wasip2', '--edition=2024', '--crate-type=lib', '-Copt-level=s'], '/out/system.o', 's'
        ),
      }) { object:: 'system.o', ldflags:: ['--wrap=' + it for it in std.objectValues(symbols)] },
      commonObjects:: if super.commonObjects == [] then [] else rust.cc.commonObjects + [system],

      finish(path):: { inputs: this.inputs { libc: this.sysroot }, steps: encode(path) },
    },

    // The `finish` for a library, which brings its own world. The adapter determines the version of some imports, so it
    // is the one in the official Rust's linker.
    library(path):: {
      inputs: {
        adapter: packages.sources.describe(tools.unpack({
          name: 'wasi-adapter',
          archive: assize.fetch({
            crate: 'wasi-preview1-component-adapter-provider@46.0.1',
            hash: 'sha256:1b6c48003fe59c201c97a7786ff55feabe6b6f83b598aa9ff5bcc4f94d940bf3',
          }),
          strip: 2,
          only: [adapter.file],
        }), { license: 'Apache-2.0 WITH LLVM-exception' }),
        component: encoder('package assize:empty; world empty {}', 52675),
      },
      steps: encode(path),
    },

    // A check that a package's program is a component that contains `texts`. A build cannot run it.
    check(package, texts):: packages.sh.run({
      name: package.name + '-check',
      inputs: { src: package },
      env: { PROGRAM: '/in/src/%s.wasm' % package.mainProgram },
      script: std.lines(
        ['[ "$(od -An -N8 -tx1 "$PROGRAM")" = " 00 61 73 6d 0d 00 01 00" ]', 'tr "\\0" "\\n" <"$PROGRAM" >text'] +
        ['grep -qF %s text' % std.escapeStringBash(it) for it in ['wasi:sockets/tcp@', 'exit-with-code'] + texts]
      ),
    }),
  }
