// The seeds, built from their sources. See REBUILD.md.
local assize = import 'assize.libsonnet';
local small = { flags: ['-Clink-arg=--compress-relocations', '-Clink-arg=-zstack-size=1048576'] };
(import '../build.jsonnet').rust { cc+:: { commonObjects:: [] } }.workspace({
  src: assize.source('.', exclude=['seeds']),
  overrides: { files: small, graft: small, includes: small, unpack: small, assembler: small },
})
