// Does the work of GCC's driver, and compiles the libraries for the chip. `gcc` and `libc` are trees of sources.
function(assize, packages, avr, gcc, libc)
  local tools = packages.tools;
  local unix = packages.unix;
  local make = import 'make.libsonnet';
  local words = unix.words;
  local when(condition, list) = if condition then list else [];
  local run(tool, args) = { run: '/in/avr/bin/' + tool, args: [tool] + args, cwd: '/in/src' };

  // The columns of avr-mcus.def, by chip. The two smallest families lack instructions that the libraries need, and
  // AVR-LibC does not know some chips.
  local known = assize.glob(libc, ['crt1/iosym/*.S']);
  local table = {
    [columns[0]]: columns
    for line in std.split(assize.read(avr.patched, 'gcc/config/avr/avr-mcus.def'), '\n')
    if std.startsWith(line, 'AVR_MCU')
    for columns in [[std.stripChars(it, ' \t")') for it in std.split(std.split(line, '(')[1], ',')]]
    if std.setMember('crt1/iosym/%s.S' % columns[0], known) && !std.member(['ARCH_AVR1', 'ARCH_AVRTINY'], columns[1])
  };
  // The flags that GCC's device specs give to each tool. `family` has those that the libraries depend on.
  local chip(mcu) =
    local unknown = 'avr-gcc: unsupported chip `%s`; use one of %s' % [mcu, std.join(', ', std.objectFields(table))];
    local row = if mcu in table then table[mcu] else error unknown;
    local has(attribute) = std.member(row[2], 'AVR_' + attribute);
    local number(column) = std.parseHex(std.strReplace(row[column], '0x', ''));
    local name = std.asciiLower(std.strReplace(row[1], 'ARCH_', ''));
    // These chips can read constants directly from the flash memory.
    local mapped = name == 'avrxmega3' || has('ISA_FLMAP');
    local shared = when(has('ISA_RMW'), ['-mrmw']);
    local family = {
      name: name,
      cc: ['-mmcu=' + name] + when(has('SHORT_SP'), ['-msp8']) + when(has('ISA_RCALL'), ['-mshort-calls']) +
          when(has('ERRATA_SKIP'), ['-mskip-bug']),
      as: ['-mmcu=' + name, '-mgcc-isr'],
    };
    {
      family: family,
      cc: family.cc + shared + when(has('ISA_FLMAP'), ['-mflmap', '-D__AVR_HAVE_FLMAP__']) + [
        '-mn-flash=%d' % std.ceil(number(6) / 65536),
        '-D' + row[3],
        '-D__AVR_DEVICE_NAME__=' + mcu,
        '-D__AVR_RODATA_IN_RAM__=%d' % if mapped then 0 else 1,
      ] + when(number(7) != 0, ['-U__AVR_PM_BASE_ADDRESS__', '-D__AVR_PM_BASE_ADDRESS__=' + row[7]]),
      as: family.as + shared + when(!has('ERRATA_SKIP'), ['-mno-skip-bug']),
      ld: (if has('ISA_FLMAP') then ['-m%s_flmap' % name, '-u', '__do_flmap_init'] else ['-m' + name]) +
          ['-Tdata', '0x%x' % (128 * 65536 + number(4)), '-Ttext', row[5]] +
          when(number(6) == 8192, ['--pmem-wrap-around=8k']) +
          when(number(7) != 0, ['--defsym=__RODATA_PM_OFFSET__=' + row[7]]),
    };

  local relaxes(flags) = std.member(flags, '-mrelax');
  local compile(target, file, flags, object) =
    local suffix = std.reverse(std.split(file, '.'))[0];
    local args = target.cc + flags + [file, '-o', '/build/unit.s'];
    [
      if suffix == 'c' then run('cc1', args)
      else if std.member(['S', 's', 'sx'], suffix) then run('cc1', ['-E', '-lang-asm'] + args)
      else run('cc1plus', ['-fno-rtti', '-fno-enforce-eh-specs', '-fno-exceptions'] + args),
      run('avr-as', target.as + when(relaxes(flags), ['--mlink-relax']) + ['/build/unit.s', '-o', object]),
    ];
  // Writes /out/libNAME.a for each field of `libraries`. Their members are `[name, file, flags]`.
  local archives(name, target, src, libraries, more=[]) = assize.derivation({
    name: 'avr-' + name,
    inputs: { avr: avr, src: src },
    local object(member) = '/build/%s.o' % member[0],
    steps: more + std.flattenArrays([
      std.flatMap(function(it) compile(target, '/in/src/' + it[1], it[2], object(it)), libraries[library]) +
      [run('avr-ar', ['rcs', '/out/lib%s.a' % library] + std.map(object, libraries[library]))]
      for library in std.objectFields(libraries)
    ]),
  });
  // Omits references to other variables, and patterns.
  local makefiles(tree, files) =
    local variable = make(unix, std.join('\n', [assize.read(tree, it) for it in files]));
    function(name) [it for it in variable(name) if !std.member(it, '$') && !std.member(it, '%')];

  local libgccTree = unix.library {
    name:: 'libgcc',
    src:: tools.select({ name: 'libgcc-source', from: avr.patched, globs: ['libgcc/**'] }),
    add:: { '.': tools.select({ name: 'libgcc-headers', from: gcc, globs: ['gcc/**/*.h', 'include/*.h'] }) },
    config:: {
      'libgcc/auto-target.h': {},
      'libgcc/libgcc_tm.h': '#include "config/avr/avr-lib.h"\n',
      'libgcc/tconfig.h': '#define USED_FOR_TARGET\n#include "auto-host.h"\n#include "ansidecl.h"\n',
    },
  }.tree;
  local libgccFlags = words('-Os -mcall-prologues -fbuilding-libgcc -DIN_GCC -DIN_LIBGCC2 -Dinhibit_libc') +
                      unix.paths('-I/in/src/%s', 'libgcc gcc include');
  local members(file, names, flags) = [[name, 'libgcc/' + file, libgccFlags + flags(name)] for name in names];
  local libgcc(family) = archives('libgcc', family, libgccTree, {
    local label(name) = ['-DL' + name],
    gcc:
      members('config/avr/lib1funcs.S', makefiles(avr.patched, ['libgcc/config/avr/t-avr'])('LIB1ASMFUNCS'), label) +
      members('libgcc2.c', words(|||
        _absvdi2 _absvsi2 _addvdi3 _addvsi3 _clrsbsi2 _ctzdi2 _divdc3 _divmoddi4 _divsc3 _ffsdi2 _muldc3 _mulsc3
        _mulvdi3 _mulvsi3 _negvdi2 _negvsi2 _subvdi3 _subvsi3 _ucmpdi2 _udivmoddi4
      |||), label) +
      members(
        'libgcc2.c',
        words('_absvhi2 _addvhi3 _clrsbhi2 _mulvhi3 _negvhi2 _subvhi3'),
        function(name) label(std.strReplace(name, 'hi', 'si')) + ['-DLIBGCC2_UNITS_PER_WORD=2'],
      ) +
      members('config/avr/lib2funcs.c', ['_clrsbqi', '_clrsbdi'], function(name) ['-DL__' + name[1:], '-DL_clrsb']),
  });
  // The functions for floating-point numbers with 64 bits.
  local libf7(family) = archives('libf7', family, libgccTree, {
    local directory = 'config/avr/libf7/',
    local variable = makefiles(avr.patched, unix.paths('libgcc/' + directory + '%s', 't-libf7 libf7-common.mk')),
    local names(variables) = std.flatMap(variable, words(variables)),
    local parts(file, prefix, list) = [
      [prefix + it[0]] + it[1:]
      for it in members(directory + file, list, function(name) [
        '-DF7MOD_%s_' % name,
        if std.member(variable('CALL_PROLOGUES'), name) then '-mcall-prologues' else '-mno-call-prologues',
      ] + when(std.member(variable('STRICT_X'), name), ['-mstrict-X']) + words(|||
        -DWITH_LIBF7_MATH_SYMBOLS -fdata-sections -ffunction-sections -fno-move-loop-invariants -fno-reorder-blocks
        -fno-tree-loop-im -fno-tree-loop-optimize
      |||))
    ],
    f7: parts('libf7.c', 'c_', names('F7_C_PARTS LIBF7_DF_CONV LIBF7_DF_CMP')) + parts(
      'libf7-asm.sx',
      'asm_',
      names('F7_ASM_PARTS') + ['D_' + it for it in names('g_xd g_dx g_ddd g_xdd_cmp m_ddd m_ddx m_dd m_xd')],
    ),
  });

  local libcFlags = ['-Os', '-I/in/src/common'];
  local sources(directory, variables, flags) =
    local variable = makefiles(libc, [directory + '/Files.am']);
    [
      [std.split(file, '.')[0], directory + '/' + file, libcFlags + flags]
      for file in std.flatMap(variable, variables)
      if !std.endsWith(file, '.h')
    ];
  local standard(family) =
    // Jump tables cannot be beyond the first 64 KiB.
    local large = std.member(words('avr51 avr6 avrxmega4 avrxmega5 avrxmega6 avrxmega7'), family.name);
    local flags = ['-D__COMPILING_AVR_LIBC__', if large then '-fno-jump-tables' else '-mcall-prologues'];
    local formatted(kind, level) = [[
      'vf%s_%s' % [kind, level],
      'libc/stdio/vf%s.c' % kind,
      libcFlags + flags + ['-fno-jump-tables', std.asciiUpper('-D%s_LEVEL=%s_%s' % [kind, kind, level])],
    ]];
    local part(directory, name) = sources(directory, [name + '_a_c_sources', name + '_a_asm_sources'], flags);
    archives('libc', family, libc, {
      c: std.flattenArrays([part('libc/' + it, it) for it in words('stdlib pmstring string misc stdio time')]) +
         formatted('printf', 'std') + formatted('scanf', 'std'),
      m: part('libm/fplib', 'libm'),
    } + { [kind + '_' + level]: formatted(kind, level) for kind in ['printf', 'scanf'] for level in ['flt', 'min'] });
  local device(mcu) = archives(mcu, chip(mcu), libc, {
    device: sources('libc/misc', words('eeprom_c_sources eeprom_asm_sources dev_asm_sources'), ['-mcall-prologues']),
  }, compile(chip(mcu), '/in/src/crt1/gcrt1.S', libcFlags + ['-DIOSYMFILE="iosym/%s.S"' % mcu], '/out/crt.o'));

  function(name, src, files, mcu, flags=['-Os'], ldflags=[])
    local target = chip(mcu);
    local family = target.family;
    local libraries = { device: device(mcu), libc: standard(family), libf7: libf7(family), libgcc: libgcc(family) };
    local out = '/out/' + name;
    local objects = std.mapWithIndex(function(i, _) '/build/%d.o' % i, files);
    assize.derivation({
      name: name,
      inputs: libraries { avr: avr, src: src },
      steps: std.flattenArrays(std.mapWithIndex(
        function(i, file) compile(target, '/in/src/' + file, flags + ['-I/in/src'], objects[i]), files
      )) + [
        run(
          'avr-ld',
          target.ld + when(relaxes(flags), ['--relax']) +
          ['--gc-sections', '-Map=%s.map' % out, '-o', out + '.elf', '/in/device/crt.o'] + objects +
          ['-L/in/' + it for it in std.objectFields(libraries)] + ldflags +
          words('--start-group -lgcc -lf7 -lm -lc -ldevice --end-group'),
        ),
        run('avr-objcopy', words(|||
          -O ihex -R .eeprom -R .fuse -R .lock -R .signature -R .user_signatures
        |||) + [out + '.elf', out + '.hex']),
      ],
    })
