// All packages. `assize eval -f packages --list` lists them, `assize build -f packages lua` builds Lua.
// WebAssembly alone builds everything, from files that are named here by their hashes.
local assize = import 'assize.libsonnet';

// Stage 0: the tools with which all builds begin. stage0/README.md is their manual.
local stage0 = {
  files: assize.source('stage0/seeds/files.wasm'),
  unpack: assize.source('stage0/seeds/unpack.wasm'),
  wat: assize.source('stage0/seeds/wat.wasm'),
};
local tools = assize.tools(stage0.files, stage0.unpack);

local clang = import 'clang.libsonnet';
local compiler = clang(assize, stage0, tools);
local plain = assize.c {
  clang:: compiler.clang,
  sysroot:: compiler.sysroot,
  tools:: tools,
  module:: 'llvm.core.wasm',
};
// Programs from this compiler start in the `cwd` of their step.
local cc = plain {
  commonObjects:: [
    plain.object({ name: 'cwd', src: assize.source('posix', exclude=['*.h']), file: 'cwd.c' }),
  ],
};
local xz = (import 'xz/xz.libsonnet')(assize, cc, tools);

{
  // For use in other projects; see README.md.
  tools:: tools,
  cc:: cc,

  clang: compiler.clang,
  sysroot: compiler.sysroot,

  // Builders have signed these packages without `cwd.c`, which would change their hashes.
  hello: (import 'hello/hello.libsonnet')(assize, plain),
  zlib: (import 'zlib/zlib.libsonnet')(assize, plain, tools),
  minigzip: (import 'zlib/minigzip.libsonnet')(assize, plain, self.zlib),
  lua: (import 'lua/lua.libsonnet')(assize, plain, tools),
  sqlite: (import 'sqlite/sqlite.libsonnet')(assize, plain, tools),

  jq: (import 'jq/jq.libsonnet')(assize, cc, tools),
  quickjs: (import 'quickjs/quickjs.libsonnet')(assize, cc, tools),
  liblzma: xz.liblzma,
  xz: xz.xz,
  python: (import 'python/python.libsonnet')(assize, tools),

  // Needs only stage 0: a program in WebAssembly text, and the lists that it prints.
  numbers: (import 'numbers/numbers.libsonnet')(assize, stage0.wat),

  // Built by programs of this package set.
  primes: (import 'lua/primes.libsonnet')(assize, self.lua),
  calendar: (import 'python/calendar.libsonnet')(assize, self.python),
}
