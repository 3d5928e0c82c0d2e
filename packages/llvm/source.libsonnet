// The source of LLVM, and the headers that CMake would write for it.
function(assize, packages, llvm)
  local unix = packages.unix, words = unix.words;
  local backEnds = ['AArch64', 'WebAssembly', 'X86'];
  local numbers = std.split(llvm.version, '.');
  local quoted(text) = '"%s"' % text;
  local all(value, names) = { [name]: value for name in words(names) };
  local list(macro, names) = std.lines(['%s(%s)' % [macro, name] for name in names] + ['#undef ' + macro]);
  local bugs = { BUG_REPORT_URL: quoted('the Assize project') };

  local configuration = {
    'llvm/Config/llvm-config.h': unix.defines(
      all(1, 'HAVE_SYSEXITS_H LLVM_HAS_ATOMICS LLVM_ON_UNIX LLVM_UNREACHABLE_OPTIMIZE') +
      all(0, 'LLVM_ENABLE_THREADS LLVM_ENABLE_ZLIB LLVM_ENABLE_ZSTD LLVM_FORCE_ENABLE_STATS') +
      all(quoted('wasm32-unknown-wasip1'), 'LLVM_DEFAULT_TARGET_TRIPLE LLVM_HOST_TRIPLE') + {
        LLVM_VERSION_MAJOR: numbers[0],
        LLVM_VERSION_MINOR: numbers[1],
        LLVM_VERSION_PATCH: numbers[2],
        LLVM_VERSION_STRING: quoted(llvm.version),
      }
    ),
    'llvm/Config/config.h': '#include "llvm/Config/llvm-config.h"\n' + unix.defines(
      unix.have(|||
        DECL_ARC4RANDOM FUTIMENS GETPAGESIZE ISATTY POSIX_SPAWN PREAD SETENV STRERROR_R STRUCT_STAT_ST_MTIM_TV_NSEC SYSCONF
        SYS_MMAN_H UNISTD_H
      |||) +
      all(0, 'ENABLE_BACKTRACES LLVM_ENABLE_CRASH_DUMPS LLVM_GISEL_COV_ENABLED LLVM_WINDOWS_PREFER_FORWARD_SLASH') +
      all(quoted('.so'), 'LLVM_PLUGIN_EXT LTDL_SHLIB_EXT') + bugs +
      { PACKAGE_NAME: quoted('LLVM'), PACKAGE_STRING: quoted('LLVM ' + llvm.version), PACKAGE_VERSION: quoted(llvm.version) }
    ),
    'llvm/Config/abi-breaking.h': unix.defines(all(0, 'LLVM_ENABLE_ABI_BREAKING_CHECKS LLVM_ENABLE_REVERSE_ITERATION')),
    'llvm/Config/Targets.h': unix.defines({ ['LLVM_HAS_%s_TARGET' % std.asciiUpper(name)]: 1 for name in backEnds }),
    'llvm/Config/Targets.def': list('LLVM_TARGET', backEnds),
    'llvm/Config/AsmParsers.def': list('LLVM_ASM_PARSER', backEnds),
    'llvm/Config/AsmPrinters.def': list('LLVM_ASM_PRINTER', backEnds),
    'llvm/Config/Disassemblers.def': list('LLVM_DISASSEMBLER', []),
    'llvm/Config/TargetMCAs.def': list('LLVM_TARGETMCA', []),
    'llvm/Support/Extension.def': list('HANDLE_EXTENSION', []),
    'llvm/Support/VCSRevision.h': '',
    'VCSVersion.inc': '',
    'machine/endian.h': '#include <endian.h>\n',

    'clang/Config/config.h': unix.defines(
      all(1, 'CLANG_DEFAULT_PIE_ON_LINUX ENABLE_X86_RELAX_RELOCATIONS') +
      all(0, 'CLANG_ENABLE_CIR CLANG_ENABLE_OBJC_REWRITER CLANG_ENABLE_STATIC_ANALYZER CLANG_SPAWN_CC1 PPC_LINUX_DEFAULT_IEEELONGDOUBLE') +
      all(quoted(''), |||
        CLANG_DEFAULT_CXX_STDLIB CLANG_DEFAULT_LINKER CLANG_DEFAULT_RTLIB CLANG_DEFAULT_UNWINDLIB CLANG_RESOURCE_DIR
        C_INCLUDE_DIRS DEFAULT_SYSROOT GCC_INSTALL_PREFIX
      |||) + bugs + {
        CLANG_DEFAULT_OBJCOPY: quoted('objcopy'),
        CLANG_DEFAULT_OPENMP_RUNTIME: quoted('libomp'),
        CLANG_INSTALL_LIBDIR_BASENAME: quoted('lib'),
        CLANG_SYSTEMZ_DEFAULT_ARCH: quoted('z10'),
      }
    ),
    'clang/Basic/Version.inc': unix.defines({
      CLANG_VERSION: llvm.version,
      CLANG_VERSION_MAJOR: numbers[0],
      CLANG_VERSION_MAJOR_STRING: quoted(numbers[0]),
      CLANG_VERSION_MINOR: numbers[1],
      CLANG_VERSION_PATCHLEVEL: numbers[2],
      CLANG_VERSION_STRING: quoted(llvm.version),
      MAX_CLANG_ABI_COMPAT_VERSION: numbers[0],
    }),
    'lld/Common/Version.inc': unix.defines({ LLD_VERSION_STRING: quoted(llvm.version) }),
  };

  {
    // The whole archive has 2 GB, most of it tests.
    unpacked: packages.sources.unpack(llvm, unix.paths('%s/**', |||
      clang/include clang/lib clang/tools/driver clang/utils/TableGen compiler-rt/lib/builtins libc/hdr libc/include libc/shared
      libc/src/__support libcxx/include libcxx/src libcxx/vendor libcxxabi/include libcxxabi/src libunwind/include libunwind/src
      lld/Common lld/ELF lld/include lld/wasm llvm/include llvm/lib llvm/tools llvm/utils/TableGen third-party/siphash
    |||)),

    patched: packages.tools.tree({ name: 'llvm-patched', src: llvm.src, patches: llvm.patches }),

    runtimes: packages.tools.select({
      name: 'llvm-runtimes',
      from: $.patched,
      globs: ['clang/lib/Headers/*.h', 'compiler-rt/**', 'lib*/**'],
    }),

    configuration: assize.derivation({
      name: 'llvm-configuration',
      inputs: { files: packages.tools.files },
      stdin: configuration,
      steps: [unix.files(['write', '--json-field', path, '/out/' + path]) for path in std.objectFields(configuration)],
    }),
  }
