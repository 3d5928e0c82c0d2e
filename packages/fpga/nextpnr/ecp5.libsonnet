// The chip databases of ECP5, which come from the library and the database of Project Trellis.
function(assize, packages) {
  local trellis = packages.ecppack,

  edits+:: { 'ecp5/arch.cc': [['#include <boost/iostreams/device/mapped_file.hpp>', '']] },
  devices:: ['25k', '45k', '85k'],
  chipdb(device):: {
    inputs: { python: trellis.python, trellis: trellis.scripts, database: trellis.database },
    steps: [
      // The scripts look for the database next to themselves.
      packages.unix.files(['copy', '/in/trellis/.', '/in/database', '/build/']),
      {
        run: '/in/python/bin/python',
        args: ['python', '/in/src/ecp5/trellis_import.py', '-L', '/build/util/common', '-L', '/build/timing/util'] +
              ['-p', '/in/src/ecp5/constids.inc', '-g', '/in/src/ecp5/gfx.h', device],
        stdout: '/build/chipdb.bba',
      },
    ],
  },
}
