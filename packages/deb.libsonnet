// Unpacks data files from a binary package of Debian. `strip` and `only` are those of `tools.unpack`.
function(assize, tools) function(name, debian, hash, strip, only) tools.unpack({
  name: name,
  archive: tools.unpack({
    name: name + '-deb',
    archive: assize.fetch({ debian: debian, hash: hash }),
    only: ['data.tar.xz'],
  }),
  file: 'data.tar.xz',
  strip: strip,
  only: only,
})
