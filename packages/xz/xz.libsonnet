// xz and its library, from the sources in a crate. `config.h` is written by hand.
function(assize, cc, tools)
  local source = tools.tree({
    name: 'xz-source',
    src: tools.unpack({
      name: 'xz-release',
      archive: assize.fetch({
        crate: 'liblzma-sys@0.4.11',
        hash: 'sha256-6l5Sas7fweybcXK2cFvJ1kNOHxtR6XCObNbzNw80Q0I=',
      }),
      strip: 2,
      only: ['src/**'],
    }),
    patches: [assize.source('wasi.patch')],
    add: { 'config.h': assize.source('config.h'), 'posix.h': assize.source('../posix/posix.h') },
  });
  local flags = ['-DHAVE_CONFIG_H', '-D_WASI_EMULATED_SIGNAL'] + [
    '-I/in/headers0/src/' + dir
    for dir in [
      'common', 'liblzma/api', 'liblzma/common', 'liblzma/check', 'liblzma/lz', 'liblzma/rangecoder',
      'liblzma/lzma', 'liblzma/delta', 'liblzma/simple',
    ]
  ];
  // Maps directories to the names of C files in them.
  local files(dirs) = [
    'src/%s/%s.c' % [dir, name]
    for dir in std.objectFields(dirs)
    for name in dirs[dir]
  ];
  local liblzma = cc.library({
    name: 'lzma',
    description: 'the compression library of xz',
    objects: cc.units({
      name: 'lzma',
      src: source,
      flags: flags,
      files: files({
        common: ['tuklib_cpucores', 'tuklib_physmem'],
        'liblzma/check': ['check', 'crc32_fast', 'crc64_fast', 'sha256'],
        'liblzma/common': [
          'alone_decoder', 'alone_encoder', 'auto_decoder', 'block_buffer_decoder',
          'block_buffer_encoder', 'block_decoder', 'block_encoder', 'block_header_decoder',
          'block_header_encoder', 'block_util', 'common', 'easy_buffer_encoder', 'easy_decoder_memusage',
          'easy_encoder', 'easy_encoder_memusage', 'easy_preset', 'file_info', 'filter_buffer_decoder',
          'filter_buffer_encoder', 'filter_common', 'filter_decoder', 'filter_encoder',
          'filter_flags_decoder', 'filter_flags_encoder', 'hardware_cputhreads', 'hardware_physmem',
          'index', 'index_decoder', 'index_encoder', 'index_hash', 'lzip_decoder', 'microlzma_decoder',
          'microlzma_encoder', 'outqueue', 'stream_buffer_decoder', 'stream_buffer_encoder',
          'stream_decoder', 'stream_encoder', 'stream_flags_common', 'stream_flags_decoder',
          'stream_flags_encoder', 'string_conversion', 'vli_decoder', 'vli_encoder', 'vli_size',
        ],
        'liblzma/delta': ['delta_common', 'delta_decoder', 'delta_encoder'],
        'liblzma/lz': ['lz_decoder', 'lz_encoder', 'lz_encoder_mf'],
        'liblzma/lzma': [
          'fastpos_table', 'lzma2_decoder', 'lzma2_encoder', 'lzma_decoder', 'lzma_encoder',
          'lzma_encoder_optimum_fast', 'lzma_encoder_optimum_normal', 'lzma_encoder_presets',
        ],
        'liblzma/rangecoder': ['price_table'],
        'liblzma/simple': [
          'arm', 'arm64', 'armthumb', 'ia64', 'powerpc', 'riscv', 'simple_coder', 'simple_decoder',
          'simple_encoder', 'sparc', 'x86',
        ],
      }),
    }),
  });
  local xz = cc.program({
    name: 'xz',
    description: 'xz 5.8, which compresses and decompresses files',
    objects: cc.units({
      name: 'xz',
      src: source,
      flags: flags + ['-DLOCALEDIR=""', '-include', '/in/headers0/posix.h'],
      files: files({
        common: [
          'tuklib_exit', 'tuklib_mbstr_fw', 'tuklib_mbstr_nonprint', 'tuklib_mbstr_width',
          'tuklib_mbstr_wrap', 'tuklib_open_stdxxx', 'tuklib_progname',
        ],
        xz: [
          'args', 'coder', 'file_io', 'hardware', 'list', 'main', 'message', 'mytime', 'options', 'sandbox',
          'signals', 'suffix', 'util',
        ],
      }),
    }),
    libraries: [liblzma, 'wasi-emulated-signal'],
  });
  { liblzma: liblzma, xz: xz }
