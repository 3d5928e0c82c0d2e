// The standard library in the form that the linker can optimize, or compile for another processor.
//
// It is compiled from source, because the bitcode in the official library is for a newer LLVM than that of our clang.
function(assize, packages) {
  local rust = self,
  local files = packages.unix.files,

  local directory(target) = 'lib/rustlib/%s/lib' % target,

  local settings(target, processor, debug) = {
    rustflags+:: ['-Cdebuginfo=%d' % if debug == 'debug' then 1 else 0] + if processor == 'mvp' then ['-Ctarget-cpu=mvp'] else [],
    compile(flags, object, optLevel, before=[])::
      local steps = super.compile(flags, object, optLevel, before);
      local triple = if std.member(target, 'wasi') then target else 'wasm32-unknown-unknown';
      // Calls into this crate appear only after the optimization.
      local isRuntime = std.member(flags, '--crate-name=compiler_builtins');
      [steps[0], steps[1] { args+: ['--target=' + triple, '-mcpu=mvp'] + if isRuntime then [] else ['-flto'] }],
  },

  // Returns the `name`, the `recipe` and the `key` of an archive with the crates. `debug` is 'debug' or 'strip'.
  bitcode(target, processor, debug):: {
    local file = self.name,
    local crates = rust.libraryCrates(target, settings(target, processor, debug)),
    name: 'rust-std-%s-%s-%s-%s.a' % [rust.version, target, processor, debug],
    // Planning the recipe needs the library's source, which a user of the pinned archive should not have to download.
    // This derivation is never built, but changes with the same compilers, sources and flags.
    key:
      local compiler = rust { rustflags:: [] } + settings(target, processor, debug);
      assize.derivation({
        name: 'rust-std-bitcode-key',
        inputs: compiler.toolchain { src: rust.librarySource, runtime: rust.runtime },
        steps: compiler.compile(['--target=' + target] + compiler.rustflags, '/out/crate.o', '3'),
      }),
    recipe: assize.derivation({
      name: 'rust-std-bitcode',
      inputs: crates { clang: rust.toolchain.clang, files: packages.tools.files },
      steps: [files(['select', '/in/' + name, '/build/crates', 'lib*']) for name in std.objectFields(crates)] + [
        files(['list', '/build/crates']) { stdout: '/build/members' },
        {
          run: '/in/clang/' + rust.cc.module,
          args: rust.cc.argv('ar') + ['rcSD', '--format=gnu', '/out/' + file, '@/build/members'],
          cwd: '/build/crates',
        },
      ],
    }),
  },

  // Returns the replacement for `rust.libraries[target]`.
  bitcodeLibrary(target, processor, debug)::
    local archive = rust.bitcode(target, processor, debug);
    local component = { name: 'rust-std', purl: 'pkg:github/rust-lang/rust@' + rust.version, license: 'MIT OR Apache-2.0' };
    local libc = directory(target) + '/self-contained';
    assize.derivation({
      name: 'rust-std-bitcode',
      inputs: { unpack: packages.stage0.unpack, crates: packages.prepared.output(archive.name, archive.recipe, [component], archive.key) } +
              if std.member(target, 'wasi') then { files: packages.tools.files, official: rust.libraries[target] } else {},
      steps: [{ run: '/in/unpack', args: ['unpack', '/in/crates/' + archive.name, '/out/' + directory(target)] }] +
             if 'official' in self.inputs then [files(['copy', '/in/official/' + libc, '/out/' + libc])] else [],
    }),

  // This library is small, and contracts optimize it anyway, so one form serves all builds.
  libraries+:: { 'wasm32v1-none': rust.bitcodeLibrary('wasm32v1-none', 'generic', 'strip') },
}
