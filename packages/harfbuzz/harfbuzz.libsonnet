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
    src:: unix.withFixes('harfbuzz', super.src, {
      debian: 'harfbuzz/harfbuzz_10.2.0-1+deb13u1.debian.tar.xz',
      hash: 'sha256:7694792ba03256931cbd068b9100d5bcca1d63496434af3c30b56babddd01d90',
    }, ['0001-cmap-malloc-fail-test-5710.patch']),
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
