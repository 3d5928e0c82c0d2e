function(assize, packages)
  local unix = packages.unix;
  unix.program {
    name:: 'tree',
    version:: '2.1.0',
    description:: 'Lists directories as a tree',
    license:: 'GPL-2.0-or-later',
    homepage:: 'https://oldmanprogrammer.net/source.php?dir=projects/tree',
    updates:: 'debian:tree',
    archive:: {
      debian: 'tree/tree_2.1.0.orig.tar.gz',
      hash: 'sha256-AWDFNb/ysNxqgwuZROmB40JzgPY+dI2pbO1wcfrrq/Y=',
    },
    files:: ['*.c'],
    cc+:: packages.fast.libc,
    check:: self.test([
      self.run(['--charset=ascii', '-P', 'tree.*', '/in/src'], stdout='/out/list'),
      unix.contains('/out/list', ['|-- doc\n|   `-- tree.1\n|-- tree.c\n`-- tree.h\n', '3 files']),
    ]),
  }
