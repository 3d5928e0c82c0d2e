// Edits to crates whose macros assume a native 64-bit machine. Here, macros run on wasm32-wasip1.
function(assize, packages) {
  local files = packages.unix.files,

  // Older versions leave out their support for macros on WASI.
  local support = {
    sample: 'src/lib.rs',
    files: 'src/**/*.rs',
    edits: [['any(target_os = "unknown", target_os = "wasi")', 'target_os = "unknown"']],
  },
  // The name of each import has a hash, which depends on the width of `usize`.
  local importNames(file) = {
    sample: file,
    files: file,
    edits: [
      ['use std::collections::hash_map::DefaultHasher;', importstr 'tools/hasher.rs'],
      ['AtomicUsize', 'AtomicU64'],
      ['h.finish() as usize', 'h.finish()'],
    ],
  },
  local changes = {
    syn: support,
    synstructure: support,
    'wasm-bindgen-backend': importNames('src/util.rs'),
    'wasm-bindgen-macro-support': importNames('src/hash.rs'),
  },

  // A version needs its change if its `sample` has all the old texts.
  adapted(package, src)::
    local change = std.get(changes, package.name);
    local affected(pattern) =
      [file for file in assize.glob(src, [pattern]) if std.all([std.member(assize.read(src, file), it[0]) for it in change.edits])];
    if change == null || affected(change.sample) == [] then src else assize.derivation({
      name: '%(name)s-%(version)s-patched' % package,
      inputs: { files: packages.tools.files, src: src },
      steps: [files(['copy', '/in/src/.', '/out'])] + [
        files(['substitute', '--in', '/out/' + file, '--out', '/out/' + file] + std.flatMap(function(it) ['--replace'] + it, change.edits))
        for file in affected(change.files)
      ],
    }),
}
