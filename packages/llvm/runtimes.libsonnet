// The parts of a sysroot that come from LLVM: clang's headers, its builtins, and the C++ library.
function(assize, packages, source)
  local unix = packages.unix, files = unix.files;
  local plan = import 'plan.json';
  local stem(path) = std.splitLimitR(std.reverse(std.split(path, '/'))[0], '.', 1)[0];
  local llvm(cc, tool, args) = { run: '/in/clang/' + cc.module, args: cc.argv(tool) + args };

  {
    // Compiles small files in one action, and returns `/out/part.a`.
    part(cc, name, src, paths, flags)::
      local object(path) = '/build/%s.o' % stem(path);
      assize.derivation({
        name: name,
        inputs: { clang: cc.clang, src: src, sysroot: cc.sysroot },
        steps: [
          llvm(cc, 'clang', cc.where + cc.cflags + ['-DNDEBUG', '-w'] + flags + ['-c', '/in/src/' + path, '-o', object(path)])
          for path in paths
        ] + [llvm(cc, 'ar', ['qcsD', '/out/part.a'] + std.map(object, paths))],
      }),

    // Returns a directory of libraries. `libraries` maps each one's name to its parts.
    archives(cc, name, libraries)::
      assize.derivation({
        name: name,
        inputs: { [part.name]: part for parts in std.objectValues(libraries) for part in parts } + { clang: cc.clang },
        steps: [
          llvm(cc, 'ar', ['qcsDL', '/out/lib%s.a' % library.key] + ['/in/%s/part.a' % part.name for part in library.value])
          for library in std.objectKeysValues(libraries)
        ],
      }),

    // Returns the files in some of compiler-rt's lists.
    builtins(lists):: std.flatMap(function(list) unix.paths('compiler-rt/lib/builtins/%s.c', plan.builtins[list]), lists),

    cxxParts(cc, abiFiles, flags)::
      local libcxx = packages.libcxx;
      local include = unix.paths('-I/in/src/%s', 'libcxx/src libc libcxxabi/include libunwind/include');
      local common = libcxx.libraryFlags + ['-DLIBC_NAMESPACE=__llvm_libc_common_utils'] + include + flags;
      {
        abi: $.part(cc, 'libcxxabi', source.runtimes, ['libcxxabi/src/%s.cpp' % name for name in abiFiles], common + ['-D_LIBCXXABI_BUILDING_LIBRARY']),
        standard: $.part(cc, 'libcxx', source.runtimes, ['libcxx/src/%s.cpp' % name for name in libcxx.standardFiles], common),
      },

    // The settings are those of the prebuilt sysroot, so that C++ from both compilers can be linked together.
    local settings =
      { ['_LIBCPP_HAS_' + name]: 1 for name in unix.words('FILESYSTEM LOCALIZATION MONOTONIC_CLOCK MUSL_LIBC RANDOM_DEVICE TERMINAL THREADS UNICODE WIDE_CHARACTERS') } +
      {
        ['_LIBCPP_' + name]: 0
        for name in unix.words(|||
          ABI_FORCE_ITANIUM ABI_FORCE_MICROSOFT HAS_THREAD_API_C11 HAS_THREAD_API_EXTERNAL HAS_THREAD_API_PTHREAD HAS_THREAD_API_WIN32
          HAS_TIME_ZONE_DATABASE HAS_VENDOR_AVAILABILITY_ANNOTATIONS INSTRUMENTED_WITH_ASAN LIBC_NEWLIB LIBC_PICOLIBC
        |||)
      } + {
        _LIBCPP_ABI_NAMESPACE: '__2',
        _LIBCPP_ABI_VERSION: 2,
        _LIBCPP_ASSERTION_SEMANTIC_DEFAULT: 2,
        _LIBCPP_HARDENING_MODE_DEFAULT: 2,
        _LIBCPP_PSTL_BACKEND_STD_THREAD: '',
      },

    // The headers of clang in `clang`, and those of the C++ library in `c++/v1`.
    headers: assize.derivation({
      name: 'llvm-runtime-headers',
      inputs: { files: packages.tools.files, src: source.runtimes },
      stdin: { settings: '#pragma once\n' + unix.defines(settings) },
      steps: [
        files(['copy', '/in/src/clang/lib/Headers', '/out/clang']),
        files(['select', '/in/src/libcxx/include', '/out/c++/v1', '!*.in', '!*.txt', '!__cxx03/**']),
        files(['select', '/in/src/libcxxabi/include', '/out/c++/v1', '*.h']),
        files(['copy', '/in/src/libcxx/vendor/llvm/default_assertion_handler.in', '/out/c++/v1/__assertion_handler']),
        files(['write', '--json-field', 'settings', '/out/c++/v1/__config_site']),
      ],
    }),
  }
