// The smallest program in C. As an example, it is not in the catalogue.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc,
  name:: 'hello',
  version:: '1.0',
  description:: 'Prints a greeting',
  src:: assize.source('.', exclude=['*.libsonnet']),
  local src =
    if this.patches == [] then this.src
    else packages.tools.tree({ name: 'hello-patched', src: this.src, patches: this.patches }),
  build:: cc.program({
    name: this.name,
    objects: [cc.object({ name: 'hello-object', src: src, file: 'hello.c', flags: this.flags })],
  }),
  check:: packages.tools.expect({
    name: 'hello-check',
    tool: this,
    args: ['Alice'],
    contains: ['hello from wasm\nand to Alice\n'],
  }),
}
