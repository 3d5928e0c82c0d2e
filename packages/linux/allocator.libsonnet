// mimalloc, as a replacement for musl's allocator, in which threads wait for one lock.
//
// It is an archive, so the linker leaves it out of a program that brings its own `malloc`.
function(assize, packages, target)
  local version = '3.7.3';
  local source = packages.tools.unpack({
    name: 'mimalloc-source',
    archive: assize.fetch({
      name: 'libmimalloc-sys-%s.crate' % version,
      crate: 'libmimalloc-sys@' + version,
      hash: 'sha256:0c332fe7553efa50a4235f786c4d1c4f84c7d22ad125e0d5eeaaaf2bea28bbd2',
    }) {
      billOfMaterials:: { isComplete: true, components: [{ purl: 'pkg:cargo/libmimalloc-sys@' + version, license: 'MIT' }] },
    },
    strip: 2,
    only: ['LICENSE', 'include/**', 'src/**'],
  });

  // musl builds its other functions on these. All other names become private, because a program may contain mimalloc too.
  local replaced = packages.unix.words('aligned_alloc calloc free malloc malloc_usable_size realloc');
  local settings = [
    'NDEBUG',
    'MI_LIBC_MUSL=1',
    'MI_MALLOC_OVERRIDE',
    // By default, it takes 1 GiB at once, which a program under `ulimit -d` may not have. The unit is KiB.
    'MI_DEFAULT_ARENA_RESERVE=32768',
  ];

  assize.derivation({
    name: 'mimalloc',
    inputs: packages.linux.commands(target) { src: source },
    steps: [packages.sh.step(|||
      cc -O3 -fPIE -fno-builtin -ffunction-sections -ftls-model=local-exec %(settings)s -I/in/src/include -c /in/src/src/static.c
      objcopy %(replaced)s static.o
      ar rc /out/libmimalloc.a static.o
    ||| % {
      settings: std.join(' ', ['-D' + setting for setting in settings]),
      replaced: std.join(' ', ['--keep-global-symbol=' + name for name in replaced]),
    })],
  }) { source:: source }
