function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'tree',
    version:: '2.2.1',
    description:: 'Lists directories as a tree',
    license:: 'GPL-2.0-or-later',
    homepage:: 'https://oldmanprogrammer.net/source.php?dir=projects/tree',
    updates:: 'debian:tree',
    archive:: {
      debian: 'tree/tree_2.2.1.orig.tar.gz',
      hash: 'sha256:68ac45dc78c0c311ada06200ffc3c285e74223ba208061f8d15ffac25e44b2ec',
    },
    files:: ['*.c'],
    cc+:: packages.fast.libc,
    check:: self.test([
      self.run(['--charset=ascii', '-P', 'tree.*', '/in/src'], stdout='/out/list'),
      unix.contains('/out/list', ['|-- doc\n|   `-- tree.1\n|-- tree.c\n`-- tree.h\n', '3 files']),
    ]),
  }
