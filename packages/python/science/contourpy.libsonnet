function(assize, packages) (import '../meson/meson.libsonnet')(assize, packages) {
  name:: 'contourpy',
  version:: '1.4.0',
  license:: 'BSD-3-Clause',
  hash:: 'sha256-IBVvWhrE+M4CZW45ph6CFko9NZeW3IAm91sGJ4PVAOE=',
  only:: ['*', 'lib/**', 'src/**'],
  // The project records the version of a tool that is not used.
  edits:: { 'lib/contourpy/util/meson.build': [['im.version("meson-python")', '"none"']] },
}
