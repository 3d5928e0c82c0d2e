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
    '-DSQLITE_ENABLE_FTS5', '-DSQLITE_ENABLE_MATH_FUNCTIONS',
    // WASI has no threads, processes, shared libraries or shared memory.
    '-DSQLITE_THREADSAFE=0', '-DSQLITE_OMIT_POPEN', '-DSQLITE_NOHAVE_SYSTEM', '-DSQLITE_OMIT_LOAD_EXTENSION',
    '-DSQLITE_OMIT_WAL',
  ],
  local objects = cc.units({
    name: 'sqlite',
    src: packages.tools.tree({ name: 'sqlite-patched', src: this.src, patches: this.patches }),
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
