function(assize, packages)
  local unix = packages.unix;
  unix.library {
    local this = self,
    name:: 'raqm',
    version:: '0.10.2',
    description:: 'Library that lays out text in any script and direction',
    license:: 'MIT',
    homepage:: 'https://github.com/HOST-Oman/libraqm',
    updates:: 'debian:raqm',
    archive:: {
      debian: 'raqm/raqm_0.10.2.orig.tar.xz',
      hash: 'sha256:3e936f2c4e585c3168dbe121fcb7d6c55702027c68e491076381da5c4060559c',
    },
    // The path of the font Amiri in `src`.
    testFont:: 'tests/fonts/sha1sum/bcb3b98eb67ece19b8b709f77143d91bcb3d95eb.ttf',
    only:: ['COPYING', 'src/*', self.testFont],
    copies:: { 'src/raqm-version.h': 'src/raqm-version.h.in' },
    local parts = std.split(self.version, '.'),
    edits:: {
      'src/raqm-version.h': unix.fill({
        RAQM_VERSION: this.version,
        RAQM_VERSION_MAJOR: parts[0],
        RAQM_VERSION_MINOR: parts[1],
        RAQM_VERSION_MICRO: parts[2],
      }),
    },
    // FreeType's headers include setjmp.h.
    setjmp:: true,
    files:: ['src/raqm.c'],
    dependencies:: [packages.harfbuzz, packages.fribidi, packages.freetype, packages.zlib],
    public:: ['src/raqm.h', 'src/raqm-version.h'],

    local layout = unix.program {
      name:: 'layout',
      src:: assize.source('tests'),
      setjmp:: true,
      files:: ['layout.c'],
      dependencies:: [this] + this.dependencies,
    },
    // The text and the glyphs are those of the release's test-1.test.
    check:: layout.test([
      layout.run(['/in/raqm/' + this.testFont, 'عربي(English ) عربي'], stdout='/out/glyphs'),
      unix.contains('/out/glyphs', ['5132+975 5049+529 3104+1150 2040+978 3+600 11+940 3+600 40+1174 81+1064 ']),
    ], inputs={ raqm: this.src }),
  }
