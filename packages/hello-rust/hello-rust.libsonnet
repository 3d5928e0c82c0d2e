// The smallest program in Rust. As an example, it is not in the catalogue.
function(assize, packages) packages.rust.program({
  name: 'hello-rust',
  version: '1.0.0',
  description: 'Prints a greeting',
  src: assize.source('.', exclude=['*.libsonnet']),
})
