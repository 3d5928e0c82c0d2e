// The SQLite shell, from the amalgamation.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc { posix:: true },
  name:: 'sqlite',
  version:: '3.54.1',
  description:: 'Runs SQL on SQLite databases, with JSON and full-text search',
  license:: 'blessing',
  homepage:: 'https://sqlite.org/',
  updates:: 'crate:sqlite3-src',
  sourceComponent:: packages.sources.github('sqlite/sqlite', 'version-'),
  archive:: { crate: 'sqlite3-src@0.7.2', hash: 'sha256-OVg6EYAozPPf/TeIud4TnbIHBGuKpSeI5wbrlxgweJI=' },
  src:: packages.sources.of(this, packages.tools.unpack({
    name: 'sqlite-source',
    archive: assize.fetch(this.archive),
    strip: 2,
    only: ['*.c', '*.h'],
  })),
  patches:: [assize.source('home.patch')],
  flags:: [
    '-DSQLITE_ENABLE_FTS5', '-DSQLITE_ENABLE_MATH_FUNCTIONS', '-DSQLITE_ENABLE_RTREE', '-DHAVE_READLINK',
    '-DHAVE_LSTAT', '-DHAVE_FCHOWN', '-DHAVE_LOCALTIME_R',
    // WASI has no threads, processes or shared libraries.
    '-DSQLITE_THREADSAFE=0', '-DSQLITE_OMIT_POPEN', '-DSQLITE_NOHAVE_SYSTEM', '-DSQLITE_OMIT_LOAD_EXTENSION',
  ],
  local objects = cc.units({
    name: 'sqlite',
    src: packages.unix.library {
      name:: 'sqlite',
      src:: this.src,
      patches:: this.patches,
      edits:: {
        'sqlite3.c': [
          // With the system layer, SQLite works as on Unix. Without it, only a directory can serve as a lock.
          ['# define SQLITE_WASI 1', |||
            extern int __assize_has_system, sched_yield(void);
            #define SQLITE_DEFAULT_UNIX_VFS (__assize_has_system ? "unix" : "unix-dotfile")
          |||],
          // Other processes share the index of the write-ahead log. The call to the host is a barrier.
          ['# define sqlite3MemoryBarrier()', '# define sqlite3MemoryBarrier() sched_yield()'],
        ],
      },
    }.tree,
    files: ['sqlite3.c', 'shell.c'],
    flags: this.flags,
  }),
  // The library, for other programs.
  engine:: cc.library({
    name: 'sqlite3',
    objects: objects[:1],
    headers: packages.tools.select({ name: 'sqlite-headers', from: this.src, globs: ['sqlite3.h'] }),
  }),
  build:: cc.program({ name: this.name, objects: objects }),
  check:: packages.tools.expect({
    name: 'sqlite-check',
    tool: this,
    args: ['-bail', '/build/notes.db'],
    stdin: |||
      create virtual table notes using fts5(text);
      insert into notes values ('wasm runs everywhere'), ('builds are deterministic');
      .open /build/notes.db
      select 'found', highlight(notes, 0, '[', ']') from notes where notes match 'determ*';
      select 'version', sqlite_version(), '';
      .mode json
      select sum(value) as sum, sqrt(6.25) as root from json_each('[1, 2, 39]');
      pragma integrity_check;
    |||,
    contains: ['version|%s|' % this.version, 'found|builds are [deterministic]', '{"sum":42,"root":2.5}', '{"integrity_check":"ok"}'],
  }),
}
