// The fields that build Yosys from source, with ABC in the same module.
function(assize, packages) {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  local cc = packages.cc { exceptions:: true, cflags:: ['-Os'] },

  version:: '0.66',
  commit:: '86f2ddebc',
  license:: 'ISC AND 0BSD AND Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND MIT AND MIT-Modern-Variant AND Zlib ' +
            'AND bzip2-1.0.6 AND LicenseRef-Saucy',
  updates:: 'debian:yosys',
  archive:: {
    debian: 'yosys/yosys_0.66.orig.tar.gz',
    hash: 'sha256:096981d3cfd09a48cdd7cd52dd6135323477f9fb6b3bdcb09d4c7d8f1f324c99',
  },
  src:: packages.sources.unpack(this, unix.paths('%s/**', 'backends frontends kernel libs passes techlibs')),
  abc:: (import 'abc.libsonnet')(assize, packages, {
    debian: 'yosys/yosys_0.66.orig-abc.tar.gz',
    hash: 'sha256:3a8bb2df3e08d2e91e76874d5722dad9a6b6bca202ef231c255caabd5fcecd68',
  }),
  local cxxopts = packages.sources.unpack({
    name: 'cxxopts',
    archive: {
      debian: 'cxxopts/cxxopts_3.3.1.orig.tar.gz',
      hash: 'sha256:e83776f9d2c52a17b9be88b508c581f2fe74240962854ec1fcb97213948a40ad',
    },
  }, ['cxxopts.hpp'], inside='include'),

  local verilog = '/out/frontends/verilog/verilog_',
  local generated = assize.derivation({
    name: 'yosys-generated',
    inputs: packages.bison.inputs + packages.flex.inputs {
      files: tools.files,
      python: packages.frozen.python.plain,
      script: assize.source('generate.py'),
      flexSource: packages.flex.src,
      src: tools.tree({
        name: 'yosys-patched',
        src: this.src,
        patches: this.patches,
        add: { 'libs/cxxopts/include': cxxopts },
      }),
    },
    steps: [
      unix.files(['copy', '/in/src/.', '/out']),
      unix.files(['copy', '/in/flexSource/src/FlexLexer.h', '/out/']),
      // zlib.h includes unistd.h, whose declarations must stay outside of the namespace `Zlib`.
      unix.files(['substitute', '--in', '/out/kernel/gzip.h', '--out', '/out/kernel/gzip.h',
                  '--replace', '#include <string>', '#include <string>\n#include <unistd.h>']),
      { run: '/in/python/bin/python', args: ['python', '/in/script'], cwd: '/out' },
    ] + packages.bison.steps(verilog + 'parser.y', verilog + 'parser.tab.cc', ['-d']) +
      packages.flex.steps(verilog + 'lexer.l', verilog + 'lexer.cc'),
  }),

  // These files start processes, need Verific, or belong to other programs.
  local omitted = unix.paths('%s.cc', |||
    frontends/rpc/* frontends/verific/verificsva kernel/log_compat passes/cmds/bugpoint passes/cmds/exec
    passes/sat/qbfsat passes/techmap/filterlib
  |||),
  // Each group is compiled as one file, so that headers and templates are compiled once for many files. A file belongs
  // to the first group that matches it. The files of the first groups use their private names outside the private
  // namespace.
  local exporting = [
    ['driver', 'kernel/driver kernel/yosys kernel/log* kernel/register kernel/io kernel/gzip kernel/tclapi'],
    ['rtlil', 'kernel/rtlil* kernel/calc'],
    ['kernel', 'kernel/*'],
    ['ast', 'frontends/ast/*'],
    ['frontends', 'frontends/aiger*/* frontends/blif/* frontends/json/* frontends/liberty/* frontends/rtlil/*'],
    ['shared', |||
      backends/rtlil/* passes/cmds/select passes/proc/proc_arst passes/proc/proc_clean passes/fsm/fsm_opt
      passes/techmap/simplemap passes/techmap/techmap
    |||],
    ['clean', 'passes/opt/opt_clean/*'],
    // These files also conflict with others.
    ['others', 'passes/memory/memlib passes/techmap/flowmap passes/techmap/maccmap techlibs/common/sdc_expand'],
  ],
  local groups = exporting + [
    ['backends-1', 'backends/a*/* backends/b*/* backends/c*/* backends/e*/*'],
    ['backends-2', 'backends/*/* frontends/verific/*'],
    ['commands-1', 'passes/cmds/s* passes/cmds/sdc/* passes/cmds/t*'],
    ['commands-2', 'passes/cmds/*'],
    ['abc', 'passes/techmap/a* passes/techmap/b* passes/techmap/c*'],
    ['techmap', 'passes/techmap/*'],
    ['opt', 'passes/opt/*'],
    ['sat', 'passes/sat/*'],
    ['memory', 'passes/memory/* passes/hierarchy/*'],
    ['passes', 'passes/*/*'],
    ['techlibs', 'techlibs/*/*'],
  ],
  local unity(i) =
    local patterns(group) = unix.paths('%s.cc', group[1]);
    local files = assize.glob(this.src, patterns(groups[i]), exclude=omitted + std.flatMap(patterns, groups[:i]));
    local include(n, file) = if i < std.length(exporting) then '#include "%s"\n' % file else |||
      #define PRIVATE_NAMESPACE_BEGIN namespace { namespace file%d {
      #define PRIVATE_NAMESPACE_END } }
      #include "%s"
    ||| % [n, file];
    tools.write({
      name: 'yosys-unity',
      file: groups[i][0] + '.cc',
      text: std.join('', ['#include "kernel/yosys.h"\n'] + std.mapWithIndex(include, files)),
    }),
  local tree = tools.tree({
    name: 'yosys-tree',
    src: generated,
    add: { ['unity/' + groups[i][0]]: unity(i) for i in std.range(0, std.length(groups) - 1) } +
         { glue: assize.source('glue') },
  }),
  local units(files, flags=[]) = cc.units({
    name: 'yosys',
    src: tree,
    files: files,
    include: ['.'],
    dependencies: [packages.zlib],
    flags: ['-std=c++20', '-w', '-D_WASI_EMULATED_PROCESS_CLOCKS', '-D_YOSYS_'] +
           unix.paths('-DYOSYS_%s', 'DISABLE_SPAWN ENABLE_ABC ENABLE_GLOB ENABLE_ZLIB LINK_ABC') + flags + this.flags,
    limits: { memory: 4 * 1024 * 1024 * 1024, seconds: 3600 },
  }),
  objects::
    units(['unity/%s/%s.cc' % [it[0], it[0]] for it in groups]) +
    units(['frontends/verilog/*.cc', 'glue/fst.cc'] + unix.paths('libs/%s.cc', |||
      bigint/Big* ezsat/ez* fst/fastlz fst/lz4 minisat/* subcircuit/subcircuit
    |||) + ['libs/json11/json11.cpp', 'libs/sha1/sha1.cpp']) +
    units(['glue/glue.cc'], ['-DVERSION="%s"' % this.version, '-DCOMMIT="%s"' % this.commit]),
  module:: {
    from: cc.program({
      name: 'yosys',
      objects: this.objects,
      libraries: [this.abc, packages.zlib, 'wasi-emulated-mman', 'wasi-emulated-process-clocks'],
    }),
    module: 'bin/yosys.wasm',
  },
  data:: generated,
}
