// The fields that build nextpnr for one `family` from source. The family adds `devices` and `chipdb`.
function(assize, packages) {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  local cc = packages.cc { exceptions:: true },
  local boost = (import '../boost.libsonnet')(assize, packages),
  local share = '/usr/share/nextpnr',

  version:: '0.7',
  license:: 'ISC AND BSD-3-Clause AND BSL-1.0 AND MIT AND MPL-2.0',
  updates:: 'debian:nextpnr',
  src:: tools.unpack({
    name: 'nextpnr-source',
    archive: assize.fetch({
      debian: 'nextpnr/nextpnr_0.7.orig.tar.gz',
      hash: 'sha256:bd173cb218c97f66e4afdf7b886d70c8c0893f544a1cf20b50c0182a1d9f2f45',
    }),
    strip: 1,
    only: ['rust/rust.h'] +
          unix.paths('%s/**', '3rdparty/json11 3rdparty/oourafft bba common frontend json ' + this.family),
  }),
  local eigen = tools.unpack({
    name: 'eigen-source',
    archive: assize.fetch({
      debian: 'eigen3/eigen3_3.4.0.orig.tar.bz2',
      hash: 'sha256:b4c198460eba6f28d34894e3a5710998818515104d6e74e5cc331ce31e46e626',
    }),
    strip: 1,
    only: ['Eigen/**'],
  }),

  // The names of the chip databases.
  devices:: error 'nextpnr: set `devices`',
  // Returns the `inputs` and `steps` that write /build/chipdb.bba. The scripts of nextpnr are in /in/src.
  chipdb(device):: error 'nextpnr: set `chipdb`',

  // Each group is compiled as one file, so that headers and templates are compiled once for many files. A file belongs
  // to the first group that matches it.
  groups:: [
    { name: 'engine', level: '-O2', files: |||
      common/place/* common/route/* common/kernel/basectx common/kernel/context common/kernel/timing*
      FAMILY/arch* FAMILY/delay
    ||| },
    { name: 'rest', level: '-Os', files: 'common/kernel/* frontend/* json/* FAMILY/*' },
  ],
  local patterns(group) = unix.paths('%s.cc', std.strReplace(group.files, 'FAMILY', this.family)),
  local unity(i) =
    // nextpnr.cc makes every exception abort.
    local omitted = ['common/kernel/nextpnr.cc'] + std.flatMap(patterns, this.groups[:i]);
    std.lines(['#include "%s"' % it for it in assize.glob(this.src, patterns(this.groups[i]), exclude=omitted)]),

  local standardPaths = [
    ['<boost/filesystem/convenience.hpp>', '<filesystem>'],
    ['boost::filesystem', 'std::filesystem'],
  ],
  local includeOnce = [['#include "nextpnr.h"', '#pragma once\n#include "nextpnr.h"']],
  edits:: {
    'bba/main.cc': standardPaths,
    'common/kernel/command.cc': standardPaths,
    'common/place/timing_opt.h': includeOnce,
    'common/route/router2.h': includeOnce,
  },
  local tree = unix.library {
    name:: this.name,
    src:: this.src,
    patches:: this.patches,
    add:: { 'common/kernel/embed.cc': assize.source('chipdb.cc') },
    edits:: this.edits,
    config:: { 'version.h': { GIT_DESCRIBE_STR: '"%s"' % this.version } } +
             { [this.groups[i].name + '.cc']: unity(i) for i in std.range(0, std.length(this.groups) - 1) },
  }.tree,
  local units(files, flags) = cc.units({
    name: 'nextpnr',
    src: tree,
    files: files,
    include: unix.paths('%s', '. 3rdparty/json11 3rdparty/oourafft common/kernel common/place common/route') +
             ['frontend', 'json', 'rust', this.family],
    dependencies: [boost, { headers: eigen }],
    flags: ['-std=c++17', '-w'] + flags + this.flags,
    limits: { memory: 4 * 1024 * 1024 * 1024, seconds: 3600 },
  }),
  local defines = unix.paths('-D%s', 'MAIN_EXECUTABLE NO_GUI NO_PYTHON NPNR_DISABLE_THREADS') + [
    '-DARCH_' + std.asciiUpper(this.family),
    '-DARCHNAME=' + this.family,
    '-DNEXTPNR_NAMESPACE=nextpnr_' + this.family,
    '-DEXTERNAL_CHIPDB_ROOT="%s"' % share,
  ],
  program:: cc.program({
    name: this.name,
    objects: std.flatMap(function(it) units([it.name + '.cc'], [it.level] + defines), this.groups) +
             units(['3rdparty/json11/json11.cpp', '3rdparty/oourafft/*.cc'], defines),
    libraries: [boost],
  }),

  local bbasm = cc.program({ name: 'bbasm', objects: units(['bba/main.cc'], []), libraries: [boost] }),
  local scripts = tools.select({
    name: 'chipdb-scripts',
    from: tree,
    globs: unix.paths(this.family + '/%s', '*.py *.inc gfx.h'),
  }),
  // The text for `bbasm` has up to 500 MB, so it does not become an output.
  database(device):: assize.derivation({
    local chipdb = this.chipdb(device),
    name: 'chipdb-%s-%s' % [this.family, device],
    inputs: chipdb.inputs { bbasm: bbasm, files: tools.files, src: scripts },
    env: { PYTHONHASHSEED: '0' },
    steps: chipdb.steps + [
      unix.files(['mkdir', '/out/' + this.family]),
      unix.step('bbasm', ['--le', '/build/chipdb.bba', '/out/%s/chipdb-%s.bin' % [this.family, device]]),
    ],
    limits: { memory: 4 * 1024 * 1024 * 1024, seconds: 3600 },
  }),

  build:: tools.wrap({
    name: this.name,
    src: this.program,
    add: {
      share: assize.derivation({
        name: this.name + '-databases',
        inputs: { ['chipdb-' + it]: this.database(it) for it in this.devices } + { files: tools.files },
        steps: [unix.files(['copy'] + ['/in/chipdb-%s/.' % it for it in this.devices] + ['/out/'])],
      }),
    },
    programs: { [this.name]: { module: 'bin/%s.wasm' % this.name, mounts: { [share]: 'share' } } },
  }),
}
