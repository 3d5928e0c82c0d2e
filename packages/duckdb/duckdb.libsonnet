// DuckDB with its extensions for Parquet and JSON. The source distribution on PyPI lacks the shell: see shell.cpp.
function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,
  // Most of the code consists of templates, which take much longer to compile with -O2.
  local cc = packages.cc { exceptions:: true, cflags:: ['-Os'] },
  name:: 'duckdb',
  version:: '1.4.5',
  // The commit of the release, which DuckDB writes to databases and Parquet files.
  commit:: 'f31be57c18',
  description:: 'Runs SQL on CSV, Parquet and JSON files, and on DuckDB databases',
  // DuckDB itself has the MIT licence. The others are those of the libraries that it includes.
  license:: 'MIT AND Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND BSL-1.0 AND PostgreSQL AND Zlib',
  homepage:: 'https://duckdb.org/',
  updates:: 'pypi:duckdb',
  sourceComponent:: {
    gaps: ['its copies of other libraries get fixes only with a new release'],
    bundled: [
      { name: name, license: it.key }
      for it in std.objectKeysValues({
        'Apache-2.0': 'fastpforlib mbedtls parquet tdigest thrift',
        'BSD-2-Clause': 'concurrentqueue lz4',
        'BSD-3-Clause': 'hyperloglog libpg_query re2 snappy zstd',
        'BSL-1.0': 'ska_sort',
        MIT: 'brotli fast_float fmt fsst jaro_winkler miniz pcg skiplist utf8proc vergesort yyjson',
        Zlib: 'pdqsort',
      })
      for name in packages.unix.words(it.value)
    ],
  },
  archive:: {
    pypi: 'duckdb@1.4.5',
    file: 'duckdb-1.4.5.tar.gz',
    hash: 'sha256:783779bde612172b06c250b5f34f7fc29471833545f2894aadedbffbbcc49013',
  },
  src:: packages.sources.of(this, tools.unpack({
    name: 'duckdb-source',
    archive: assize.fetch(this.archive),
    strip: 3,
    only: ['src/**', 'third_party/**', 'extension/core_functions/**', 'extension/json/**', 'extension/parquet/**'],
  })),
  patches:: [assize.source('wasi.patch')],

  // The files that are patched or get more flags. They form one small unit, so that a change compiles little.
  local platform = [
    'src/common/encryption_key_manager.cpp', 'src/common/file_system.cpp', 'src/common/local_file_system.cpp',
    'src/common/printer.cpp', 'src/function/table/version/pragma_version.cpp', 'src/main/extension/*.cpp',
    'src/main/http/http_util.cpp', 'src/parallel/task_scheduler.cpp',
  ],
  local below(parent, dirs) = ['%s/%s/**/*.cpp' % [parent, it] for it in dirs],
  // Each group is compiled as one file, so that headers and templates are compiled once for many files. A file belongs
  // to the first group that matches it.
  local groups = [
    ['platform', platform],
    ['types', below('src/common', ['types'])],
    ['vectors', below('src/common', ['row_operations', 'sort', 'sorting', 'vector_operations'])],
    ['common', below('src', ['common'])],
    ['operators', below('src/execution', ['operator'])],
    ['execution', below('src', ['execution', 'parallel'])],
    ['casts', below('src/function', ['cast'])],
    ['scalars', below('src/function', ['scalar'])],
    ['tables', below('src/function', ['pragma', 'table'])],
    ['functions', below('src', ['function'])],
    ['compression', below('src/storage', ['compression'])],
    ['storage', below('src', ['storage', 'transaction'])],
    ['parser', below('src', ['parser'])],
    ['planner', below('src', ['planner'])],
    ['optimizer', below('src', ['optimizer'])],
    ['holistic', below('extension/core_functions/aggregate', ['holistic'])],
    ['aggregates', below('extension/core_functions', ['aggregate'])],
    ['dates', below('extension/core_functions/scalar', ['date'])],
    ['core', below('extension', ['core_functions'])],
    ['json', below('extension', ['json'])],
    ['parquet', below('extension', ['parquet'])],
    ['main', below('src', ['catalog', 'logging', 'main', 'verification'])],
  ],
  local unity(i) =
    local earlier = std.flattenArrays([it[1] for it in groups[:i]]);
    local files = assize.glob(this.src, groups[i][1], exclude=earlier + ['src/common/adbc/**']);
    local text = std.join('', ['#include "%s"\n' % it for it in files]);
    tools.write({ name: 'duckdb-unity', file: groups[i][0] + '.cpp', text: text }),
  local tree(patches) = tools.tree({
    name: 'duckdb-patched',
    src: this.src,
    patches: this.patches + patches,
    add: { ['unity/' + groups[i][0]]: unity(i) for i in std.range(0, std.length(groups) - 1) } +
         { 'shell.cpp': assize.source('shell.cpp') },
  }),
  // A changed header compiles all large units again. Most of them need no patched header, so they get a tree without.
  local plain = tree([]),
  local patched = tree([assize.source('headers.patch')]),

  local bundled = [
    'brotli/include', 'concurrentqueue', 'fast_float', 'fastpforlib', 'fmt/include', 'fsst', 'hyperloglog',
    'jaro_winkler', 'libpg_query', 'libpg_query/include', 'lz4', 'mbedtls/include', 'miniz', 'parquet', 'pcg',
    'pdqsort', 're2', 'ska_sort', 'skiplist', 'snappy', 'tdigest', 'thrift', 'utf8proc/include', 'vergesort',
    'yyjson/include', 'zstd/include',
  ],
  local extensions = ['core_functions', 'json', 'parquet'],
  local units(src, files, flags=[]) = cc.units({
    name: 'duckdb',
    src: src,
    files: files,
    include: ['.', 'src/include'] + ['extension/%s/include' % it for it in extensions] +
             ['third_party/' + it for it in bundled],
    flags: [
      '-std=c++11', '-w', '-DNDEBUG', '-DDUCKDB_NO_THREADS', '-DDUCKDB_DISABLE_EXTENSION_LOAD',
      '-DDUCKDB_SMALLER_BINARY',
    ] + flags + this.flags,
    limits: { memory: 4 * 1024 * 1024 * 1024, seconds: 3600 },
  }),
  local unityFile(group) = 'unity/%s/%s.cpp' % [group[0], group[0]],
  local identity = [
    '-DDUCKDB_VERSION="v%s"' % this.version, '-DDUCKDB_SOURCE_ID="%s"' % this.commit,
    '-DDUCKDB_CUSTOM_PLATFORM=wasm32_wasi',
  ] + ['-DDUCKDB_EXTENSION_%s_LINKED' % std.asciiUpper(it) for it in extensions],
  local files = std.map(unityFile, groups),
  local last = std.length(files) - 1,
  // With -Os, an assertion fails in `originalClang` for the last group. The linker keeps the first copy of each template.
  local engine = units(plain, files[:1], identity) + units(plain, files[1:last - 2]) +
                 units(patched, files[last - 2:last]) + units(patched, files[last:], ['-O0']),
  local libraries = units(patched, ['third_party/' + it for it in [
    'brotli/**/*.cpp', 'fastpforlib/*.cpp', 'fmt/*.cc', 'fsst/*.cpp', 'hyperloglog/*.cpp', 'libpg_query/*.cpp',
    'lz4/*.cpp', 'mbedtls/**/*.cpp', 'miniz/*.cpp', 'parquet/*.cpp', 're2/**/*.cc', 'skiplist/*.cpp', 'snappy/*.cc',
    'thrift/**/*.cpp', 'utf8proc/utf8proc.cpp', 'utf8proc/utf8proc_wrapper.cpp', 'yyjson/*.cpp', 'zstd/common/*.cpp',
    'zstd/compress/*.cpp', 'zstd/decompress/*.cpp',
  ]]),
  build:: cc.program({ name: this.name, objects: units(plain, ['shell.cpp']) + engine + libraries }),

  // One process writes the files, and another reads them.
  local written = assize.run({
    name: 'duckdb-written',
    tool: this,
    inputs: {
      data: tools.write({
        name: 'sales',
        file: 'sales.csv',
        text: 'city;day;amount\nOslo;2024-01-05;1.5\n"Zürich, CH";2024-02-29;40\nOslo;2024-03-01;2.25\n',
      }),
    },
    args: ['/out/shop.db', |||
      create table sales as from '/in/data/sales.csv';
      create table numbers as select i, 'n' || i % 1000 as name from range(10000) t(i);
      copy sales to '/out/sales.json';
    ||| + std.join('', [
      "copy numbers to '/out/%s.parquet' (compression %s);" % [it, it]
      for it in ['brotli', 'gzip', 'lz4', 'snappy', 'zstd']
    ])],
  }),
  check:: tools.expect({
    name: 'duckdb-check',
    tool: this,
    inputs: { data: written },
    args: ['-csv', '-readonly', '/in/data/shop.db'],
    stdin: |||
      select city, sum(amount) as total, monthname(max(day)) as last from sales group by all order by city;
      select count(*), sum(i), count(distinct name) from '/in/data/*.parquet' join numbers using (i, name);
      select median(amount), list(year(day)) from '/in/data/sales.json';
      -- TRY catches a C++ exception; this semicolon ends no statement.
      select try(ln(amount - 50)) is null as caught, regexp_extract(city, '(.+), ', 1) from sales where amount > 9;
    |||,
    contains: [
      'city,total,last\nOslo,3.75,March\n"Zürich, CH",40.0,February\n',
      '\n50000,249975000,1000\n',
      '\n2.25,"[2024, 2024, 2024]"\n',
      '\ntrue,Zürich\n',
    ],
  }),
}
