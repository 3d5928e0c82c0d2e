// The fields that build the programs of Project Trellis from source.
function(assize, packages) {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  local cc = packages.cc { exceptions:: true, cflags:: ['-Os'] },
  local boost = (import 'boost.libsonnet')(assize, packages),
  local wheels = (import 'wheels.libsonnet')(assize, packages),

  version:: '1.4',
  license:: 'ISC AND BSL-1.0 AND CC0-1.0',
  updates:: 'debian:prjtrellis',
  archive:: {
    debian: 'prjtrellis/prjtrellis_1.4.orig.tar.xz',
    hash: 'sha256:67eff0c5e64f63f3a0a3c643bb666085ddfea22f9a901f6171358148cbfcda3a',
  },
  src:: packages.sources.unpack(this, ['libtrellis/**', 'timing/util/*.py', 'util/common/*.py']),
  database:: packages.sources.describe(tools.unpack({
    name: 'trellis-database',
    archive: assize.fetch({
      debian: 'prjtrellis/prjtrellis_1.4.orig-database.tar.xz',
      hash: 'sha256:f9132b2a128c57ad18d4de0a3e87e5777bad5ef5938db37b0bfe5bb807f38caf',
    }),
    strip: 1,
    only: ['devices.json', 'ECP5/**', 'MachXO2/**'],
  }), { purl: 'pkg:generic/prjtrellis-db@' + this.version, license: 'CC0-1.0' }),

  local bindings = 'libtrellis/src/PyTrellis.cpp',
  local tree = unix.library {
    name:: 'trellis',
    src:: this.src,
    patches:: this.patches,
    edits:: {
      'libtrellis/include/DatabasePath.hpp': [['#include <boost/filesystem.hpp>', '']],
      // `--highres` would write phases that are not initialized.
      'libtrellis/tools/ecppll.cpp': [['secondary[i].enabled = false;', 'secondary[i] = {};']],
    },
    config:: {
      // The original makes every exception abort.
      'libtrellis/tools/wasmexcept.hpp': '',
      // One file compiles the headers of Boost only once.
      'trellis.cpp': std.lines(
        ['#include "%s"' % it for it in assize.glob(this.src, ['libtrellis/src/*.cpp'], exclude=[bindings])] +
        ['extern const std::string git_describe_str = "%s";' % this.version]
      ),
    },
  }.tree,
  local settings(file) = {
    name: 'trellis',
    src: tree,
    files: [file],
    include+: ['libtrellis/include'],
    dependencies+: [boost],
    flags: ['-std=c++14', '-w', '-DNO_THREADS'] + this.flags,
    limits: { memory: 4 * 1024 * 1024 * 1024, seconds: 3600 },
  },
  local units(file) = cc.units(settings(file)),
  local library = cc.library({ name: 'trellis', objects: units('trellis.cpp') }),

  // An interpreter with the module `pytrellis`, and the scripts that use the module.
  python:: packages.frozen.python.plain {
    extensionCompiler:: cc,
    extensionLibraries+:: [library],
    extensions+:: {
      pytrellis: settings(bindings) {
        include+: ['libtrellis/3rdparty/pybind11/include'],
        flags+: ['-DINCLUDE_PYTHON'],
      },
    },
  },
  scripts:: tools.select({ name: 'trellis-scripts', from: tree, globs: ['timing/**', 'util/**'] }),

  // nextpnr-machxo2 uses routes that the release lacks. Its wheel has the newer text files.
  local updated = tools.tree({
    name: 'trellis-database-updated',
    src: this.database,
    add: { '.': wheels.unpack('trellis-database', 'machxo2', ['devices.json', 'MachXO2/**'], strip=4) },
  }),
  local mounts = { '/share/trellis': 'share/trellis' },
  build:: tools.wrap({
    name: this.name,
    src: cc.bundle({
      name: this.name,
      programs: [
        cc.program({ name: it, objects: units('libtrellis/tools/%s.cpp' % it), libraries: [library, boost] })
        for it in this.programs
      ],
    }),
    add: { 'share/trellis/database': updated },
    programs: { [it]: { module: 'bin/%s.wasm' % it, mounts: mounts } for it in this.programs },
  }),
}
