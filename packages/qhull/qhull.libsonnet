function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '2020.2',
    archive:: {
      debian: 'qhull/qhull_2020.2.orig.tar.gz',
      hash: 'sha256:b5c2d7eb833278881b952c8a52d20179eab87766b00b865000469a45c1838b7e',
    },
    only:: ['COPYING.txt', 'src/libqhull_r/*.c', 'src/libqhull_r/*.h', 'src/qconvex/qconvex_r.c'],
    setjmp:: true,
  };
  unix.library + release {
    local this = self,
    name:: 'qhull',
    description:: 'Library that computes convex hulls and Delaunay triangulations (libqhull_r)',
    license:: 'Qhull',
    homepage:: 'http://www.qhull.org/',
    updates:: 'debian:qhull',
    generate:: [unix.files(['select', '/out/src', '/out/include', '*/*.h'])],
    files:: ['src/libqhull_r/*.c'],
    public:: ['include/.'],

    local qconvex = unix.program + release {
      name:: 'qconvex',
      files:: ['src/qconvex/qconvex_r.c'],
      dependencies:: [this],
    },
    // A box of 2 by 3 by 4, and a point inside it.
    local points = ['%d %d %d\n' % [x, y, z] for x in [0, 2] for y in [0, 3] for z in [0, 4]] + ['1 1 1\n'],
    check:: qconvex.test([
      qconvex.run(['FA'], stdout='/out/summary', stdin='/build/points'),
      unix.contains('/out/summary', ['vertices: 8\n', 'facets: 6\n', 'area:   52\n', 'volume:       24\n']),
    ], { points: '3 9\n' + std.join('', points) }),
  }
