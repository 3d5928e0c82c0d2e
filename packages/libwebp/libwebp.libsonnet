function(assize, packages)
  local unix = packages.unix;
  local release = {
    version:: '1.5.0',
    license:: 'BSD-3-Clause',
    homepage:: 'https://developers.google.com/speed/webp',
    updates:: 'debian:libwebp',
    archive:: {
      debian: 'libwebp/libwebp_1.5.0.orig.tar.gz',
      hash: 'sha256-fW+rcM+ES/Z2kHe9XXp0iT+P/U37QoYXRXUMY8KlySw=',
    },
    only:: ['src/**', 'sharpyuv/*', 'imageio/*', 'examples/*'],
  };
  local tool = release {
    setjmp:: true,
    files:: ['examples/%s.c' % self.name, 'examples/example_util.c', 'imageio/*.c'],
    flags:: ['-DWEBP_HAVE_PNG', '-DWEBP_HAVE_JPEG'],
    dependencies:: [packages.libwebp, packages.libpng, packages.libjpeg, packages.zlib],
  };
  {
    libwebp: unix.library + release {
      name:: 'libwebp',
      pkgConfig:: 'libwebpdemux libwebpmux',
      description:: 'Library that reads and writes WebP images',
      files:: ['src/*/*.c', 'sharpyuv/*.c'],
      // These files are empty on other processors.
      exclude:: unix.paths('**/*_%s.c', 'mips* msa neon sse*'),
      public:: ['src/webp'],
      check:: packages.cwebp.check,
    },
    cwebp: unix.program + tool {
      name:: 'cwebp',
      description:: 'Converts PNG, JPEG and PNM images to WebP',
      check:: self.test([
        self.run(['-lossless', '/in/src/examples/test_ref.ppm', '-o', '/out/a.webp']),
        unix.step('dwebp', ['/out/a.webp', '-ppm', '-o', '/build/a.ppm']),
        unix.equal('/build/a.ppm', '/in/src/examples/test_ref.ppm'),
        self.run(['/in/png/pngtest.png', '-o', '/out/b.webp']),
        unix.contains('/out/b.webp', ['WEBPVP8X', 'ALPH']),
      ], inputs={ dwebp: packages.dwebp, png: packages.libpng.src }),
    },
    dwebp: unix.program + tool {
      name:: 'dwebp',
      description:: 'Converts WebP images to PNG, PNM, BMP and TIFF',
      check:: self.test([
        self.run(['/in/src/examples/test.webp', '-ppm', '-o', '/out/a.ppm']),
        // The pixels that Pillow decodes. Those of examples/test_ref.ppm are from an older decoder.
        unix.step('xxhsum', ['/out/a.ppm'], stdout='/build/sum'),
        unix.contains('/build/sum', ['766078f1e1af7c33']),
      ], inputs={ xxhsum: packages.xxhsum }),
    },
  }
