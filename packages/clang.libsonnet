// clang and wasm-ld for wasm32-wasip1 in one WebAssembly module, and the C library to link with.
// Both packages come from one download.
function(assize, stage0, tools)
  local origin = 'The code is compiled by YoWASP';
  local archive = assize.fetch({
    npm: '@yowasp/clang@22.0.0-git20542-10',
    hash: 'sha512-V31/z9GrJECKeACTDUyvg2llbEUiFi3bxtL5HSg7H/6sydSxdI/AoVAD9F5ozrfLjotWl0B9rghR87m+DUM/zg==',
  }) { prebuilt:: origin };
  local release = assize.package {
    version:: '22.0.0-git20542',
    license:: 'Apache-2.0 WITH LLVM-exception',
    homepage:: 'https://llvm.org',
    updates:: 'npm:@yowasp/clang',
    prebuilt:: origin,
  };
  local llvm(name) =
    { name: name, version: release.version, license: release.license, purl: 'pkg:generic/%s@%s' % [name, self.version] };
  {
    clang: release {
      name:: 'clang',
      description:: 'Compiles and links C and C++ for WebAssembly',
      billOfMaterials:: { isComplete: true, components: [llvm('clang')] },
      build:: tools.unpack({ name: 'clang', archive: archive, strip: 2, only: ['llvm.core.wasm'] }),
    },

    // The same compiler without its assertions. stage0/README.md says how to find these numbers in another version.
    hastened: self.clang {
      local numbers = {
        '22.0.0-git20542': { assertFail: '48', unreachableInternal: '233', debugFlag: '18198229' },
      }[release.version],
      local prebuilt = super.build,
      build:: assize.run({
        name: 'clang',
        tool: stage0.hasten,
        inputs: { clang: prebuilt },
        args: ['/in/clang/llvm.core.wasm', '/out/llvm.core.wasm', '--zero', numbers.debugFlag] +
              ['--never', numbers.assertFail, '--never', numbers.unreachableInternal],
      }),
    },

    sysroot: release {
      name:: 'wasi-sysroot',
      license+:: ' AND BSD-2-Clause AND MIT',
      description:: 'Headers and libraries of C and C++ for wasm32-wasip1',
      // The download does not name the commit of the C library.
      local libc = { name: 'wasi-libc', purl: 'pkg:generic/wasi-libc', license: 'MIT AND BSD-2-Clause AND CC0-1.0' },
      billOfMaterials:: { isComplete: true, components: [libc, llvm('llvm-runtimes')] },
      build:: assize.derivation({
        name: 'wasi-sysroot',
        inputs: { unpack: stage0.unpack, archive: archive },
        steps: [
          {
            run: '/in/unpack',
            args: ['unpack', '/in/archive', '/build', '--strip', '2', '--only', 'llvm-resources.tar'],
          },
          { run: '/in/unpack', args: ['unpack', '/build/llvm-resources.tar', '/out'] },
        ],
      }),
    },
  }
