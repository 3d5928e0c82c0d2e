// The assembler, the linker and the other programs of GNU binutils, for AVR.
function(assize, packages, libiberty)
  local tools = packages.tools;
  local unix = packages.unix;
  local words = unix.words;
  local version = '2.44';
  local emulations = unix.paths('avr%s', |||
    1 2 25 3 31 35 4 5 51 6 tiny xmega1 xmega2 xmega2_flmap xmega3 xmega4 xmega4_flmap xmega5 xmega6 xmega7
  |||);
  local quoted(macros) = { [name]: '"%s"' % macros[name] for name in std.objectFields(macros) };
  local zero(format, names) = { [it]: 0 for it in unix.paths(format, names) };

  local config = (import 'config.libsonnet')(unix).host + unix.have(|||
    DECL_ENVIRON DECL_FSEEKO DECL_FTELLO DECL_GETC_UNLOCKED DECL_MEMPCPY FDOPEN FILENO FSEEKO FTELLO GOOD_UTIME_H
    MBSTATE_T MKSTEMP SYS_WAIT_H
  |||) + quoted({
    BINDIR: '/avr/bin',
    DEBUGDIR: '/avr/debug',
    DEFAULT_EMULATION: 'avr2',
    LOCALEDIR: '',
    PACKAGE: 'binutils',
    SCRIPTDIR: '/avr/ld',
    TARGET: 'avr-unknown-none',
    TARGET_ALIAS: 'avr',
    TARGET_CANONICAL: self.TARGET,
    TARGET_CPU: 'avr',
    TARGET_SYSTEM_ROOT: '',
    TOOLBINDIR: self.BINDIR,
    VERSION: version,
  }) + zero('DEFAULT_%s', |||
    EMIT_GNU_HASH FLAG_COMPRESS_DEBUG FOR_COLORED_DISASSEMBLY F_FOR_IFUNC_SYMBOLS GENERATE_BUILD_NOTES
    GENERATE_ELF_STT_COMMON LD_ERROR_EXECSTACK LD_ERROR_RWX_SEGMENTS LD_ROSEGMENT LD_TEXTREL_CHECK_WARNING
    LD_WARN_RWX_SEGMENTS LD_Z_MEMORY_SEAL LD_Z_RELRO LD_Z_SEPARATE_CODE NEW_DTAGS
  |||) + zero('%s', 'ELF_PLT_UNWIND_LIST_OPTIONS ELF_SHLIB_LIST_OPTIONS TARGET_PREPENDS_UNDERSCORE') + {
    ARCH_avr: 1,
    DEFAULT_AR_DETERMINISTIC: 1,
    DEFAULT_COMPRESSED_DEBUG_ALGORITHM: 'COMPRESS_DEBUG_GABI_ZLIB',
    DEFAULT_EMIT_SYSV_HASH: 1,
    DEFAULT_FOR_FOLLOW_LINKS: 1,
    DEFAULT_LD_EXECSTACK: 1,
    DEFAULT_LD_TEXTREL_CHECK: 'textrel_check_none',
    DEFAULT_LD_WARN_EXECSTACK: 2,
    DEFAULT_VECTOR: 'avr_elf32_vec',
    ELF_LIST_OPTIONS: 1,
    GOT_HANDLING_DEFAULT: 0,
    OBJDUMP_PRIVATE_VECTORS: '&objdump_private_desc_elf32_avr,',
    SELECT_ARCHITECTURES: '&bfd_avr_arch',
    SELECT_VECS: '&avr_elf32_vec',
    SIZEOF_OFF_T: 8,
    TLS: '',
    bin_dummy_emulation: 'bin_vanilla_emulation',
  };

  local tree = unix.library {
    name:: 'binutils',
    archive:: {
      debian: 'binutils/binutils_2.44.orig.tar.xz',
      hash: 'sha256:c41a0272424f41bb01bf828e7ffef1b2d59d1788064fd6b5f1d971717e9320b8',
    },
    only:: unix.paths('%s/*.c', 'bfd binutils gas ld libsframe') + ['**/*.h', 'include/**/*.def', '!**/testsuite/**'] +
           words(|||
             gas/config/atof-ieee.c gas/config/obj-elf.c gas/config/tc-avr.c ld/emulparams/avr* ld/emultempl/*
             ld/scripttempl/* opcodes/avr-dis.c opcodes/dis*.c
           |||),
    copies:: {
      'bfd/bfd.h': 'bfd/bfd-in2.h',
      'bfd/bfdver.h': 'bfd/version.h',
      'bfd/elf32-target.h': 'bfd/elfxx-target.h',
    },
    edits:: {
      'bfd/bfd.h': unix.fill({
        bfd_default_target_size: 32,
        bfd_file_ptr: 'int64_t',
        bfd_ufile_ptr: 'uint64_t',
        supports_plugins: 0,
        wordsize: 32,
      }),
      'bfd/bfdver.h': unix.fill({
        bfd_version: std.strReplace(version, '.', '') + '000000',
        bfd_version_package: '"(GNU Binutils) "',
        bfd_version_string: '"%s"' % version,
        report_bugs_to: '"<https://sourceware.org/bugzilla/>"',
      }),
      'bfd/elf32-target.h': [['NN', '32']],
      // templates.awk substitutes no commands.
      'ld/emultempl/elf.em': [["`echo ${ARCH} | sed -e 's/:.*//'`", 'avr']] + [
        ['`if test %s ; then echo true ; else echo false ; fi`' % it, 'false']
        for it in ['-n "$GENERATE_SHLIB_SCRIPT"', '"x${SEPARATE_CODE}" = xyes']
      ],
      // WASI's C library cannot invent the name of a directory.
      'binutils/bucomm.c': [['mktemp (tmpname);\n#if', 'tmpname;\n#if']],
      // WASI cannot duplicate a descriptor.
      'binutils/rename.c': [['simple_copy (fromfd, to', 'simple_copy (open (from, O_RDONLY), to']],
      // A program cannot find out where it is.
      'ld/ldfile.c': [['make_relative_prefix (program_name, BINDIR, SCRIPTDIR)', 'xstrdup (SCRIPTDIR)']],
    },
    config:: {
      'include/config.h': '#pragma once\n' + unix.defines(config),
      'bfd/targmatch.h': '{ "avr-*-*", &avr_elf32_vec },\n',
      'gas/obj-format.h': '#include "obj-elf.h"\n',
      'gas/targ-cpu.h': '#include "tc-avr.h"\n',
      'gas/targ-env.h': '#include "te-generic.h"\n',
      'ld/ldemul-list.h':
        std.lines(['extern ld_emulation_xfer_type ld_%s_emulation;' % it for it in emulations]) +
        '#define EMULATION_LIST %s0\n' % std.join('', ['&ld_%s_emulation, ' % it for it in emulations]),
    },
    generators:: { awk: packages.frozen.awk, templates: assize.source('templates.awk') },
    generate:: [
      unix.files(['mkdir', '/out/ld/ldscripts']),
      unix.step('awk', ['-f', '/in/templates', '/out/ld'] + emulations),
    ],
  }.tree;

  local part(directory, names) = {
    tree:: tree,
    files:: unix.paths(directory + '/%s.c', names),
    include:: std.set([directory, 'bfd', 'include']) +
              std.get({ gas: ['gas/config', '.'], libsframe: ['libctf'] }, directory, []),
    flags:: ['-Os', '-w', '-DHAVE_CONFIG_H'],
    dependencies:: [packages.zlib],
  };
  local library(directory, names) = unix.library + part(directory, names) { name:: directory, public:: ['include'] };
  local bfd = library('bfd', |||
    archive archures bfd bfdio binary cache coff-bfd compress corefile cpu-avr dwarf1 dwarf2 elf elf-attrs elf-eh-frame
    elf-properties elf-sframe elf-strtab elf32 elf32-avr elflink format hash ihex libbfd linker merge opncls reloc
    section simple srec stab-syms stabs syms targets tekhex verilog
  |||);
  local common = library('binutils', 'bucomm debug demanguse elfcomm filemode rdcoff rddbg rename stabs version');
  local libraries = [common, library('opcodes', 'avr-dis dis-buf dis-init disassemble'), bfd] +
                    [library('libsframe', 'sframe sframe-dump sframe-error'), libiberty, packages.zlib];
  local program(name, directory, names) =
    unix.program + part(directory, names) { name:: 'avr-' + name, libraries:: libraries };
  {
    programs: [
      program('ar', 'binutils', 'ar arlex arparse arsup binemul emul_vanilla not-ranlib'),
      program('as', 'gas', |||
        app as atof-generic codeview compress-debug cond config/atof-ieee config/obj-elf config/tc-avr depend dw2gencfi
        dwarf2dbg ecoff ehopt expr flonum-copy flonum-konst flonum-mult frags gen-sframe ginsn hash input-file
        input-scrub listing literal macro messages output-file read remap sb scfi scfidw2gen sframe-opt stabs subsegs
        symbols write
      |||),
      program('ld', 'ld', std.join(' ', ['e' + it for it in emulations]) + ' ' + |||
        ldbuildid ldcref ldctor ldelf ldelfgen ldemul ldexp ldfile ldgram ldlang ldlex-wrapper ldmain ldmisc ldver
        ldwrite lexsup mri
      |||),
      program('nm', 'binutils', 'nm'),
      program('objcopy', 'binutils', 'not-strip objcopy wrstabs'),
      program('objdump', 'binutils', 'dwarf objdump od-elf32_avr prdbg'),
      program('size', 'binutils', 'size'),
    ],
    scripts: tools.select({ name: 'avr-ldscripts', from: tree, globs: ['ld/ldscripts/*'] }),
  }
