// Programs and libraries in C and C++.
local assize = import 'assize.libsonnet';

{
  local packages = self,
}
