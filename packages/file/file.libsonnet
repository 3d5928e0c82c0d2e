function(assize, packages)
  local unix = packages.unix;
  local archive = { debian: 'file/file_5.46.orig.tar.gz', hash: 'sha256-ycx3x8VgxUMTXtxVWvYJ1WGdvvARmX6YjOQKPXXYYIg=' };
  unix.program {
    local this = self,
    name:: 'file',
    version:: '5.46',
    description:: 'Determines the types of files from their contents',
    license:: 'BSD-2-Clause-Darwin AND BSD-2-Clause',
    homepage:: 'https://www.darwinsys.com/file/',
    updates:: 'debian:file',
    archive:: archive,
    only:: ['src/*', 'magic/Magdir/*', 'tests/*'],
    copies:: { 'src/magic.h': 'src/magic.h.in' },
    edits:: { 'src/magic.h': [['X.YY', std.strReplace(this.version, '.', '')]] },
    config:: { 'config.h': unix.configure('file', archive, ['ac_cv_func_fork=no']).macros { VERSION: '"%s"' % this.version } },
    files:: unix.paths('src/%s.c', |||
      apprentice ascmagic buffer cdf cdf_time compress der encoding file fmtcheck fsmagic funcs is_csv is_json is_simh
      is_tar magic print readcdf readelf softmagic
    |||),
    include:: ['src'],
    flags:: ['-DHAVE_CONFIG_H', '-DMAGIC="/usr/share/misc/magic"'],
    local magic = assize.derivation({
      name: 'file-magic',
      inputs: { file: this.executable, src: this.src, files: packages.tools.files },
      steps: [
        unix.files(['copy', '/in/src/magic/Magdir/.', '/build/magic']),
        unix.step('file', ['-C', '-m', '/build/magic']) { cwd: '/out' },
      ],
    }),
    data:: { '/usr/share/misc': magic },
    check:: self.test([
      self.run(['/in/src/src/file.c', '/in/png/pngtest.png'], stdout='/out/types'),
      unix.contains('/out/types', ['C source, ASCII text', 'PNG image data, 91 x 69, 8-bit/color RGBA, interlaced']),
    ], inputs={ png: packages.libpng.src }),
  }
