// zstd, unchanged.
local packages = import '@packages';
local sources = { zstd: packages.sources.unpack(packages.zstd) };
local programs(target) = {
  zstd: packages.sh.program { name:: 'zstd', src:: sources.zstd, makeFlags:: ['-C', 'programs'], target:: target },
};
{
  x86_64: programs('x86_64-unknown-linux-musl'),
  aarch64: programs('aarch64-unknown-linux-musl'),
  sources:: sources,
}
