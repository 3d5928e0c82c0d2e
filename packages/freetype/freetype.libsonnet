function(assize, packages)
  local unix = packages.unix;
  unix.library {
    local this = self,
    name:: 'freetype',
    pkgConfig:: 'freetype2',
    pkgConfigVersion:: '26.2.20',
    version:: '2.13.3',
    description:: 'Library that reads fonts and renders their glyphs',
    license:: '(FTL OR GPL-2.0-or-later) AND MIT AND MIT-open-group',
    homepage:: 'https://freetype.org/',
    updates:: 'debian:freetype',
    archive:: {
      debian: 'freetype/freetype_2.13.3+dfsg.orig.tar.xz',
      hash: 'sha256:686ec73cbf6783b245dd068a09ce807b729ac0f8a46dd70f7867923c32fdf4de',
    },
    only:: ['LICENSE.TXT', 'docs/FTL.TXT', 'include/**', 'src/**'],
    // The headers include setjmp.h, so code that uses them also needs `setjmp` or `exceptions`.
    setjmp:: true,
    // Each of these files includes the others of its module.
    files:: unix.paths('src/base/ft%s.c', |||
      base bbox bdf bitmap cid debug fstype gasp glyph gxval init mm otval patent pfr stroke synth system type1 winfnt
    |||) + [
      'src/%s/%s.c' % [it, it]
      for it in unix.words('autofit bdf cff pcf pfr psaux pshinter psnames raster sdf sfnt smooth svg truetype type1')
    ] + unix.paths('src/%s.c', 'cid/type1cid gzip/ftgzip lzw/ftlzw type42/type42 winfonts/winfnt'),
    include:: ['include'],
    flags:: ['-DFT2_BUILD_LIBRARY', '-DFT_CONFIG_OPTION_SYSTEM_ZLIB'],
    dependencies:: [packages.zlib],
    public:: ['include/.'],

    local render = unix.program {
      name:: 'render',
      src:: assize.source('tests'),
      setjmp:: true,
      files:: ['render.c'],
      dependencies:: [this, packages.zlib],
    },
    check:: render.test([
      render.run(['/in/raqm/' + packages.raqm.testFont], stdout='/out/glyph'),
      unix.contains('/out/glyph', ['Amiri\n', '..#...+..\n..#+++#..\n..#+..#..\n..#......\n']),
    ], inputs={ raqm: packages.raqm.src }),
  }
