// CPython with its standard library. All extension modules are linked into the interpreter.
function(assize, packages) (import 'interpreter.libsonnet')(assize, packages) {
  local this = self,
  local cc = packages.cc,
  local tools = packages.tools,
  local unix = packages.unix,
  local words(text) = unix.paths('%s', text),
  local series = std.join('.', std.split(this.version, '.')[:2]),
  local stdlib = '/usr/local/lib/python' + series,
  local strings(macros) = ['-D%s="%s"' % [name, macros[name]] for name in std.objectFields(macros)],

  name:: 'python',
  version:: '3.13.5',
  description:: 'Runs Python programs with CPython and its standard library',
  license:: 'PSF-2.0',
  updates:: 'debian:python3.13',
  archive:: {
    debian: 'python3.13/python3.13_3.13.5.orig.tar.xz',
    hash: 'sha256:93e583f243454e6e9e4588ca2c2662206ad961659863277afcdb96801647d640',
  },
  src:: packages.sources.unpack(
    this,
    ['LICENSE', 'Tools/freeze/flag.py', '!Modules/expat/**'] +
    unix.paths('%s/**', 'Doc Include Lib Misc Modules Objects Parser Programs Python'),
  ),
  // More extension modules. Maps their full names to `{ src, files }`, as in `cc.units`, or to results of `isolate`.
  extensions:: {},
  // The compiler of these modules, and the libraries that they need.
  extensionCompiler:: cc,
  extensionLibraries:: [],
  ldflags:: [],
  savesState:: true,
  aliases:: ['python3'],
  // The linker optimizes these files together. For all files, each added extension would take minutes.
  hotFiles:: unix.paths('Objects/%s.c', 'abstract call floatobject longobject object obmalloc tupleobject') +
             unix.paths('Python/%s.c', 'ceval frame gc pystate'),
  // Long builds run this interpreter, so that work on speed does not repeat them.
  plain:: self { savesState:: false, hotFiles:: [], aliases:: [], hasExtras:: false },
  // A step that runs the input `python`.
  step(args):: { run: '/in/python/bin/python', args: ['python'] + args },
  // A copy of `tree` with bytecode. Tracebacks name its files as if they were in `directory`.
  withBytecode(tree, directory):: assize.derivation({
    name: 'python-bytecode',
    inputs: { files: tools.files, python: this.bare, tree: tree },
    steps: [
      unix.files(['copy', '/in/tree/.', '/out']),
      this.step(['-m', 'compileall', '-q', '--invalidation-mode=unchecked-hash', '-d', directory, '/out']),
    ],
  }),
  // Links the objects and libraries of one extension module. Its symbols cannot clash with those of other modules,
  // and its constructors run when it is imported.
  isolate(name, parts)::
    local init = 'PyInit_' + std.strReplace(name, '.', '__');
    local inputs = { ['part%04d' % i]: parts[i] for i in std.range(0, std.length(parts) - 1) };
    local path(input) = '/in/%s/%s' % [input, std.get(inputs[input], 'object', inputs[input].library)];
    local llvm(tool, args) = { run: '/in/clang/' + cc.module, args: cc.argv(tool) + args, cwd: '/build' };
    local combine(paths, out) = llvm('wasm-ld', ['-r', '--strip-all', '--fatal-warnings', '-o', out] + paths);
    assize.derivation({
      name: name,
      inputs: inputs { clang: cc.clang, python: packages.frozen.python.plain, script: assize.source('isolate.py') },
      steps: [
        combine(std.map(path, std.objectFields(inputs)), '/build/module.o'),
        this.step(['/in/script', '/build/module.o', '/build/init.c', 'PyInit_' + last(name), init]),
        llvm('clang', ['--target=' + cc.target, '-Os', '-c', '/build/init.c', '-o', '/build/init.o']),
        combine(['/build/module.o', '/build/init.o'], '/out/module.o'),
      ],
    }) { object:: 'module.o', needs:: std.set(std.flatMap(function(it) it.needs, parts)), init:: init },

  // The extension modules, with their files in Modules/.
  local modules = {
    [name]: [name + 'module']
    for name in words(|||
      _asyncio _bisect _codecs _collections _contextvars _datetime _functools _heapq _locale _queue _random _statistics
      _thread _typing array atexit cmath errno fcntl itertools math posix select time zlib _bz2 _lzma
    |||)
  } + {
    [name]: [name]
    for name in words(|||
      _abc _csv _elementtree _json _opcode _operator _pickle _stat _struct _suggestions _sysconfig _tracemalloc _weakref
      _zoneinfo binascii faulthandler pyexpat termios unicodedata
    |||)
  } + {
    ['_' + name]: [name + 'module']
    for name in words('md5 sha1 sha2 sha3 signal socket symtable')
  } + {
    [name]: ['cjkcodecs/' + name]
    for name in unix.paths('_codecs_%s', 'cn hk iso2022 jp kr tw')
  } + {
    _blake2: unix.paths('_blake2/blake2%s', 'module b_impl s_impl'),
    _decimal: ['_decimal/_decimal', '_decimal/libmpdec/*'],
    _io: ['_io/*'],
    _lsprof: ['_lsprof', 'rotatingtree'],
    _multibytecodec: ['cjkcodecs/multibytecodec'],
    _sha2+: ['_hacl/*'],
    _sqlite3: ['_sqlite/*'],
    _sre: ['_sre/sre'],
  },
  local last(name) = std.reverse(std.split(name, '.'))[0],
  local each(format) = std.join('', [
    format % { name: name, init: std.get(std.get(this.extensions, name, {}), 'init', 'PyInit_' + last(name)) }
    for name in std.objectFields(modules) + std.objectFields(this.extensions)
  ]),

  local tree = unix.library {
    name:: this.name,
    src:: this.src,
    patches:: this.patches,
    config:: { 'pyconfig.h': '#pragma once\n' + unix.defines((import 'config.libsonnet')(unix)) },
    add:: { 'Lib/_posixsubprocess.py': assize.source('_posixsubprocess.py') },
    copies:: { 'Modules/config.c': 'Modules/config.c.in', 'Modules/no_modules.c': 'Modules/config.c.in' },
    edits:: {
      // The garbage collector expects a result. WebAssembly traps without one.
      'Modules/_operator.c': [
        ['void\nmethodcaller_clear', 'int\nmethodcaller_clear'],
        ['}\n\nstatic void\nmethodcaller_dealloc', 'return 0; }\n\nstatic void\nmethodcaller_dealloc'],
      ],
      // Signals arrive only during calls to the host, which a loop may never make.
      'Python/ceval_macros.h': [
        [
          '#define CHECK_EVAL_BREAKER()',
          'extern int __assize_has_system, sched_yield(void); static uint16_t turns;\n#define CHECK_EVAL_BREAKER()',
        ],
        ['_Py_CHECK_EMSCRIPTEN_SIGNALS_PERIODICALLY()', 'if (!++turns && __assize_has_system) sched_yield()'],
      ],
      'Lib/subprocess.py': [
        ['"emscripten", "wasi", ', ''],
        ['import fork_exec as _fork_exec', 'import fork_exec as _fork_exec, runs_in_turn as _runs_in_turn'],
        [
          '# Optimization: If we are not worried',
          'if self.stdin and _runs_in_turn(): self._stdin_write(input); self.stdin = input = None; self.wait()\n        #',
        ],
      ],
      'Python/pylifecycle.c': [['= SA_ONSTACK;', '= 0;']],
      'Modules/config.c': [
        ['/* -- ADDMODULE MARKER 1 -- */', each('PyObject *%(init)s(void);\n')],
        ['/* -- ADDMODULE MARKER 2 -- */', each('{"%(name)s", %(init)s},\n')],
      ],
    },
  }.tree,
  local libraries = [packages.zlib, packages.libbz2, packages.liblzma, packages.sqlite.engine, packages.expat],
  local units(files, flags=['-DPy_BUILD_CORE'], src=tree, more={}, fullLibc=false) = cc { posix:: true, fullLibc:: fullLibc }.units({
    name: this.name,
    src: src,
    files: files,
    include: ['.', 'Include', 'Include/internal', 'Include/internal/mimalloc'],
    flags: ['-std=c11', '-DNDEBUG', '-fno-strict-overflow', '-Wno-int-conversion'] + flags + this.flags,
  } + more),
  local nearSystem = ['posixmodule', 'termios'],
  local common = units(
    ['Objects/*.c', 'Parser/**/*.c', 'Python/*.c', 'Python/dynload_stub.c'] +
    unix.paths('Modules/%s.c', 'gcmodule getbuildinfo main'),
    ['-DPy_BUILD_CORE'] + strings({ ABIFLAGS: '', MULTIARCH: 'wasm32-wasi', PLATFORM: 'wasi' }),
    more={ exclude: unix.paths('Python/%s.c', '*bytecodes dynload_* emscripten_* frozen*') },
  ) + units(
    ['Modules/%s.c' % file for files in std.objectValues(modules) for file in files if !std.member(nearSystem, file)],
    ['-DPy_BUILD_CORE_BUILTIN', '-DCONFIG_32', '-DANSI'],
    more={
      exclude: ['**/bench*.c'],
      include+: unix.paths('Modules/%s', '_decimal/libmpdec _hacl/include'),
      dependencies: libraries,
    },
  ) + units(
    ['Modules/%s.c' % it for it in nearSystem],
    // The interpreter's state has a table of this size.
    ['-DPy_BUILD_CORE_BUILTIN', '-D_SIG_MAXSIG=65'] + unix.paths('-DHAVE_%s=1', |||
      EXECV GETPGRP GETPPID KILL KILLPG PIPE POSIX_SPAWN POSIX_SPAWNP SIGSET_T SPAWN_H SYSTEM SYS_WAIT_H TERMIOS_H TTYNAME_R WAIT
      WAITPID
    |||),
    fullLibc=true,
  ),
  // Only tools such as tracemalloc replace the allocator, and WebAssembly must check each indirect call.
  local direct(field, usual, argument) =
    local call = '_PyObject.%s(_PyObject.ctx, %s);' % [field, argument];
    [call, '__builtin_expect(_PyObject.%s == %s, 1) ? %s(NULL, %s) : %s' % [field, usual, usual, argument, call]],
  local hotTree = unix.library {
    name:: 'python-hot',
    src:: tree,
    edits:: { 'Objects/obmalloc.c': [direct('malloc', '_PyObject_Malloc', 'size'), direct('free', '_PyObject_Free', 'ptr')] },
  }.tree,
  local hot = { [it.object]: it for it in units(this.hotFiles, ['-DPy_BUILD_CORE', '-flto'], hotTree) },
  // Python has its own buffers.
  local link(name, objects, more=[], replacements={}, base=cc) = base { largeBuffers:: false }.program({
    name: name,
    objects: [std.get(replacements, it.object, it) for it in common] + objects,
    libraries: more + libraries + [packages.libc.library(cc)],
    ldflags: ['--strip-debug'] + this.ldflags + std.flatMap(function(it) std.get(it, 'ldflags', []), objects),
  }),

  // The interpreter contains the bytecode of the modules that it starts with. An interpreter without them compiles it.
  local frozen = {
    [name]: 'Lib/' + std.strReplace(name, '.', '/')
    for name in words(|||
      importlib._bootstrap importlib._bootstrap_external importlib.machinery importlib.util zipimport abc codecs io
      _collections_abc _sitebuiltins genericpath ntpath posixpath os site stat runpy __hello__ __phello__.ham.eggs
      __phello__.spam
    |||)
  } + {
    __phello__: 'Lib/__phello__/__init__',
    '__phello__.ham': 'Lib/__phello__/ham/__init__',
    frozen_only: 'Tools/freeze/flag',
    getpath: 'Modules/getpath',
  },
  local withFrozen = assize.derivation({
    name: 'python-frozen',
    inputs: {
      files: tools.files,
      src: tree,
      freeze: link(
        'freeze',
        units(['Programs/_freeze_module.c', 'Modules/getpath_noop.c', 'Modules/no_modules.c']),
        base=packages.frozen.cc,
      ),
    },
    steps: [unix.files(['select', '/in/src', '/out', '**/*.h', '**/*.c'])] +
           [unix.files(['mkdir', '/out/Python/frozen_modules'])] +
           [
             unix.step('freeze', [name, '/in/src/%s.py' % frozen[name], '/out/Python/frozen_modules/%s.h' % name])
             for name in std.objectFields(frozen)
           ],
  }),
  // The package is the dependency of code that includes Python.h.
  headers:: assize.derivation({
    name: 'python-headers',
    inputs: { files: tools.files, src: tree },
    steps: [unix.files(['copy', '/in/src/Include/.', '/in/src/pyconfig.h', '/out/'])],
  }),
  local extensions = std.flatMap(
    function(it)
      if 'init' in it then [it]
      else this.extensionCompiler.units({ name: 'python-extension', flags: ['-DNDEBUG'], dependencies: [this] } + it),
    std.objectValues(this.extensions),
  ),
  local state = (import '../state/state.libsonnet')(assize, packages),
  local ifSaving(value, otherwise=[]) = if this.savesState then value else otherwise,
  local main = cc { posix:: true }.object({
    name: 'python-main',
    src: assize.source('state', exclude=['lib']),
    file: 'main.c',
    headers: [this.headers, state.headers],
    flags: ['-DNDEBUG', '-DPy_BUILD_CORE', '-I/in/headers0/internal'] + strings({ STDLIB: stdlib }) + this.flags,
  }) { ldflags:: ['--wrap=Py_Exit', '--wrap=Py_FinalizeEx'] },
  local interpreter = link('python', ifSaving([main, state.object, state.watcher]) + extensions + units(
    ifSaving([], otherwise=['Programs/python.c']) + ['Python/frozen.c', 'Modules/config.c', 'Modules/getpath.c'],
    ['-DPy_BUILD_CORE'] +
    strings({ PREFIX: '/usr/local', EXEC_PREFIX: self.PREFIX, PLATLIBDIR: 'lib', VERSION: series, VPATH: '' }),
    withFrozen,
  ), this.extensionLibraries, hot),

  files:: {
    '.': assize.derivation({
      name: 'python-files',
      inputs: { files: tools.files, src: tree, python: interpreter } + ifSaving({ state: assize.source('state/lib') }, {}),
      env: { PYTHONHOME: '/out', PYTHONDONTWRITEBYTECODE: '1' },
      // The standard library reads these results of `configure`.
      stdin: {
        variables: 'build_time_vars = %s\n' % std.manifestPython({
          ABIFLAGS: '',
          EXE: '.wasm',
          EXT_SUFFIX: '.%s.so' % self.SOABI,
          HOST_GNU_TYPE: 'wasm32-unknown-wasip1',
          LDVERSION: series,
          MACHDEP: 'wasi',
          MULTIARCH: 'wasm32-wasi',
          Py_DEBUG: 0,
          Py_GIL_DISABLED: 0,
          SOABI: 'cpython-%s-wasm32-wasi' % std.strReplace(series, '.', ''),
          TZPATH: '/usr/share/zoneinfo',
          VERSION: series,
          WITH_DOC_STRINGS: 1,
          WITH_PYMALLOC: 1,
        }),
      },
      local lib = '/out/lib/python' + series,
      // site/ replaces `multiprocessing`. Most others need libffi, a terminal, a screen or processes.
      local omitted =
        words('ctypes curses ensurepip idlelib multiprocessing site-packages test tkinter turtledemo venv'),
      steps: [
        unix.files(['select', '/in/src/Lib', lib, '!turtle.py'] + ['!%s/**' % it for it in omitted]),
        unix.files(['write', '--json-field', 'variables', lib + '/_sysconfigdata__wasi_wasm32-wasi.py']),
        unix.files(['copy', '/in/src/LICENSE', lib + '/LICENSE.txt']),
        unix.files(['mkdir', lib + '/lib-dynload']),
        unix.files(['copy', '/in/python/bin/python.wasm', '/out/libexec/']),
      ] + ifSaving([unix.files(['copy', '/in/state/.', lib])]) + [
        unix.step('python', ['-m', 'compileall', '-q', '--invalidation-mode=unchecked-hash', '-d', stdlib, lib]),
      ],
    }),
  },
  wrapper+:: { mounts+: { [stdlib]: 'lib/python' + series } },

  check:: assize.derivation({
    name: 'python-check',
    inputs: { files: tools.files, python: this, src: this.src, tests: assize.source('tests/interpreter') },
    env: { PYTHONPATH: '/build' },
    local python(args, cwd) = this.step(args) { cwd: cwd },
    steps: [
      python(['interpreter.py'], '/in/tests') { stdout: '/out/stdout' },
      unix.contains('/out/stdout', ['Python %s passed' % this.version]),
      // A part of the release's tests.
      unix.files(['copy', '/in/src/Lib/test', '/build/test']),
      python(['-m', 'unittest', '-q'] + unix.paths('test.test_%s', |||
        bz2.CompressDecompressTest csv grammar lzma.FileTestCase.test_read pyexpat sqlite3.test_types
        zlib.CompressTestCase
      |||), '/tmp'),
    ],
  }),

  // Fails if a lock file is misread.
  tests:: (import 'tests/tests.libsonnet')(assize, packages),
}
