// The seeds, built from their sources. The script `rebuild` evaluates this file inside an earlier package set.
local assize = import 'assize.libsonnet';
local small = { flags: ['-Clink-arg=--compress-relocations', '-Clink-arg=-zstack-size=1048576'] };
local seeds(names) = (import '../build.jsonnet').rust { cc+:: { commonObjects:: [] } }.workspace({
  src: assize.source('.', exclude=['seeds']),
  packages: names,
  overrides: { [it]: small for it in names },
});
// The validator needs further features of wasmparser, which would enlarge the others.
seeds(['files', 'graft', 'hasten', 'includes', 'unpack', 'assembler']) + seeds(['validate'])
