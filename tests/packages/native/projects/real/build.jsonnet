// ripgrep and zstd, unchanged. On musl, ripgrep compiles jemalloc with `configure` and make.
local packages = import '@packages';
local sources = { rg: packages.rg.src, zstd: packages.sources.unpack(packages.zstd) };
local programs(target) = {
  rg: packages.rust.program({ name: 'rg', src: sources.rg, target: target }),
  zstd: packages.sh.program { name:: 'zstd', src:: sources.zstd, makeFlags:: ['-C', 'programs'], target:: target },
};
{
  x86_64: programs('x86_64-unknown-linux-musl'),
  aarch64: programs('aarch64-unknown-linux-musl'),
  sources:: sources,
}
