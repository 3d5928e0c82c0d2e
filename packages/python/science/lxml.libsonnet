function(assize, packages) (import '../project.libsonnet')(assize, packages) {
  name:: 'lxml',
  version:: '6.2.1',
  // LICENSES.txt also describes the terms of the Schematron files.
  license:: 'BSD-3-Clause AND MIT-CMU AND PSF-2.0 AND Zlib',
  hash:: 'sha256:6cb01e7459e7a99d0e446ef323ec4e2c50549407d606756d1ed5f3e0dc82b8c6',
  install:: { src: ['lxml/**/*.py', 'lxml/isoschematron/resources/**', '!**/tests/**'] },
  licenseFiles+:: ['doc/licenses/BSD.txt', 'doc/licenses/elementtree.txt'],
  include:: ['src/lxml', 'src/lxml/includes'],
  flags:: ['-Os', '-DCYTHON_CLINE_IN_TRACEBACK=0'],
  libraries:: [packages.libxslt, packages.libxml2],
  // The source distribution has Cython's output.
  modules:: {
    ['lxml.' + name]: $.units(['src/lxml/%s.c' % std.strReplace(name, '.', '/')])
    for name in packages.unix.words('_elementpath builder etree html._difflib html.diff objectify sax')
  },
}
