// Programs in Python and JavaScript, and their interpreters.
local assize = import 'assize.libsonnet';

{
  local packages = self,
}
