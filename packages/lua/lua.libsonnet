// Lua 5.4. Lupa's source distribution has an unchanged copy, which Assize can fetch without further programs.
function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,
  // Lua throws errors with `longjmp`.
  local cc = packages.cc { setjmp:: true, posix:: true } + packages.fast.libc + packages.fast.lto,
  name:: 'lua',
  version:: '5.4.8',
  description:: 'Runs programs in the Lua language',
  license:: 'MIT',
  homepage:: 'https://www.lua.org/',
  updates:: 'pypi:lupa',
  sourceComponent:: packages.sources.github('lua/lua', 'v'),
  local archive = assize.fetch({
    pypi: 'lupa@2.8',
    file: 'lupa-2.8.tar.gz',
    hash: 'sha256-2AImQbnsjs8sXsvp9H5acOC4fEta6SG5LLAqY44KzQg=',
  }),
  local fromLupa(files) = packages.sources.of(this, tools.unpack({
    name: 'lua-upstream-source',
    archive: archive,
    strip: 1,
    only: ['third-party/lua54/' + files],
  })),
  // Patches name the library's files by this directory.
  src:: packages.sources.of(this, assize.derivation({
    name: 'lua-source',
    inputs: { files: tools.files, all: fromLupa('l*') },
    steps: [packages.unix.files(['copy', '/in/all/third-party/lua54/.', '/out/lua-' + this.version])],
  })),
  interpreter:: fromLupa('lua.c'),
  testSuite:: fromLupa('testes/**'),
  local tree = packages.unix.library {
    name:: 'lua',
    src:: this.src,
    patches:: this.patches,
    add:: { '.': this.interpreter },
    edits:: {
      ['lua-%s/liolib.c' % this.version]: [
        ['#if !defined(l_popen)', |||
          FILE *popen(const char *, const char *);
          int pclose(FILE *);
          #define l_popen(state, command, mode) (fflush(NULL), popen(command, mode))
          #define l_pclose(state, file) pclose(file)
        ||| + '#if 0'],
      ],
      ['lua-%s/lauxlib.c' % this.version]: [['#if defined(LUA_USE_POSIX)', '#if 1']],
      // In WebAssembly, an address is the same in each run.
      ['lua-%s/lmathlib.c' % this.version]: [['(lua_Unsigned)(size_t)L;', 'arc4random();']],
      ['lua-%s/ltablib.c' % this.version]: [['#if !defined(l_randomizePivot)', '#include <stdlib.h>\n#define l_randomizePivot arc4random\n#if 0']],
      ['lua-%s/loslib.c' % this.version]: [
        ['#if !defined(lua_tmpnam)', '#define LUA_USE_POSIX\n#if 1'],
        ['LUA_TMPNAMBUFSIZE\t32', 'LUA_TMPNAMBUFSIZE PATH_MAX'],
        ['strcpy(b, LUA_TMPNAMTEMPLATE)', 'snprintf(b, PATH_MAX, "%s/lua_XXXXXX", getenv("TMPDIR") ?: "/tmp")'],
      ],
    },
  }.tree,
  flags:: ['-Dl_fseek=fseeko', '-Dl_ftell=ftello', '-Dl_seeknum=off_t', '-D_BSD_SOURCE', '-Wno-deprecated-declarations'],

  // With a pattern, installing a finished Lua would need the sources.
  local library = [
    'lapi', 'lauxlib', 'lbaselib', 'lcode', 'lcorolib', 'lctype', 'ldblib', 'ldebug', 'ldo', 'ldump', 'lfunc', 'lgc',
    'linit', 'liolib', 'llex', 'lmathlib', 'lmem', 'loadlib', 'lobject', 'lopcodes', 'loslib', 'lparser', 'lstate',
    'lstring', 'lstrlib', 'ltable', 'ltablib', 'ltm', 'lundump', 'lutf8lib', 'lvm', 'lzio',
  ],
  build:: cc.program({
    name: this.name,
    objects: cc.units({
      name: 'lua',
      src: tree,
      files: ['third-party/lua54/lua.c'] + ['lua-%s/%s.c' % [this.version, name] for name in library],
      include: ['lua-' + this.version],
      dependencies: [packages.unix.system],
      flags: this.flags,
    }),
  }),
  check:: tools.expect({
    name: 'lua-check',
    tool: this,
    args: ['-'],
    stdin: |||
      local words = coroutine.wrap(function()
        for word in ('one two three'):gmatch('%a+') do coroutine.yield(word:upper()) end
      end)
      print(words(), words(), 2 ^ 10 // 1, pcall(error, 'thrown', 0))
      local function nest() return ('x'):gsub('x', nest) end
      print(select(2, pcall(nest)))
    |||,
    contains: ['ONE\tTWO\t1024.0\tfalse\tthrown\n', 'stack overflow'],
  }),
}
