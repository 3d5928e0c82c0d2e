// clang and LLD from source, with back ends for WebAssembly, x86-64 and AArch64. README.md describes the build.
function(assize, packages) assize.package {
  local this = self,
  name:: 'llvm',
  version:: '22.1.8',
  description:: 'clang and LLD from source, for WebAssembly, x86-64 and AArch64',
  license:: 'Apache-2.0 WITH LLVM-exception',
  homepage:: 'https://llvm.org/',
  updates:: 'debian:llvm-toolchain-22',
  archive:: {
    debian: 'llvm-toolchain-22/llvm-toolchain-22_22.1.8.orig.tar.xz',
    hash: 'sha256:b49b9277aef97616320b2da259e1f8174c65b0ce2fbe2e8629644a97693402fe',
  },
  src:: source.unpacked,
  patches:: [assize.source('wasi.patch'), assize.source('../libcxx/wasi.patch')],

  local source = (import 'source.libsonnet')(assize, packages, this),
  local runtimes = (import 'runtimes.libsonnet')(assize, packages, source),
  local wasi = (import 'wasi.libsonnet')(assize, packages, source, runtimes),
  module:: (import 'module.libsonnet')(assize, packages, source, wasi, this.flags),

  build:: this.module.program,

  // The set with this compiler and its C library in place of the prebuilt ones.
  local setWith(clang) = packages { clang: clang, sysroot: wasi.sysroot, llvm:: this },
  packages:: setWith(this.clang),
  check::
    local set = setWith(asCompiler(this, 'bin/llvm.wasm'));
    packages.tools.tree({ name: 'llvm-check', src: set.lua.check, add: { jq: set.jq.check } }),

  // The files that a release carries.
  local prepared = packages.prepared { pins:: import 'files.json', directory:: 'llvm', tools:: [moduleFile] + std.map(sysrootFile, targets) },
  recipes:: prepared.recipes,
  rows:: prepared.rows,

  local component(name) = { name: name, version: this.version, license: this.license, purl: 'pkg:generic/%s@%s' % [name, this.version] },
  local moduleFile = { name: 'llvm-%s.wasm' % this.version, recipe: prepared.program(self.name, this, 'llvm'), cpuSeconds: 10900 },
  // Recipes know the module by the name of the prebuilt one.
  local asCompiler(from, path) = assize.asTool(
    assize.run({ name: 'clang', tool: packages.tools.files, inputs: { from: from }, args: ['copy', '/in/from/' + path, '/out/llvm.core.wasm'] })
  ),
  clang:: asCompiler(prepared.output(moduleFile.name, moduleFile.recipe, [component('clang')]), moduleFile.name),

  local targets = packages.linux.targets,
  local linux = (import 'linux.libsonnet')(assize, packages, this, source, runtimes),
  local sysrootFile(target) = { name: 'sysroot-%s.tar' % target, recipe: linux(target, self.name), cpuSeconds: 300 },
  sysroots:: {
    [target]:
      local file = sysrootFile(target);
      local components = packages.libc.musl.billOfMaterials.components + [component('llvm-runtimes')];
      packages.tools.unpack({ name: 'linux-sysroot', archive: prepared.output(file.name, file.recipe, components), file: file.name })
    for target in targets
  },
}
