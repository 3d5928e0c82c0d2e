// The native targets, by the names that Rust and clang both use.
{
  'aarch64-unknown-linux-musl': { processor: 'aarch64', kernel: 'arm64' },
  'x86_64-unknown-linux-musl': { processor: 'x86_64', kernel: 'x86' },
}
