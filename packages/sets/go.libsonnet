// The Go toolchain, and programs that it builds.
local assize = import 'assize.libsonnet';

{
  local packages = self,
}
