// Programs and libraries in C and C++.
local assize = import 'assize.libsonnet';

{
  local packages = self,

  hello: (import '../hello/hello.libsonnet')(assize, packages),
  jq: (import '../jq/jq.libsonnet')(assize, packages),
  libcxx: (import '../libcxx/libcxx.libsonnet')(assize, packages),
  liblzma: (import '../xz/liblzma.libsonnet')(assize, packages),
  lua: (import '../lua/lua.libsonnet')(assize, packages),
  minigzip: (import '../zlib/minigzip.libsonnet')(assize, packages),
  quickjs: (import '../quickjs/quickjs.libsonnet')(assize, packages),
  sqlite: (import '../sqlite/sqlite.libsonnet')(assize, packages),
  xz: (import '../xz/xz.libsonnet')(assize, packages),
  zlib: (import '../zlib/zlib.libsonnet')(assize, packages),
}
