// The fields that build nextpnr for one `family` from source. A release adds `version`, `archive`, the tree of chip
// `databases`, and the directory `share` in which the program finds them.
function(assize, packages) {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  local cc = packages.cc { exceptions:: true },

  license:: 'ISC AND BSD-3-Clause AND BSL-1.0 AND MIT AND MPL-2.0',
  updates:: 'debian:nextpnr',
  // The directory of the family's code. Some families share one.
  arch:: this.family,
  src:: packages.sources.unpack(
    this,
    ['rust/rust.h'] +
    unix.paths('%s/**', '3rdparty/json11 3rdparty/oourafft bba common frontend json ' + this.arch),
  ),
  local boost = (import '../boost.libsonnet')(assize, packages),
  local eigen = packages.sources.unpack({
    name: 'eigen',
    archive: {
      debian: 'eigen3/eigen3_3.4.0.orig.tar.bz2',
      hash: 'sha256:b4c198460eba6f28d34894e3a5710998818515104d6e74e5cc331ce31e46e626',
    },
  }, ['Eigen/**']),

  // The optimization level of the code that runs only once.
  coldLevel:: '-Oz',
  // Each group is compiled as one file, so that headers and templates are compiled once for many files. A file belongs
  // to the first group that matches it.
  groups:: [
    { name: 'engine', flags: ['-O2'], files: |||
      common/place/* common/route/* common/kernel/basectx common/kernel/context common/kernel/timing*
      ARCH/arch* ARCH/delay
    ||| },
    { name: 'rest', flags: [this.coldLevel], files: 'common/kernel/* frontend/* json/* ARCH/*' },
  ],
  exclude:: [],
  local patterns(group) = unix.paths('%s.cc', std.strReplace(group.files, 'ARCH', this.arch)),
  local unity(i) =
    local omitted = this.exclude + std.flatMap(patterns, this.groups[:i]);
    std.lines(['#include "%s"' % it for it in assize.glob(this.src, patterns(this.groups[i]), exclude=omitted)]),

  local includeOnce = [['#include "nextpnr.h"', '#pragma once\n#include "nextpnr.h"']],
  edits:: {
    'common/place/timing_opt.h': includeOnce,
    'common/route/router2.h': includeOnce,
  },
  config:: { 'version.h': { GIT_DESCRIBE_STR: '"%s"' % this.version } },
  tree:: unix.library {
    name:: this.name,
    src:: this.src,
    patches:: this.patches,
    add:: { 'common/kernel/embed.cc': assize.source('chipdb.cc') },
    edits:: this.edits,
    config:: this.config +
             { [this.groups[i].name + '.cc']: unity(i) for i in std.range(0, std.length(this.groups) - 1) },
  }.tree,
  local units(files, flags) = cc.units({
    name: 'nextpnr',
    src: this.tree,
    files: files,
    include: unix.paths('%s', '. 3rdparty/json11 3rdparty/oourafft common/kernel common/place common/route') +
             ['frontend', 'json', 'rust', this.arch],
    dependencies: [boost, { headers: eigen }],
    flags: ['-std=c++17', '-w'] + flags + this.flags,
    limits: { memory: 4 * 1024 * 1024 * 1024, seconds: 3600 },
  }),
  local defines = unix.paths('-D%s', 'MAIN_EXECUTABLE NO_GUI NO_PYTHON NPNR_DISABLE_THREADS') + [
    '-DARCH_' + std.asciiUpper(this.arch),
    '-DARCHNAME=' + this.arch,
    '-DNEXTPNR_NAMESPACE=nextpnr_' + this.arch,
    '-DEXTERNAL_CHIPDB_ROOT="%s"' % this.share,
  ],
  program:: cc.program({
    name: this.name,
    objects: std.flatMap(function(it) units([it.name + '.cc'], it.flags + defines), this.groups) +
             units(['3rdparty/json11/json11.cpp', '3rdparty/oourafft/*.cc'], defines),
    libraries: [boost],
  }),
  bbasm:: (cc + packages.frozen.layer).program({ name: 'bbasm', objects: units(['bba/main.cc'], []), libraries: [boost] }),

  build:: tools.wrap({
    name: this.name,
    src: this.program,
    add: { share: this.databases },
    programs: { [this.name]: { module: 'bin/%s.wasm' % this.name, mounts: { [this.share]: 'share' } } },
  }),
}
