// The standard library in the form that the linker can optimize, or compile for another processor.
function(assize, packages) {
  local rust = self,

  local converter = rust.singleFileTool('bitcode', assize.source('tools/bitcode.rs')),
  local directory(target) = 'lib/rustlib/%s/lib' % target,

  // Returns the `name` and the `recipe` of an archive with the crates. `debug` is 'debug' or 'strip'.
  bitcode(target, processor, debug):: {
    local file = self.name,
    name: 'rust-std-%s-%s-%s-%s.a' % [rust.version, target, processor, debug],
    recipe: assize.run({
      name: 'rust-std-bitcode',
      tool: converter,
      program: 'bitcode.wasm',
      inputs: { std: rust.libraries[target], clang: rust.toolchain.clang },
      args: ['/in/std/' + directory(target), '/out/' + file, if std.member(target, 'wasi') then target else 'wasm32-unknown-unknown'] +
            [processor, debug],
    }),
  },

  // Returns the replacement for `rust.libraries[target]`.
  bitcodeLibrary(target, processor, debug)::
    local archive = rust.bitcode(target, processor, debug);
    local component = { name: 'rust-std', purl: 'pkg:github/rust-lang/rust@' + rust.version, license: 'MIT OR Apache-2.0' };
    local libc = directory(target) + '/self-contained';
    assize.derivation({
      name: 'rust-std-bitcode',
      inputs: { unpack: packages.stage0.unpack, crates: packages.prepared.output(archive.name, archive.recipe, [component]) } +
              if std.member(target, 'wasi') then { files: packages.tools.files, official: rust.libraries[target] } else {},
      steps: [{ run: '/in/unpack', args: ['unpack', '/in/crates/' + archive.name, '/out/' + directory(target)] }] +
             if 'official' in self.inputs then [packages.unix.files(['copy', '/in/official/' + libc, '/out/' + libc])] else [],
    }),
}
