// The sources of list.txt, each with the options of its own build. README.md has the results.
local packages = import '../../../packages/build.jsonnet';
local words = packages.unix.words;

local release(hash, file) = packages.sh.library {
  local name = std.split(file, '_')[0],
  name:: name,
  version:: std.split(std.split(file, '_')[1], '.orig')[0],
  archive:: { debian: name + '/' + file, hash: 'sha256:' + hash },
  installed:: '.',
  // Compiling takes longer than testing.
  env:: { CFLAGS: '-O0' },
  limits:: { seconds: 600 },
};
local configure(flags) = { configureFlags:: words(flags) };
local make(flags) = { makeFlags:: words(flags) };
local needs(libraries) = { dependencies:: libraries };

local deb = (import '../../../packages/deb.libsonnet')(import 'assize.libsonnet', packages.tools);
local xprotoHash = 'sha256:3cab66a6591774188a568f9b54c4e7956f18da76e0e0fc4a779db5f6bcc3f148';
local xproto(prefix) = configure('%s_CFLAGS=-I/in/xproto %s_LIBS=-lc' % [prefix, prefix]) {
  inputs:: { xproto: deb('xproto', 'xorgproto/x11proto-dev_2022.1-1_all.deb', xprotoHash, 2, ['X11/*.h']) },
};

{ [it.name]: it for line in std.split(importstr 'list.txt', '\n') if line != '' for it in [release(line[:64], line[66:])] } + {
  argon2+: make('NO_THREADS=1'),
  fontconfig+: configure('--disable-docs') + needs([packages.freetype, packages.expat]) + { inputs:: { gperf: packages.gperf, python: packages.python } },
  gdbm+: configure('--disable-memory-mapped-io'),
  // Debian's archive omits the manual.
  gmp+: configure('--disable-assembly') { preparePhase:: 'mkdir -p doc; echo all check install: >doc/Makefile.in', env:: {}, limits:: {} },
  libpsl+: configure('--disable-runtime') + { inputs:: { python: packages.python } },
  libsepol+: make('DISABLE_SHARED=y') + { inputs:: packages.sh.generators },
  libxcrypt+: configure('--disable-werror --disable-symvers'),
  nghttp2+: configure('--enable-lib-only'),
  expat+: { preparePhase:: 'mv expat /tmp; rm -rf ./*; cp -aL /in/src/expat/. .', buildSystem:: 'cmake' } + configure('-DEXPAT_SHARED_LIBS=OFF'),
  'libpng1.6'+: needs([packages.zlib]),
  libwebp+: configure('--disable-threading'),
  libxau+: xproto('XAU'),
  libxdmcp+: xproto('XDMCP'),
  libxml2+: configure('--without-ftp --without-http --without-modules --without-python --without-threads'),
  libzstd+: make('HAVE_THREAD=0 UNAME=Linux') + { inputs:: { file: packages.file } },
  lz4+: make('HAVE_MULTITHREAD=0 POSIX_ENV=Yes BUILD_SHARED=no'),
  nettle+: configure('--disable-assembler --disable-documentation'),
  // Without optimization, an assumption in its regular expressions traps.
  sed+: { env:: {} },
  tiff+: needs([packages.zlib]),
  'xz-utils'+: configure('--disable-threads --disable-xz --disable-scripts'),
}
