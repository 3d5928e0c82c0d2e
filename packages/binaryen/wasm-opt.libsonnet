// Binaryen's optimizer, without the parts that need LLVM: DWARF and the pass `outlining`.
function(assize, packages) packages.unix.program {
  local this = self,
  local unix = packages.unix,

  name:: 'wasm-opt',
  version:: '120',
  description:: 'Optimizes and transforms WebAssembly modules',
  license:: 'Apache-2.0 AND MIT',
  homepage:: 'https://github.com/WebAssembly/binaryen',
  updates:: 'debian:binaryen',
  archive:: {
    debian: 'binaryen/binaryen_120.orig.tar.gz',
    hash: 'sha256:a4edd532d37b33d88e28e8d770f7177a7c0bb4495eabc6f5ecd41ffc5fd4db90',
  },
  only:: ['src/**', 'third_party/FP16/**'],

  // Each group is compiled as one file, so that headers and templates are compiled once for many files. A file belongs
  // to the first group that matches it. Files that define the same name are in different groups.
  local passes(initials) = unix.paths('passes/%s*', initials),
  local groups = std.map(function(it) ['src/%s.cpp' % pattern for pattern in it], [
    ['analysis/*', 'passes/TypeGeneralizing'],
    passes('A B C D E F'),
    passes('G H I J L'),
    passes('M N O'),
    passes('P R'),
    ['passes/*'],
    ['ir/*', 'cfg/*'],
    ['parser/*'],
    ['wasm/wasm-type', 'asmjs/*', 'support/*'],
    ['wasm/*'],
    ['emscripten-optimizer/*'],
    ['tools/fuzzing/*'],
    ['tools/wasm-opt'],
  ]),
  local omitted = unix.paths('src/%s.cpp', 'passes/Outlining passes/hash-stringify-walker support/suffix_tree*'),
  local unity(i) = std.lines([
    '#undef DEBUG_TYPE\n#include "%s"' % it
    for it in assize.glob(this.src, groups[i], exclude=omitted + std.flattenArrays(groups[:i]))
  ]),
  local units = { ['unity%d.cpp' % i]: unity(i) for i in std.range(0, std.length(groups) - 1) },

  config:: units { 'config.h': { PROJECT_VERSION: '"%s"' % this.version } },
  copies:: { 'intrinsics.cpp': 'src/passes/WasmIntrinsics.cpp.in' },
  edits:: {
    // Another header has the same guard.
    'src/ir/function-utils.h': [['wasm_ir_function_h', 'wasm_ir_function_utils_h']],
    // The C++ library cannot destroy the variables of a thread.
    'src/support/istring.cpp': [['thread_local static', 'static']],
    'intrinsics.cpp': unix.fill({
      WASM_INTRINSICS_EMBED: std.escapeStringJson(assize.read(this.src, 'src/passes/wasm-intrinsics.wat')),
    }),
  },
  cc:: packages.cc { exceptions:: true, cflags:: ['-Os'] },
  objects:: this.cc.units({
    name: this.name,
    src: this.tree,
    files: std.objectFields(units) + ['intrinsics.cpp'],
    include: ['.', 'src', 'src/tools', 'third_party/FP16/include'],
    flags: ['-std=c++17', '-w', '-fno-rtti', '-DNDEBUG', '-DSKIP_OUTLINING'] + this.flags,
    limits: { memory: 4 * 1024 * 1024 * 1024, seconds: 3600 },
  }),

  check:: self.test([
    self.run(['-O2', '-S', 'sum.wat', '-o', 'optimized.wat']),
    unix.contains('/build/optimized.wat', ['(result i32)\n  (i32.const 42)\n )']),
    // A program from the set's compiler still works after the optimization.
    self.run(['-O2', '/in/hello/bin/hello.wasm', '-o', 'hello.wasm']),
    { run: '/in/hello/bin/hello.wasm', args: ['hello'], stdout: '/build/expected' },
    { run: '/build/hello.wasm', args: ['hello'], stdout: '/out/stdout' },
    unix.equal('/build/expected', '/out/stdout'),
  ], {
    'sum.wat': |||
      (module
        (func $add (param i32 i32) (result i32) (i32.add (local.get 0) (local.get 1)))
        (func (export "answer") (result i32) (call $add (i32.const 40) (i32.const 2))))
    |||,
  }, { hello: packages.hello }),
}
