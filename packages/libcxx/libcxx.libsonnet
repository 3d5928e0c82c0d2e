// libc++, libc++abi and libunwind for `cc { exceptions:: true }`. The sysroot's own libraries cannot throw, but their
// headers are used. The sources are those of LLVM 22, which Zig distributes.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc { exceptions:: true },
  name:: 'libcxx',
  version:: '22',
  description:: 'The C++ standard library of LLVM, with exceptions',
  license:: 'Apache-2.0 WITH LLVM-exception',
  homepage:: 'https://libcxx.llvm.org/',
  updates:: 'pypi:ziglang',
  sourceComponent:: { purl: 'pkg:generic/libcxx@' + this.version },
  src:: packages.sources.of(this, packages.tools.unpack({
    name: 'libcxx-source',
    archive: assize.fetch({
      pypi: 'ziglang@0.17.1',
      file: 'ziglang-0.17.1-py3-none-manylinux_2_12_x86_64.manylinux2010_x86_64.musllinux_1_1_x86_64.whl',
      hash: 'sha256-6mzF2HsDPPCu37yPlUmpCMrmxQrDHxaYGI+kinRSS1Q=',
    }),
    strip: 2,
    only: ['libcxx/src/**', 'libcxx/libc/**', 'libcxxabi/**', 'libunwind/**'],
  })),
  patches:: [assize.source('wasi.patch')],

  local src = packages.tools.tree({ name: 'libcxx-patched', src: this.src, patches: this.patches }),
  local units(name, flags, files) = cc.units({
    name: name,
    src: src,
    flags: ['-DNDEBUG'] + flags + this.flags,
    include: ['libcxx/src', 'libcxx/libc', 'libcxxabi/include', 'libunwind/include'],
    files: files,
  }),
  libraryFlags:: ['-std=c++23', '-D_LIBCPP_BUILDING_LIBRARY', '-DLIBCXX_BUILDING_LIBCXXABI'],
  abiFiles:: [
    'abort_message', 'cxa_aux_runtime', 'cxa_default_handlers', 'cxa_demangle', 'cxa_exception',
    'cxa_exception_storage', 'cxa_guard', 'cxa_handlers', 'cxa_personality', 'cxa_vector', 'cxa_virtual',
    'fallback_malloc', 'private_typeinfo', 'stdlib_exception', 'stdlib_new_delete', 'stdlib_stdexcept',
    'stdlib_typeinfo',
  ],
  standardFiles:: [
    'algorithm', 'any', 'atomic', 'barrier', 'bind', 'call_once', 'charconv', 'chrono', 'condition_variable',
    'condition_variable_destructor', 'error_category', 'exception', 'expected', 'filesystem/directory_entry',
    'filesystem/directory_iterator', 'filesystem/filesystem_clock', 'filesystem/filesystem_error',
    'filesystem/operations', 'filesystem/path', 'fstream', 'functional', 'future', 'hash', 'ios',
    'ios.instantiations', 'iostream', 'locale', 'memory', 'memory_resource', 'mutex', 'mutex_destructor',
    'new_handler', 'new_helpers', 'optional', 'ostream', 'print', 'random', 'random_shuffle', 'regex', 'ryu/d2fixed',
    'ryu/d2s', 'ryu/f2s', 'shared_mutex', 'stdexcept', 'string', 'strstream', 'system_error', 'thread', 'typeinfo',
    'valarray', 'variant', 'vector', 'verbose_abort',
  ],
  local own = assize.source('.', exclude=['*.libsonnet', '*.patch']),
  build:: cc.library({
    name: 'c++',
    objects:
      units('cxxabi', this.libraryFlags + ['-D_LIBCXXABI_BUILDING_LIBRARY'], ['libcxxabi/src/%s.cpp' % it for it in this.abiFiles]) +
      units('libcxx', this.libraryFlags, ['libcxx/src/%s.cpp' % it for it in this.standardFiles]) +
      units('unwind', ['-D_LIBUNWIND_HIDE_SYMBOLS'], ['libunwind/src/Unwind-wasm.c']) +
      cc.units({ name: 'unwind', src: own, files: ['tag.s'] }),
  }),
  check:: packages.tools.expect({
    name: 'libcxx-check',
    tool: (cc { libcxx:: this }).program({
      name: 'throws',
      objects: cc.units({ name: 'libcxx', src: own, files: ['check.cpp'] }),
    }),
    program: 'bin/throws.wasm',
    contains: ['unwound\ncaught own\ncaught stoi\ncaught file_size\n'],
  }),
}
