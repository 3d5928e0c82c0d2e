// The results of `configure` for wasm32-wasi.
function(unix)
  local all(format, names, value) = { [name]: value for name in unix.paths(format, names) };
  local attribute(text) = '__attribute__((%s)) x' % text;
  // The macros that convert a type of the system to and from Ruby's integers.
  local integer(type, short, kind) = {
    ['rb_%s_t' % type]: if type == 'rlim' then 'long' else type + '_t',
    ['SIGNEDNESS_OF_%s_T' % std.asciiUpper(type)]: if kind[0] == 'U' then 1 else -1,
    [short + '2NUM(v)']: kind + '2NUM(v)',
    ['NUM2%s(v)' % short]: 'NUM2%s(v)' % kind,
    ['PRI_%s_PREFIX' % short]: 'PRI_%s_PREFIX' % std.lstripChars(kind, 'U'),
  };

  all('HAVE_%s_H', |||
    ALLOCA CRYPT DIRENT FCNTL FLOAT INTTYPES LANGINFO LIMITS LOCALE MALLOC MATH STDALIGN STDATOMIC STDBOOL STDINT STDIO
    STDLIB STRING STRINGS SYS_FCNTL SYS_FILE SYS_IOCTL SYS_PARAM SYS_RANDOM SYS_RESOURCE SYS_SELECT SYS_SOCKET SYS_STAT
    SYS_TIME SYS_TIMES SYS_TYPES SYS_UIO SYS_UTSNAME TIME UNISTD UTIME WCHAR
  |||, 1) +
  // WASI's `mmap` only clears memory from `malloc`, so Ruby starts faster without it.
  unix.have(|||
    ACOSH ALLOCA ARC4RANDOM_BUF ATAN2F ATAN2L CBRT CHMOD CLOCK_GETRES CLOCK_GETTIME COSH CRYPT CRYPT_R DIRFD ERF
    EXPLICIT_BZERO FCHMOD FCNTL FDATASYNC FDOPENDIR FFS FMOD FSTATAT FSYNC FTRUNCATE GETCWD GETENTROPY GETTIMEOFDAY
    GMTIME_R HYPOT IOCTL ISFINITE LABS LGAMMA_R LINK LLABS LOG2 LSTAT MALLOC_USABLE_SIZE MBLEN MEMMEM MEMMOVE MEMRCHR
    MKTIME NAN NEXTAFTER OPENAT POLL POSIX_FADVISE POSIX_MEMALIGN PREAD PWRITE QSORT_R READLINK REALPATH ROUND SEEKDIR
    SETENV SIGNBIT SINH SNPRINTF STRCHR STRERROR STRLCAT STRLCPY STRSTR SYMLINK SYSCONF TANH TELLDIR TGAMMA TIMEGM TIMES
    TRUNCATE UNAME UNSETENV UTIMENSAT UTIMES WRITEV

    ATTRIBUTE_FUNCTION_ALIAS DECL_GETENV FUNC_WEAK GCC_ATOMIC_BUILTINS GCC_SYNC_BUILTINS LONG_LONG
    STMT_AND_DECL_IN_EXPR TM_ZONE TYPEOF VA_ARGS_MACRO _ALIGNOF _BOOL _SC_CLK_TCK __BUILTIN_UNREACHABLE
  |||) +
  all('HAVE_%s_T', |||
    CLOCKID DEV GID INT8 INT16 INT32 INT64 INT128 INTPTR MODE OFF PID SIG SSIZE TIME UID UINT8 UINT16 UINT32 UINT64
    UINT128 UINTPTR
  |||, 1) +
  all('HAVE_STRUCT_%s', |||
    CRYPT_DATA_INITIALIZED STAT_ST_ATIM STAT_ST_BLKSIZE STAT_ST_BLOCKS STAT_ST_CTIM STAT_ST_MTIM STAT_ST_RDEV TIMESPEC
    TIMEVAL TIMEZONE TM_TM_GMTOFF TM_TM_ZONE
  |||, 1) +
  all('HAVE_BUILTIN___BUILTIN_%s', |||
    ADD_OVERFLOW ALLOCA_WITH_ALIGN ASSUME_ALIGNED BSWAP16 BSWAP32 BSWAP64 CHOOSE_EXPR CHOOSE_EXPR_CONSTANT_P CLZ CLZL
    CLZLL CONSTANT_P CTZ CTZLL EXPECT MUL_OVERFLOW POPCOUNT POPCOUNTLL SUB_OVERFLOW TRAP TYPES_COMPATIBLE_P
  |||, 1) +
  all('%s', |||
    ATAN2_INF_C99 ENUM_OVER_INT EXTSTATIC GETPGRP_VOID NEGATIVE_TIME_T STDC_HEADERS USE_UNALIGNED_MEMBER_ACCESS
    USE___BUILTIN_MUL_OVERFLOW_LONG_LONG _GNU_SOURCE LOCALTIME_OVERFLOW_PROBLEM NO_GETCWD_MALLOC
  |||, 1) +
  all('%s', 'HAVE_CONST_PAGE_SIZE HAVE_DECL_ATOMIC_SIGNAL_FENCE HAVE_DECL_SYS_NERR USE_RJIT USE_YJIT', 0) +
  all('SIZEOF_%s', '__INT64', 0) +
  all('SIZEOF_%s', 'INT8_T UINT8_T', 1) +
  all('SIZEOF_%s', 'INT16_T SHORT UINT16_T', 2) +
  all('SIZEOF_%s', 'FLOAT INT INT32_T INTPTR_T LONG PTRDIFF_T SIZE_T SSIZE_T UINT32_T UINTPTR_T VOIDP', 4) +
  all('SIZEOF_%s', 'CLOCK_T DEV_T DOUBLE INT64_T LONG_LONG OFF_T STRUCT_TIMEVAL_TV_SEC TIME_T UINT64_T', 8) +
  all('SIZEOF_STRUCT_STAT_ST_%s', 'BLOCKS DEV INO RDEV SIZE', 8) +
  all('SIZEOF_%s', 'INT128_T UINT128_T __INT128', 16) +
  integer('dev', 'DEVT', 'ULL') + integer('gid', 'GIDT', 'UINT') + integer('mode', 'MODET', 'UINT') +
  integer('off', 'OFFT', 'LL') + integer('pid', 'PIDT', 'INT') + integer('rlim', 'RLIM', 'LONG') +
  integer('time', 'TIMET', 'LL') + integer('uid', 'UIDT', 'UINT') +
  {
    'ALWAYS_INLINE(x)': attribute('__always_inline__'),
    'CONSTFUNC(x)': attribute('__const__'),
    'DEPRECATED(x)': attribute('__deprecated__'),
    'ERRORFUNC(message, x)': attribute('__error__ message'),
    'MAYBE_UNUSED(x)': attribute('__unused__'),
    'NOINLINE(x)': attribute('__noinline__'),
    'NORETURN(x)': attribute('__noreturn__'),
    'PUREFUNC(x)': attribute('__pure__'),
    'RUBY_FUNC_NONNULL(n, x)': attribute('__nonnull__(n)'),
    'WARNINGFUNC(message, x)': attribute('__warning__ message'),
    'WEAK(x)': attribute('__weak__'),
    'RBIMPL_ATTR_PACKED_STRUCT_BEGIN()': '',
    'RBIMPL_ATTR_PACKED_STRUCT_END()': '__attribute__((packed))',
    'RUBY_ALIAS_FUNCTION_TYPE(type, prototype, name, args)': 'type prototype __attribute__((alias(#name)));',
    'RUBY_ALIAS_FUNCTION_VOID(prototype, name, args)': 'RUBY_ALIAS_FUNCTION_TYPE(void, prototype, name, args)',
    RUBY_FUNC_EXPORTED: 'extern',
    RUBY_FUNCTION_NAME_STRING: '__func__',
    RUBY_SYMBOL_EXPORT_BEGIN: '',
    RUBY_SYMBOL_EXPORT_END: '',
    'RSHIFT(x, y)': '((x) >> (int)(y))',

    GETGROUPS_T: 'int',
    IOCTL_REQ_TYPE: 'unsigned long',
    'NUM2IOCTLREQ(v)': 'NUM2ULONG(v)',
    PRI_LL_PREFIX: '"ll"',
    PRI_PTRDIFF_PREFIX: '"t"',
    PRI_SIZE_PREFIX: '"z"',
    int128_t: '__int128',
    rb_clockid_t: 'clockid_t',
    uint128_t: 'unsigned __int128',

    COROUTINE_H: '"coroutine/asyncify/Context.h"',
    DLEXT: '".so"',
    DLEXT_MAXLEN: 3,
    RUBY_JMP_BUF: 'jmp_buf',
    'RUBY_LONGJMP(target, value)': 'longjmp(target, value)',
    RUBY_PLATFORM: '"wasm32-wasi"',
    'RUBY_SETJMP(target)': 'setjmp(target)',
    STACK_GROW_DIRECTION: -1,
    THREAD_IMPL_H: '"thread_none.h"',
    THREAD_IMPL_SRC: '"thread_none.c"',
  }
