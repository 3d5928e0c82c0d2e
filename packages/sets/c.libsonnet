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

  // Unix software from Debian's copies of the releases.
  unix:: (import '../unix/unix.libsonnet')(assize, packages),
  local bzip2 = (import '../bzip2/bzip2.libsonnet')(assize, packages),
  local git = (import '../git/git.libsonnet')(assize, packages),
  local zip = (import '../zip/zip.libsonnet')(assize, packages),
  local zstd = (import '../zstd/zstd.libsonnet')(assize, packages),

  awk: (import '../awk/awk.libsonnet')(assize, packages),
  brotli: (import '../brotli/brotli.libsonnet')(assize, packages),
  bzip2: bzip2.bzip2,
  figlet: (import '../figlet/figlet.libsonnet')(assize, packages),
  git: git.git,
  libbz2: bzip2.libbz2,
  libgit2: git.libgit2,
  libpng: (import '../libpng/libpng.libsonnet')(assize, packages),
  libzstd: zstd.libzstd,
  tree: (import '../tree/tree.libsonnet')(assize, packages),
  unzip: zip.unzip,
  yacc: (import '../yacc/yacc.libsonnet')(assize, packages),
  zip: zip.zip,
  zstd: zstd.zstd,
}
