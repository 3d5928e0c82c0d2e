function(assize, packages)
  local unix = packages.unix;
  unix.library {
    name:: 'harfbuzz',
    version:: '10.2.0',
    description:: 'Library that selects and positions the glyphs of a text',
    license:: 'MIT-Modern-Variant',
    homepage:: 'https://harfbuzz.github.io/',
    updates:: 'debian:harfbuzz',
    archive:: {
      debian: 'harfbuzz/harfbuzz_10.2.0.orig.tar.xz',
      hash: 'sha256:620e3468faec2ea8685d32c46a58469b850ef63040b3565cde05959825b48227',
    },
    only:: ['COPYING', 'src/**'],
    generate:: [unix.files(['select', '/out/src', '/out/include', 'hb*.h'])],
    // FreeType's headers include setjmp.h.
    setjmp:: true,
    files:: ['src/harfbuzz.cc'],
    flags:: ['-Os', '-fno-rtti', '-DHB_NO_MT'] +
            unix.paths('-DHAVE_%s', 'FREETYPE FT_DONE_MM_VAR FT_GET_TRANSFORM FT_GET_VAR_BLEND_COORDINATES'),
    dependencies:: [packages.freetype],
    public:: ['include/.'],
    check:: packages.raqm.check,
  }
