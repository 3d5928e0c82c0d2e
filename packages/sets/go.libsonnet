// The Go toolchain, and programs that it builds.
local assize = import 'assize.libsonnet';

{
  local packages = self,

  // Hidden, because no registry has the compiler; see go/README.md.
  go:: (import '../go/go.libsonnet')(assize, packages),
  gofmt:: (import '../go/gofmt.libsonnet')(assize, packages),
}
