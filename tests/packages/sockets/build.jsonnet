local assize = import 'assize.libsonnet';
// The test copies the set here.
local packages = import 'packages/build.jsonnet';
{
  c: packages.sh.program { name:: 'probe', src:: assize.source('c'), sockets:: true },
  rust:: packages.rust.program({ name: 'probe', src: assize.source('rust'), target: 'wasm32-wasip2' }),
  curl: packages.curl,
  webfsd: packages.webfsd,
}
