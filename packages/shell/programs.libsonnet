// BusyBox and GNU make, which the shell cannot build. Their licenses keep them in separate modules.
function(assize, packages)
  local unix = packages.unix, words = unix.words;

  local program = unix.program {
    local this = self,
    // A larger buffer would take more of a shared stdin.
    cc:: packages.frozen.cc { fullLibc:: true, setjmp:: true, largeBuffers:: false },
    objects+:: [this.cc.object({ name: it, src: assize.source('process'), file: it + '.c' }) for it in ['begin', 'lookups']],
    add:: { process: assize.source('process') },
    flags:: ['-include', 'process/lookups.h'],
  };

  local utilities = unix.paths('coreutils/%s', |||
    basename cat chmod cksum comm cp cut date dd dirname du echo env expand expr false fold head install link ln ls
    md5_sha1_sum shuf unlink mkdir mktemp mv nl od paste printenv printf pwd readlink realpath rm rmdir seq sleep sort split stat tac tail tee test
    touch tr true truncate tsort uname uniq uudecode wc yes
  |||) + words(|||
    debianutils/which editors/awk editors/cmp editors/diff editors/sed findutils/find findutils/grep findutils/xargs
    procps/kill shell/ash util-linux/hexdump util-linux/rev archival/gzip archival/bbunzip
  |||);

  {
    busybox: program {
      local this = self,
      name:: 'busybox',
      version:: '1.37.0',
      license:: 'GPL-2.0-only',
      archive:: {
        debian: 'busybox/busybox_1.37.0.orig.tar.bz2',
        hash: 'sha256:3311dff32e746499f4df0d5df04d7eb396382d7e108bb9250e7b519b837043a4',
      },
      only:: ['**/*.c', '**/*.h', '**/Config.*'],
      // Maps each command to the name of its main function.
      commands:: { [name]: name for path in utilities for name in [std.split(path, '/')[1]] if !std.member(name, '_') && name != 'bbunzip' } +
                 { [it + 'sum']: 'md5_sha1_sum' for it in words('md5 sha1 sha256 sha512') } +
                 { sh: 'ash', bash: 'ash', egrep: 'grep', fgrep: 'grep', unexpand: 'expand', base64: 'baseNUM' } +
                 { gunzip: 'gunzip', zcat: 'gunzip' } + { [it]: it for it in words('hostname id nproc timeout whoami') },
      add+:: { '.': assize.source('busybox') },
      config:: { [it + '.h']: '' for it in words('NUM_APPLETS sys/statfs') } + {
        'applets.h': std.lines(['APPLET("%s", %s_main)' % [it, this.commands[it]] for it in std.objectFields(this.commands)]),
        'common_bufsiz.h': 'enum { COMMON_BUFSIZE = 1024 };\nextern char bb_common_bufsiz1[];\n#define setup_common_bufsiz()\n',
      },
      edits:: import 'edits.libsonnet',
      generators:: { awk: packages.frozen.awk },
      generate:: [unix.step(
        'awk',
        ['-f', '/in/src/config.awk', 'chosen=' + std.join(' ', ['/in/src/%s.c' % it for it in utilities])] +
        ['/in/src/' + it for it in assize.glob(self.src, ['**/*.c', '**/Config.*'])],
        stdout='/out/autoconf.h',
      )],
      include:: ['.', 'include'],
      flags+:: ['-DBB_VER="%s"' % self.version] + words(|||
        -include autoconf.h -include gnu.h -funsigned-char -Duname=uname_with_host -DBB_GLOBAL_CONST= -DBB_EXTRA_VERSION=""
        -DAUTOCONF_TIMESTAMP="" -DCONFIG_UNAME_OSNAME="WASI" -DCONFIG_BUSYBOX_EXEC_PATH="/bin/sh"
        -DCONFIG_FEATURE_COPYBUF_KB=4 -DCONFIG_FEATURE_EDITING_MAX_LEN=1024 -DCONFIG_MD5_SMALL=1 -DCONFIG_SHA1_SMALL=3
        -DCONFIG_GZIP_FAST=0 -DCONFIG_SHA3_SMALL=1 -DCONFIG_SUBST_WCHAR=63 -DCONFIG_LAST_SUPPORTED_WCHAR=0
      |||),
      files:: [it + '.c' for it in utilities] + unix.paths('%s.c', |||
        coreutils/libcoreutils/cp_mv_stat coreutils/test_ptr_hack gnu identity main options timeout shell/ash_ptr_hack shell/math shell/random
        shell/shell_common archival/libarchive/decompress_gunzip archival/libarchive/open_transformer
      |||) + unix.paths('libbb/%s.c', |||
        ask_confirmation auto_string bb_bswap_64 bb_cat bb_getgroups bb_pwd bb_qsort bb_strtonum chomp common_bufsiz
        compare_string_array concat_path_file concat_subpath_file const_hack copy_file copyfd crc32 default_error_retval
        dump duration endofname executable fclose_nonstdin fflush_stdout_and_exit fgets_str full_write
        get_last_path_component get_line_from_file getopt32 hash_md5_sha human_readable inode_hash isdirectory isqrt
        last_char_is llist make_directory messages mode_string parse_config parse_mode perror_msg perror_nomsg_and_die
        print_numbered_lines printable printable_string process_escape_sequence ptr_to_globals read read_printf
        recursive_action remove_file replace safe_poll safe_strncpy safe_write signals single_argv skip_whitespace
        sysconf time trim u_signal_names unicode uuencode verror_msg vfork_daemon_rexec wfopen wfopen_input xatonum xfunc_die
        xfuncs xfuncs_printf xgetcwd xreadlink xrealloc_vector xregcomp
      |||),
    },

    make: program {
      name:: 'make',
      version:: '4.4.1',
      license:: 'GPL-3.0-or-later',
      archive:: {
        debian: 'make-dfsg/make-dfsg_4.4.1.orig.tar.xz',
        hash: 'sha256:3b16b00ea1079af9f8096bbc71ff7cc00c249fc6a862003da3c42308a0adb0fe',
      },
      only:: ['src/*', 'lib/*'],
      copies:: { 'lib/glob.h': 'lib/glob.in.h' },
      config:: {
        'config.h': '#include "mkconfig.h"\n' + unix.defines(unix.have(|||
          ALLOCA_H ATEXIT CLOCK_GETTIME DIRENT_H DUP DUP2 FCNTL_H FDOPEN GETCWD INTTYPES_H LIMITS_H LOCALE_H LSTAT MEMPCPY
          MEMRCHR MKSTEMP PIPE READLINK REALPATH SETVBUF SIGACTION STDINT_H STDLIB_H STPCPY STRCASECMP STRDUP STRERROR
          STRINGS_H STRING_H STRNCASECMP STRNDUP STRSIGNAL STRTOLL SYS_WAIT_H UMASK UNISTD_H WAITPID DECL_BSD_SIGNAL
          DECL_GETLOADAVG ISATTY PSELECT SA_RESTART SYS_SELECT_H TTYNAME
        |||) + {
          FILE_TIMESTAMP_HI_RES: 1,
          LIBDIR: '"/usr/lib"',
          LOCALEDIR: '""',
          MAKE_CXX: '"c++"',
          MAKE_HOST: '"wasm32-unknown-wasi"',
          MAKE_JOBSERVER: 1,
          MAKE_SYMLINKS: 1,
          PATH_SEPARATOR_CHAR: "':'",
          SCCS_GET: '"get"',
          STDC_HEADERS: 1,
          ST_MTIM_NSEC: 'st_mtim.tv_nsec',
        }) + '#include "mkcustom.h"\n',
      },
      include:: ['.', 'src', 'lib'],
      // The environment replaces a built-in value such as `CC`, and with `-e` that of a Makefile.
      edits:: {
        'src/variable.c': [
          ['      if (v && (!is_parent || !v->private_var))\n        return', |||
            if (v && (v->origin == o_default || (env_overrides && v->origin == o_file)) && strcmp (v->name, "SHELL"))
              assize_miss_variable (name, length);
            if (v && (!is_parent || !v->private_var)) return
          |||],
          ['  if (variable_changenum != last_changenum &&', '  if (streq (var->name, ".VARIABLES")) assize_miss_variable ("", 0);\n  if (variable_changenum != last_changenum &&'],
          ['#endif /* VMS */\n\n  return 0;', '#endif\n  if (length) assize_miss_variable (name, length);\n  return 0;'],
        ],
        // A look at these directories at each start would count as one by the Makefile.
        'src/read.c': [['#ifndef _AMIGA\n    "/usr/gnu/include",', '#if 0']],
        'src/expand.c': [['  if (!set)\n    return initialize', '  if (!set)\n    return assize_miss_variable (name, length), initialize']],
      },
      flags+:: ['-DHAVE_CONFIG_H'],
      files:: ['lib/glob.c'] + unix.paths('src/%s.c', |||
        ar arscan commands default dir expand file function getopt getopt1 guile hash implicit job load main misc output
        posixos read remake remote-stub rule shuffle signame strcache variable version vpath
      |||),
    },
  }
