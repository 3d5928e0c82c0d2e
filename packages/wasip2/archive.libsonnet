// The source of wasi-libc. After a change, renew ../llvm/plan.json.
{
  debian: 'wasi-libc/wasi-libc_0.0~git20260423.161b319.orig.tar.xz',
  hash: 'sha256:0a82fa240595c60d2a270d940a9c97d08cb47372850494d825e8b5876db2cf60',
}
