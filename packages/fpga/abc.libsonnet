// ABC, the logic optimizer, as a library. Yosys links its own fork of it.
function(assize, packages, archive)
  local tools = packages.tools;
  local cc = packages.cc { cflags:: ['-Os'] };
  local src = packages.sources.describe(tools.unpack({
    name: 'abc-source',
    archive: assize.fetch(archive),
    strip: 1,
    only: ['Makefile', 'src/**', '!src/misc/zlib/**'],
  }), { name: 'abc', purl: 'pkg:generic/abc' });
  // Yosys needs zlib too, so the copy in ABC is replaced.
  local zlib = tools.write({
    name: 'abc-zlib',
    file: 'zlib.h',
    text: '#include <zlib.h>\n#include "misc/util/abc_global.h"\n',
  });

  // The words in a makefile that are paths of directories or sources.
  local paths(makefile) =
    local lines = [std.split(it, '#')[0] for it in std.split(assize.read(src, makefile), '\n')];
    local separators = ['\t', '\r', '\\', '='];
    local text = std.foldl(function(text, it) std.strReplace(text, it, ' '), separators, std.join(' ', lines));
    std.set([it for it in std.split(text, ' ') if std.startsWith(it, 'src/')]);
  local modules = assize.glob(src, [it + '/module.make' for it in paths('Makefile')]);
  local files = std.setDiff(std.set(std.flatMap(paths, modules)), ['src/base/main/main.c']);
  // CaDiCaL compiles much faster as one file. Three of its files repeat the names of others.
  local cadical = std.setDiff(
    [it for it in files if std.startsWith(it, 'src/sat/cadical/') && std.endsWith(it, '.cpp')],
    ['src/sat/cadical/cadical_%s.cpp' % it for it in ['internal', 'probe', 'walk_full_occs']],
  );
  local unity = tools.write({
    name: 'abc-unity',
    file: 'cadical.cpp',
    text: std.lines(['#include "%s"' % it[std.length('src/'):] for it in cadical]),
  });
  local tree = tools.tree({ name: 'abc-tree', src: src, add: { 'src/misc/zlib': zlib, unity: unity } });
  local units(files, flags) = cc.units({
    name: 'abc',
    src: tree,
    files: files,
    include: ['src'],
    dependencies: [packages.zlib],
    flags: flags + [
      '-w', '-D_WASI_EMULATED_PROCESS_CLOCKS', '-DABC_NO_DYNAMIC_LINKING', '-DABC_NO_RLIMIT', '-DABC_USE_CUDD=1',
      '-DABC_USE_STDINT_H',
    ],
  });
  cc.library({
    name: 'abc',
    objects: units([it for it in files if std.endsWith(it, '.c')], []) +
             units([it for it in std.setDiff(files, cadical) if !std.endsWith(it, '.c')], ['-std=c++17']) +
             units(['unity/cadical.cpp'], ['-std=c++17']),
  })
