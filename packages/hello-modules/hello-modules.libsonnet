// Modules from Rust. As examples, they are not in the catalogue.
function(assize, packages) {
  local rust = packages.rust,

  // The smallest module for each target. A group that builds this also serves all standard libraries.
  all: packages.tools.tree({
    name: 'hello-modules',
    src: assize.source('src'),
    add: {
      [target]: rust.modules({ src: assize.source('.', exclude=['*.libsonnet']), target: target, instructions: '2.0' })
      for target in std.objectFields(rust.libraries)
    },
  }),

  // A published crate, unchanged and with its own profile. Proofs build it on other systems.
  crc64: rust.modules({
    src: rust.crateSource({
      name: 'crc64fast-nvme',
      version: '1.2.1',
      hash: 'sha256:38fe9239af6a04e140c7424d36d1615f37f1804700c17d5339af162add9022e0',
    }),
  }),
}
