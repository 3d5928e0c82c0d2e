// Completes wasi-libc for `packages.cc { fullLibc:: true }`. README.md describes it.
function(assize, packages)
  local unix = packages.unix, files = unix.files;
  local musl = packages.sources.unpack({
    name: 'musl',
    archive: {
      debian: 'musl/musl_1.2.5.orig.tar.gz',
      hash: 'sha256:a9a118bbe84d8764da0ea0d28b3ab3fae8477fc7e4085d90102b8596fc7c75e4',
    },
  });
  {
    musl:: musl,

    // The headers that wasi-libc has removed from musl.
    addedHeaders:: assize.derivation({
      name: 'musl-headers',
      inputs: { files: packages.tools.files, musl: musl },
      steps: [
        files(['select', '/in/musl/include', '/out'] + unix.paths('%s.h', |||
          aio elf grp libintl mntent net/if netdb paths pty pwd spawn sys/ipc sys/msg sys/sem sys/shm sys/syslog sys/sysmacros
          sys/termios sys/wait syslog termios ulimit utmp utmpx wordexp
        |||)),
        files(['select', '/in/musl/arch/generic', '/out'] + unix.paths('bits/%s.h', 'ipc msg sem shm termios')),
      ],
    }),

    sysroot(cc)::
      local include = 'include/%s/' % cc.target;
      local edit(header, pairs) = files(
        ['substitute', '--in', '/out/' + include + header, '--out', '/out/' + include + header] +
        std.flatMap(function(it) ['--replace'] + it, pairs)
      );
      assize.derivation({
        name: 'full-sysroot',
        inputs: {
          added: $.addedHeaders,
          additions: assize.source('additions.h'),
          awk: packages.frozen.awk,
          base: cc.baseSysroot,
          'error.h': assize.source('error.h'),
          files: packages.tools.files,
          script: assize.source('headers.awk'),
        },
        steps: [
          files(['copy', '/in/added/.', '/in/error.h', '/out/' + include]),
          files(['copy', '/in/base/.', '/out']),
          unix.step('awk', ['-f', '/in/script', '/in/additions'] + unix.paths('/in/base/' + include + '%s.h', |||
            bits/signal dirent errno fcntl features ftw limits malloc poll pthread sched setjmp signal stdio stdlib
            sys/ioctl sys/random sys/resource sys/socket sys/stat sys/time time unistd
          |||)),
          // Signals keep the layouts of ../posix, so that libraries of both kinds fit together.
          edit('__typedef_sigset_t.h', [['unsigned char', 'struct { unsigned long __bits[1]; }']]),
          edit('signal.h', [['void (*sa_restorer)(void);', '']]),
          edit('bits/signal.h', [['_NSIG 65', '_NSIG 32']]),
          edit('__typedef_clockid_t.h', [['const struct __clockid *', 'int ']]),
          edit('__struct_dirent.h', [['d_name[]', 'd_name[256]']]),
          edit('__header_dirent.h', [['DIR *opendirat(int, const char *);', '']]),
        ] + if cc.target != 'wasm32-wasip1' then [] else [edit('__struct_sockaddr_un.h', [['sun_family;', 'sun_family; char sun_path[108];']])],
      }),

    local compiler(cc) = packages.frozen.cc { fullLibc:: true, setjmp:: true, target:: cc.target, baseSysroot:: cc.baseSysroot },
    local own(cc, names) = compiler(cc).units({
      name: 'libc',
      src: assize.source('src'),
      files: unix.paths('%s.c', names),
      dependencies: [packages.frozen.cc.commonObjects[0]],
      flags: ['-std=gnu23', '-D_GNU_SOURCE', '-Wall', '-Werror'],
    }),

    local failing(cc) = compiler(cc).object({
      name: 'libc-failing',
      file: 'failing.c',
      flags: ['-std=gnu23', '-D_GNU_SOURCE', '-w'],
      src: assize.derivation({
        name: 'libc-failing-source',
        inputs: { awk: packages.frozen.awk, list: assize.source('failing.txt'), script: assize.source('failing.awk'), sysroot: $.sysroot(cc) },
        local headers = unix.paths('/in/sysroot/include/' + cc.target + '/%s.h', |||
          aio errno grp ifaddrs mntent mqueue net/if netdb pthread pty pwd sched semaphore signal stdio stdlib stropts sys/ipc
          sys/mman sys/msg sys/resource sys/sem sys/shm sys/socket sys/stat sys/time syslog termios threads time ulimit unistd
          utmp utmpx wordexp
        |||),
        steps: [unix.step('awk', ['-v', 'target=' + cc.target, '-f', '/in/script', '/in/list'] + headers, stdout='/out/failing.c')],
      }),
    }),

    // The further functions. Each is linked only if a program uses it.
    library(cc):: packages.cc.library({
      name: 'full',
      objects: own(cc, 'adapted addresses err files main messages mutexes processes signals strings terminal threads users') + [failing(cc)] + compiler(cc).units({
        name: 'musl',
        src: musl,
        files: unix.paths('src/%s.c', |||
          legacy/ftw legacy/futimes legacy/lutimes misc/get_current_dir_name process/posix_spawnattr_destroy
          process/posix_spawnattr_getflags process/posix_spawnattr_getpgroup process/posix_spawnattr_getsigdefault
          process/posix_spawnattr_getsigmask process/posix_spawnattr_init process/posix_spawnattr_sched
          process/posix_spawnattr_setflags process/posix_spawnattr_setpgroup process/posix_spawnattr_setsigdefault
          process/posix_spawnattr_setsigmask signal/sighold signal/sigignore signal/sigpause signal/sigrelse signal/sigset
          termios/cfgetospeed termios/cfmakeraw
        |||),
        flags: ['-w'],
      }),
    }) { object:: self.library },

    // The additions to `commonObjects`. The C library of WASI 0.2 has its own table of descriptors.
    objects(cc)::
      local always = own(cc, 'descriptors fork paths');
      local wrapped = [
        std.split(std.splitLimit(line, '(', 1)[1], ',')[0]
        for line in std.split((importstr 'src/descriptors.c') + (importstr 'src/fork.c') + (importstr 'src/paths.c'), '\n')
        if std.startsWith(line, 'WRAP(') || std.startsWith(line, 'PASS(')
      ];
      // The weak reference in src/main.c would not find a `main` in an archive.
      local flags = ['--wrap=' + it for it in wrapped + ['__wasi_proc_exit']] +
                    ['--undefined=__main_argc_argv', '-ldl', '-lsetjmp', '-lc-printscan-long-double'];
      [$.library(cc)] + if cc.target == 'wasm32-wasip1' then [always[0] { ldflags:: flags }] + always[1:] else [],

    // The program that tests children, in a build and when it is installed.
    children:: packages.sh.program { name:: 'children', src:: assize.source('check/children'), commands:: [packages.busybox] },
    check:: {
      children: $.children,
      headers: packages.sh.run({ name: 'libc-headers', inputs: packages.sh.compiler.inputs, script: importstr 'check/headers.sh' }),
      mutexes: packages.sh.run({
        name: 'libc-mutexes',
        inputs: packages.sh.compiler.inputs { 'check.c': assize.source('check/mutexes.c') },
        script: 'cc /in/check.c && ./a.out',
      }),
    },
  }
