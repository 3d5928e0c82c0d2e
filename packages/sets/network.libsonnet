// Programs that use sockets, and their libraries.
local assize = import 'assize.libsonnet';

{
  local packages = self,

  wasip2:: (import '../wasip2/wasip2.libsonnet')(assize, packages),

  curl: (import '../curl/curl.libsonnet')(assize, packages),
  mbedtls: (import '../mbedtls/mbedtls.libsonnet')(assize, packages),
  webfsd: (import '../webfs/webfs.libsonnet')(assize, packages),
}
