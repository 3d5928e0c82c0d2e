// GCC's driver starts processes, so `firmware` takes its place. See README.md.
function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  local gcc = (import 'gcc.libsonnet')(assize, packages, this),
  local binutils = (import 'binutils.libsonnet')(assize, packages, gcc.libiberty),

  name:: 'avr-gcc',
  version:: '14.2.0',
  description:: 'Compiles C and C++ for AVR microcontrollers, with binutils and AVR-LibC',
  license:: 'GPL-3.0-or-later AND GPL-3.0-or-later WITH GCC-exception-3.1 AND BSD-3-Clause',
  homepage:: 'https://gcc.gnu.org/wiki/avr-gcc',
  updates:: 'debian:gcc-14',
  src:: tools.unpack({
    name: 'gcc-source',
    archive: packages.sources.unpack({
      name: 'gcc-archive',
      license: this.license,
      archive: {
        debian: 'gcc-14/gcc-14_14.2.0.orig.tar.gz',
        hash: 'sha256:e162a5ef3f0077ecae598c6556908d2ab80841532df3398072a96a6df6e6aa29',
      },
    }, ['gcc-*']),
    file: 'gcc-%s-dfsg.tar.xz' % this.version,
    strip: 1,
    only: ['gcc/*', 'gcc/*/*.def', 'gcc/config/*', 'libgcc/*', '!**/ChangeLog*', '!**/po/*'] +
          unix.paths('gcc/%s/**', 'analyzer c c-family common config/avr cp ginclude lto rtl-ssa text-art') +
          unix.paths('%s/**', 'c++tools include libbacktrace libcody libcpp libdecnumber libgcc/config/avr libiberty'),
  }),
  patched:: tools.tree({ name: 'gcc-patched', src: this.src, patches: this.patches }),

  local libc = unix.library {
    name:: 'avr-libc',
    archive:: {
      debian: 'avr-libc/avr-libc_2.2.1.orig.tar.gz',
      hash: 'sha256:24934244b938b1c265f20e2199cdbe2508b0967635af919883d79ddf39c13b4f',
    },
    only:: unix.paths('%s/**', 'common crt1 include libc libm'),
    copies:: { [it]: it + '.in' for it in unix.paths('include/%s.h', 'avr/builtins avr/version util/delay') },
    edits:: {
      'include/avr/version.h': unix.fill({
        AVR_LIBC_MAJOR: 2,
        AVR_LIBC_MINOR: 2,
        AVR_LIBC_RELDATE: 20240718,
        AVR_LIBC_REVISION: 1,
        AVR_LIBC_VERSION: '2.2.1',
        AVR_LIBC_VERSION_NUMERIC: 20201,
      }),
    } + { [it]: unix.fill({ HAS_DELAY_CYCLES: 1 }) for it in unix.paths('include/%s.h', 'avr/builtins util/delay') },
    config:: { 'crt1/config.h': unix.have('LDSCRIPT_PR29741 LDSCRIPT_PR31177') },
  }.tree,

  local copy(from, to) = unix.files(['copy', '/in/gcc/gcc/' + from, '/out/gcc/include/' + to]),
  local headers = assize.derivation({
    name: 'avr-headers',
    inputs: { files: tools.files, gcc: this.patched, libc: libc },
    steps: [
      unix.files(['select', '/in/libc', '/out/libc', 'include/**/*.h']),
      unix.files(['select', '/in/gcc/gcc/ginclude', '/out/gcc/include', '*.h', '!tgmath.h', '!unwind*', '!*-wrap.h']),
      copy('config/avr/stdfix.h', 'stdfix.h'),
      copy('ginclude/stdfix.h', 'stdfix-gcc.h'),
      copy('ginclude/stdint-wrap.h', 'stdint.h'),
      copy('glimits.h', 'limits.h'),
    ],
  }),
  local mounts = { ['/avr/' + it]: it for it in ['gcc/include', 'ld', 'libc/include'] },
  local programs = { cc1: gcc.cc1, cc1plus: gcc.cc1plus } + { [it.name]: it for it in binutils.programs },
  build:: tools.wrap({
    name: this.name,
    mainProgram: 'bin/cc1',
    src: tools.tree({ name: 'avr-data', src: headers, add: { '.': binutils.scripts } }),
    add: { ['libexec/' + name]: programs[name] for name in std.objectFields(programs) },
    programs: {
      [name]: {
        module: 'libexec/%s/bin/%s.wasm' % [name, name],
        args: if std.startsWith(name, 'cc1') then ['-quiet', '-mdouble=32', '-mlong-double=64'] else [],
        mounts: mounts,
      }
      for name in std.objectFields(programs)
    },
  }),

  // Compiles `files` in `src` for the chip `mcu`. Writes NAME.elf, NAME.hex and NAME.map.
  firmware:: (import 'firmware.libsonnet')(assize, packages, this, gcc.tree, libc),

  // In the simulator simavr, `serial` prints 84, and `numbers` prints `42 242962 0.909 356237309`. Debian's native
  // toolchain writes the same serial.hex.
  check:: assize.derivation({
    name: 'avr-gcc-check',
    inputs: {
      avr: this,
      files: tools.files,
      src: assize.source('check'),
      serial: this.firmware('serial', self.src, ['main.c', 'twice.cpp'], 'atmega328p'),
      numbers: this.firmware(
        'numbers', self.src, ['numbers.cpp'], 'atmega2560', ['-O2', '-mrelax'], ['-u', 'vfprintf', '-lprintf_flt']
      ),
      erratum: this.firmware('erratum', self.src, ['erratum.c', 'seven.s'], 'atmega103', ['-Os', '-Iinclude']),
    },
    local inspect(program, flags, expected, file='/in/numbers/numbers.elf') = [
      { run: '/in/avr/bin/' + program, args: [program] + flags + [file], stdout: '/tmp/text' },
      unix.contains('/tmp/text', expected),
    ],
    steps: [unix.equal('/in/serial/serial.hex', '/in/src/serial.hex')] +
           inspect('avr-nm', ['--demangle'], [' Port::put(char)', ' __f7_sqrt', ' eeprom_read_byte']) +
           inspect('avr-objdump', ['-d'], ['<main>:', '\tsleep']) +
           inspect('avr-size', [], ['8680\t     34\t     12']) +
           inspect('avr-size', ['--target=ihex'], ['\t   1534\t'], '/in/erratum/erratum.hex') +
           [unix.files(['copy', '/in/numbers/numbers.hex', '/out/'])],
  }),
}
