function(assize, packages) (import '../project.libsonnet')(assize, packages) {
  local paths = packages.unix.paths,
  name:: 'pillow',
  version:: '13.0.0',
  license:: 'MIT-CMU',
  hash:: 'sha256:cdcd1ba258178f7356d74170c9a81ba4eab6a5d55748bc402a5a2a6fe6be3510',
  only:: ['LICENSE', 'PKG-INFO', 'src/**'],
  edits:: { 'src/_imaging.c': $.addParameter('ExportArrow%sPyCapsule(ImagingObject *self', 'Array Schema') },
  install:: { src: ['PIL/*.py'] },
  // libjpeg reports errors with `longjmp`.
  cc:: packages.cc { setjmp:: true },
  flags:: ['-DPILLOW_VERSION="%s"' % self.version] + paths('-DHAVE_%s', 'LIBJPEG LIBZ PROTOTYPES RAQM RAQM_SYSTEM'),
  libraries:: [packages.libjpeg, packages.libwebp, packages.raqm] + packages.raqm.dependencies,
  local units(names) = $.units(paths('src/%s.c', names)),
  modules:: {
    'PIL._imaging': units('_imaging decode display encode map outline path libImaging/*'),
    'PIL._imagingft': units('_imagingft libImaging/Mode'),
    'PIL._imagingmath': units('_imagingmath'),
    'PIL._imagingmorph': units('_imagingmorph'),
    'PIL._webp': units('_webp libImaging/Mode'),
  },
}
