// Modules that were compiled outside Assize.
local assize = import 'assize.libsonnet';

{
  local packages = self,
}
