// Assize's own executables for Linux, built by Assize. The manual is docs/guides/check-assize.md.
//
// This file is not called `build.jsonnet`, because `assize build lua` in a clone means the built-in package.
local assize = import 'assize.libsonnet';
local packages = import 'packages/build.jsonnet';

// Users check a release with the one before it, so these are the newest rules that the previous release knows.
local rust = packages.rust { rules:: 3 };

local executable(processor) = rust.program({
  name: 'assize',
  // Cargo's settings have flags that only speed up unoptimized executables. A crate with a string such as "../.."
  // gets the whole tree, so each new row in `proved.txt` would rebuild it.
  src: assize.source('.', exclude=['.cargo', 'tests/proved.txt']),
  env: assize.parseToml(importstr '.cargo/config.toml').env,
  packages: ['cli'],
  profile: 'sandbox',
  target: processor + '-unknown-linux-musl',
  overrides: { cli: { files: ['packages/**'] } },
});

{
  aarch64: executable('aarch64'),
  x86_64: executable('x86_64'),
}
