// The answers to the questions of Configure. Features that are not named here are absent.
function(unix, prefix)
  local all(format, names, value) = { [name]: value for name in unix.paths(format, names) };
  local signals = unix.paths('%s', |||
    ZERO HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG
    XCPU XFSZ VTALRM PROF WINCH IO PWR SYS
  |||);
  local numbers = [std.toString(it) for it in std.range(0, std.length(signals) - 1)];
  all('d_%s', |||
    access acosh asinh atanh atoll attribute_always_inline attribute_deprecated attribute_format attribute_malloc
    attribute_nonnull attribute_noreturn attribute_pure attribute_unused attribute_warn_unused_result
    builtin_add_overflow builtin_choose_expr builtin_expect builtin_mul_overflow builtin_sub_overflow
    c99_variadic_macros cbrt clearenv copysign difftime dirfd double_has_inf double_has_nan double_has_negative_zero
    double_has_subnormals double_style_ieee drand48proto dup2 erf erfc exp2 expm1 fcntl fd_set fdim fegetround ffs ffsl
    flexfnam fma fmax fmin fpclassify fseeko fsync ftello getcwd gethname gettimeod htonl hypot ilogb int64_t isascii
    isblank isfinite isinf isless isnan isnormal j0 lc_monetary_2008 ldbl_dig lgamma link llrint llround locconv log1p
    log2 logb longdbl longlong lrint lround lseekproto lstat mblen mbrlen mbrtowc mbstowcs mbtowc memmem memrchr mkdir
    mkostemp mkstemp mktime nan nanosleep nearbyint nextafter nl_langinfo non_int_bitfields nv_zero_is_allbits_zero
    open3 perl_lc_all_category_positions_init perl_lc_all_separator poll ptrdiff_t quad readdir readlink remainder
    remquo rename rewinddir rint rmdir round scalbn seekdir select setenv setlocale setlocale_accepts_any_locale_name
    signbit snprintf stat static_inline strcoll strftime strlcat strlcpy strnlen strtod strtol strtoll strtoul strtoull
    strxfrm symlink sysconf telldir telldirproto tgamma time timegm times tm_tm_gmtoff tm_tm_zone towlower towupper
    trunc truncate umask uname unsetenv usleep usleepproto vsnprintf wcrtomb wcscmp wcstombs wcsxfrm wctomb
    alarm chown fchdir fchmod fchown flock flockproto sigaction sigprocmask
    dup3 fork getpgid getpgrp getppid killpg pause pipe pipe2 setpgid setsid tcgetpgrp tzname waitpid
  |||, 'define') +
  all('i_%s', |||
    dirent fcntl fenv grp inttypes langinfo locale poll pwd stdbool stdint sysioctl sysselct sysstat systime systimes
    systypes sysutsname syswait time unistd utime wchar wctype sysfile arpainet niin termios
  |||, 'define') +
  all('%s', 'default_inc_excludes_dot fflushNULL use64bitint uselargefiles usemallocwrap useperlio', 'define') +
  all('%s', 'archlib archlibexp privlib privlibexp', prefix) +
  all('%ssize', 'long ptr size', 4) + all('%stype', 'i64 iv quad', 'long long') +
  all('%stype', 'u64 uv uquad', 'unsigned long long') +
  { ['uv%sformat' % it]: '"ll%s"' % it[0] for it in ['XU', 'o', 'u', 'x'] } +
  { ['nv%sformat' % it]: '"%s"' % it[0] for it in ['e', 'f', 'g', 'EU', 'FU', 'GU'] } +
  { ['sPRI%s64' % it]: '"ll%s"' % it[0] for it in ['XU', 'd', 'i', 'o', 'u', 'x'] } + {
    alignbytes: 8,
    archname: 'wasm32-wasi',
    byteorder: 12345678,
    castflags: 0,
    cc: 'clang',
    cpp_stuff: 42,
    d_Gconvert: 'sprintf((b),"%.*g",(n),(x))',
    dlext: 'none',
    dlsrc: 'dl_none.xs',
    doublekind: 3,
    drand01: 'Perl_drand48()',
    eagain: 'EAGAIN',
    inc_version_list_init: 0,
    ivdformat: '"lld"',
    longdblkind: 1,
    longdblmantbits: 112,
    nv_overflows_integers_at: '9007199254740992.0',
    nv_preserves_uv_bits: 53,
    nvmantbits: 52,
    nvsize: 8,
    nvtype: 'double',
    o_nonblock: 'O_NONBLOCK',
    osname: 'wasi',
    package: 'perl5',
    path_sep: ':',
    perl_lc_all_category_positions_init: '{ 0, 1, 2, 3, 4, 5 }',
    perl_lc_all_separator: '";"',
    perl_static_inline: 'static inline',
    perlpath: 'perl',
    quadkind: 3,
    rd_nodata: -1,
    seedfunc: 'Perl_drand48_init',
    selectminbits: 32,
    sig_count: std.length(signals),
    sig_name: std.join(' ', signals),
    sig_name_init: '"%s", 0' % std.join('", "', signals),
    sig_num: std.join(' ', numbers),
    sig_num_init: std.join(', ', numbers + ['0']),
    sig_size: std.length(signals),
    sh: '/bin/sh',
    so: 'so',
    startperl: '#!perl',
    stdchar: 'char',
    targetsh: '/bin/sh',
  }
