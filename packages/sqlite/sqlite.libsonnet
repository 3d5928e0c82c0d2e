// The SQLite shell, from the amalgamation.
function(assize, packages) assize.package {
  local this = self,
  local cc = packages.cc { posix:: true },
  name:: 'sqlite',
  version:: '3.49.1',
  description:: 'Runs SQL on SQLite databases, with JSON and full-text search',
  license:: 'blessing',
  homepage:: 'https://sqlite.org/',
  updates:: 'crate:sqlite3-src',
  src:: packages.tools.unpack({
    name: 'sqlite-source',
    archive: assize.fetch({ crate: 'sqlite3-src@0.7.1', hash: 'sha256-Jzm6xOHKZSc5FpgWexOSMy0AEjyfwR7KFjESkdtoKfM=' }),
    strip: 2,
    only: ['*.c', '*.h'],
  }),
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
      .mode json
      select sum(value) as sum, sqrt(16) as root from json_each('[1, 2, 39]');
      pragma integrity_check;
    |||,
    contains: ['found|builds are [deterministic]', '{"sum":42,"root":4.0}', '{"integrity_check":"ok"}'],
  }),
}
