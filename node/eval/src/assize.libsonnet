// The library that build files import as `assize.libsonnet`. Its manual is docs/jsonnet.md.
//
// The evaluator provides `native`, which only this file can use. A helper has the form
// `located('name', function(at, args) …)`. Errors point to `at`, the author's call to the helper.

local located = native.located;

// Fields of a derivation that helpers pass on unchanged.
local common = ['env', 'stdin', 'limits', 'mainProgram', 'access', 'version', 'description'];
local only(args, fields) = { [f]: args[f] for f in fields if std.objectHasAll(args, f) };

local get(args, field, default) = std.get(args, field, default);
local basename(path) = local parts = std.split(path, '/'); parts[std.length(parts) - 1];
local dirname(path) = std.join('/', std.split(path, '/')[:std.length(std.split(path, '/')) - 1]);
local below(mount, path) = if path == '' then mount else mount + '/' + path;

// `lvm.c` → `lvm`
local stem(path) =
  local parts = std.split(basename(path), '.');
  if std.length(parts) == 1 then parts[0] else std.join('.', parts[:std.length(parts) - 1]);

// The path of `args.program` or of the main program, if `args.tool` is mounted at `/in/tool`.
local programOf(args) =
  local main = native.mainProgram(args.tool);
  below('/in/tool', get(args, 'program', if main == null then '' else main));

// A derivation with one step, which runs `program` from the input `tool`.
local run(at, args) =
  local inputs = get(args, 'inputs', {});
  local program = programOf(args);
  assert !std.objectHas(inputs, 'tool') : 'run: the input `tool` is the program itself; use another name for yours';
  native.derivationAt(at, {
    name: args.name,
    inputs: inputs { tool: args.tool },
    steps: [
      { run: program, args: [basename(program)] + get(args, 'args', []) } + only(args, ['stdout', 'cwd']),
    ],
  } + only(args, common + ['outputs', 'executable']));

local split(at, files, args) =
  local parts = std.objectFields(args.parts);
  run(at, {
    name: args.name,
    tool: files,
    args: ['split', '/in/from'] + [part + '=' + std.join(',', args.parts[part]) for part in parts],
    inputs: { from: args.from },
    outputs: parts,
  } + only(args, common));

// Numbered inputs: `prefix0`, `prefix1`, …
local numbered(prefix, handles) = { [prefix + i]: handles[i] for i in std.range(0, std.length(handles) - 1) };

// Marks an input that leaves nothing in the output.
local asTool(handle) = handle { billOfMaterials+:: { isTool: true } };

// The entry `patches` of a component, for these handles.
local describePatches(patches) =
  local name(it) = basename(std.filter(std.isString, [get(it, 'path', null), get(it, 'name', null), 'unnamed'])[0]);
  std.foldl(function(all, it) all { [name(it)]+: get(it, 'advisories', []) }, patches, {});

// A step that runs the input `files`.
local filesStep(args) = { run: '/in/files', args: ['files'] + args };

// The arguments for `files` that copy `from` to a path in the output. The path `.` merges a directory.
local copyTo(path, from) = ['copy'] + if path == '.' then [from + '/.', '/out'] else [from, '/out/' + path];

// Common tasks of shell scripts, done by two small WebAssembly tools: `files` and `unpack`.
local tools(files, unpack) = {
  files:: files,

  // Copies the files of `from` that match one of `globs`, with their directories.
  select:: located('tools.select', function(at, args)
    assert native.check('tools.select', args, ['description'], ['name', 'from', 'globs']);
    run(at, {
      name: args.name,
      tool: files,
      args: ['select', '/in/from', '/out'] + args.globs,
      inputs: { from: args.from },
    } + only(args, common))),

  // Copies files into several outputs. `parts` maps each output to the globs of its files. A build
  // that uses only one output does not run again when files in another output change.
  split:: located('tools.split', function(at, args)
    assert native.check('tools.split', args, ['description'], ['name', 'from', 'parts']);
    split(at, files, args)),

  // Creates the file `file` with the content `text`.
  write:: located('tools.write', function(at, args)
    assert native.check('tools.write', args, ['description'], ['name', 'file', 'text']);
    run(at, {
      name: args.name,
      tool: files,
      args: ['write', '--json-field', 'text', '/out/' + args.file],
      stdin: { text: args.text },
    } + only(args, ['description']))),

  // Copies `file` from the input `from` and replaces strings in it. `replace` is an array of
  // [old, new] pairs.
  substitute:: located('tools.substitute', function(at, args)
    assert native.check('tools.substitute', args, ['description', 'to'], ['name', 'from', 'file', 'replace']);
    run(at, {
      name: args.name,
      tool: files,
      args: ['substitute', '--in', below('/in/from', args.file), '--out', '/out/' + get(args, 'to', args.file)] +
            std.flattenArrays([['--replace'] + pair for pair in args.replace]),
      inputs: { from: args.from },
    } + only(args, common))),

  // Copies the tree `src`, applies `patches` to it in their order, and then adds files and directories:
  // `add` maps their paths to handles.
  tree:: located('tools.tree', function(at, args)
    assert native.check('tools.tree', args, ['patches', 'add', 'description'], ['name', 'src']);
    local patches = get(args, 'patches', []);
    local added = std.objectFields(get(args, 'add', {}));
    local add(i, path) = filesStep(copyTo(path, '/in/add%d' % i));
    native.derivationAt(at, {
      name: args.name,
      inputs: numbered('patch', patches) + numbered('add', [args.add[path] for path in added]) +
              { files: files, src: args.src },
      steps: [filesStep(['copy', '/in/src/.', '/out'])] +
             [filesStep(['patch', '/out', '/in/patch%d' % i]) for i in std.range(0, std.length(patches) - 1)] +
             std.mapWithIndex(add, added),
    } + only(args, common))),

  // Copies `src` and `add` as `tree` does, and writes the wrapper `bin/<name>` for each of `programs`.
  wrap:: located('tools.wrap', function(at, args)
    assert native.check('tools.wrap', args, ['src', 'add', 'mainProgram', 'access', 'version', 'description'], ['name', 'programs']);
    local add = get(args, 'add', {});
    local added = std.objectFields(add);
    local programs = std.objectFields(args.programs);
    assert programs != [] : 'tools.wrap: `programs` is empty, so there is nothing to wrap';
    local wrapper(name) =
      assert native.check('programs.' + name, args.programs[name], ['args', 'env', 'mounts'], ['module']);
      std.manifestJsonEx(args.programs[name], '  ') + '\n';
    native.derivationAt(at, {
      name: args.name,
      mainProgram: 'bin/' + if std.member(programs, args.name) then args.name else programs[0],
      inputs: numbered('add', [add[path] for path in added]) + only(args, ['src']) + { files: files },
      stdin: { ['bin/' + name]: wrapper(name) for name in programs },
      steps: (if std.objectHasAll(args, 'src') then [filesStep(['copy', '/in/src/.', '/out'])] else []) +
             std.mapWithIndex(function(i, path) filesStep(copyTo(path, '/in/add%d' % i)), added) +
             [filesStep(['write', '--json-field', 'bin/' + name, '/out/bin/' + name]) for name in programs],
    } + only(args, common))),

  // Runs a program, and fails unless its stdout or `file` contains each text in `contains`.
  expect:: located('tools.expect', function(at, args)
    assert native.check(
      'tools.expect', args, ['program', 'args', 'inputs', 'env', 'stdin', 'cwd', 'file', 'limits', 'description'], ['name', 'tool', 'contains']
    );
    assert args.contains != [] : 'tools.expect: `contains` is empty, so the check cannot fail';
    local program = programOf(args);
    native.derivationAt(at, {
      name: args.name,
      inputs: get(args, 'inputs', {}) { tool: args.tool, files: files },
      stdin: { text: get(args, 'stdin', '') },
      steps: [
        filesStep(['write', '--json-field', 'text', '/tmp/stdin']),
        { run: program, args: [stem(program)] + get(args, 'args', []), stdin: '/tmp/stdin', stdout: '/out/stdout' } +
        only(args, ['cwd']),
        // `substitute` fails if a text is missing.
        filesStep(['substitute', '--in', get(args, 'file', '/out/stdout'), '--out', '/tmp/found'] +
             std.flatMap(function(text) ['--replace', text, text], args.contains)),
      ],
    } + only(args, ['env', 'limits', 'description']))),

  // Unpacks an archive. `strip` is the number of leading directories to remove, `only` selects files by globs.
  unpack:: located('tools.unpack', function(at, args)
    assert native.check(
      'tools.unpack', args, ['file', 'strip', 'only', 'executable', 'mainProgram', 'access', 'version', 'description'], ['name', 'archive']
    );
    run(at, {
      name: args.name,
      tool: unpack,
      args: [below('/in/archive', get(args, 'file', '')), '/out'] +
            ['--strip', '%d' % get(args, 'strip', 0)] +
            std.flattenArrays([['--only', glob] for glob in get(args, 'only', [])]),
      inputs: { archive: args.archive },
    } + only(args, common + ['executable']))),
};

local ldflagsOf(objects) = std.flatMap(function(it) get(it, 'ldflags', []), objects);

// A C compiler. Every `::` field can be overridden: `local cc = assize.c { clang:: …, sysroot:: … };`
local c = {
  local this = self,

  // Required by the functions below. A call can also pass its own `clang` and `sysroot`.
  clang:: error 'c: set `clang`, the compiler: assize.c { clang:: …, sysroot:: … }',
  sysroot:: error 'c: set `sysroot`: assize.c { clang:: …, sysroot:: … }',
  tools:: error 'c: set `tools`, for `units` and `program`: assize.c { tools:: assize.tools(files, unpack) }',
  // The seed `includes.wasm`. Without it, `units` gives every compilation all headers.
  scanner:: null,
  posixHeaders:: error 'c: set `posixHeaders`, for `posix`, or use `packages.cc`',
  libcxx:: error 'c: set `libcxx`, for `exceptions`, or use `packages.cc`',

  // Features that need flags for the compiler and libraries for the linker.
  setjmp:: false,
  exceptions:: false,
  posix:: false,

  // The path of the module inside `clang`, or '' if `clang` is the module itself.
  module:: '',
  // One module contains all tools. Its first two arguments select the tool.
  argv(tool):: ['yowasp-llvm', tool],

  target:: 'wasm32-wasip1',
  cflags:: ['-O2'],
  ldflags:: [],
  stackSize:: 8 * 1024 * 1024,
  // The locations of clang's own headers (`include`), the headers of the C library (`include/<target>`)
  // and clang's runtime (`lib`).
  where:: [
    '--target=' + this.target,
    '--sysroot=/in/sysroot',
    '-resource-dir=/in/sysroot',
  ],
  // The directories that `where` makes clang search, for C and additionally for C++.
  systemDirs:: ['/in/sysroot/include', '/in/sysroot/include/' + this.target],
  cxxDirs:: ['/in/sysroot/include/c++/v1'],
  libraryDirs:: ['/in/sysroot/lib/wasm32-unknown-wasip1', '/in/sysroot/lib/' + this.target],
  startup:: ['/in/sysroot/lib/%s/crt1-command.o' % this.target] + ldflagsOf(this.commonObjects),
  runtime:: ['-lc', '/in/sysroot/lib/wasm32-unknown-wasip1/libclang_rt.builtins.a'],
  // Results of `object` that are linked into every program. Each can have the `ldflags` that it needs.
  commonObjects:: [],

  // A derivation that runs one of the tools in `clang`.
  local call(at, args, tool, argv, inputs, before=[]) = native.derivationAt(at, {
    name: args.name,
    inputs: inputs { clang: get(args, 'clang', this.clang) },
    steps: before + [{ run: below('/in/clang', this.module), args: this.argv(tool) + argv }],
  } + only(args, ['limits', 'description', 'mainProgram', 'access', 'version'])),

  local shared = ['clang', 'sysroot', 'limits', 'description'],

  local when(condition, list) = if condition then list else [],
  local isCxx(file) = std.any([std.endsWith(file, '.' + it) for it in ['cpp', 'cc', 'cxx', 'c++', 'C']]),
  local features = std.set(
    when(this.setjmp, ['setjmp']) + when(this.exceptions, ['exceptions']) + when(this.posix, ['posix'])
  ),
  local emulated = ['signal', 'mman', 'getpid', 'process-clocks'],

  // The flags for every C file, or for every C++ file.
  flagsFor(cxx)::
    this.where + this.cflags +
    when(this.setjmp, ['-mllvm', '-wasm-enable-sjlj']) +
    (if this.exceptions then ['-fwasm-exceptions'] else when(cxx, ['-fno-exceptions'])) +
    // Assize refuses the legacy instructions, which are the default.
    when(this.setjmp || this.exceptions, ['-mllvm', '-wasm-use-legacy-eh=false']) +
    when(this.posix, ['-D_WASI_EMULATED_' + std.asciiUpper(std.strReplace(it, '-', '_')) for it in emulated]),

  // The features that objects and libraries were compiled with. A package has them in its `build`.
  local needsOf(handles) = std.set(std.flattenArrays([get(get(it, 'build', it), 'needs', []) for it in handles])),
  local headersOf(handle) = get(handle, 'headers', error 'c: `dependencies` must be libraries with `headers`'),
  local dependenciesOf(args) =
    [headersOf(it) for it in get(args, 'dependencies', [])] + when(this.posix, [this.posixHeaders]),

  // The flags of one call. The headers of its dependencies are in `prefix0`, `prefix1`, …
  local ownFlags(args, prefix) =
    get(args, 'flags', []) + ['-I/in/src' + if dir == '.' then '' else '/' + dir for dir in get(args, 'include', [])] +
    std.flattenArrays(std.mapWithIndex(function(i, _) ['-isystem', prefix + i], dependenciesOf(args))),

  local compile(at, args, flags, inputs) =
    local out = stem(args.file) + '.o';
    call(
      at,
      args,
      'clang',
      this.flagsFor(isCxx(args.file)) + flags + ['-c', below('/in/src', args.file), '-o', '/out/' + out],
      inputs { src: args.src, sysroot: get(args, 'sysroot', this.sysroot) },
    ) { object:: out, needs:: features + when(isCxx(args.file), ['c++']) },

  local compiling = shared + ['headers', 'flags', 'include', 'dependencies'],

  // Compiles one file to `/out/<stem>.o`.
  object:: located('c.object', function(at, args)
    assert native.check('c.object', args, compiling, ['name', 'src', 'file']);
    object(at, args)),
  local object(at, args) =
    local headers = get(args, 'headers', []);
    local dirs = ['/in/src'] + ['/in/headers%d' % i for i in std.range(0, std.length(headers) - 1)];
    // Search all inputs as if they were one tree: first the file's directory, then the top directory.
    local beside = if dirname(args.file) == '' then [] else [below(dir, dirname(args.file)) for dir in dirs[1:]];
    compile(
      at,
      args,
      ownFlags(args, '/in/dependency') + ['-I' + dir for dir in beside + dirs],
      numbered('headers', headers) + numbered('dependency', dependenciesOf(args)),
    ),

  // Replaces the patterns in `files` by their matches. Plain names need no build.
  local expand(args) =
    local isPattern(file) = std.member(file, '*') || std.member(file, '?');
    local matches(pattern) =
      local found = native.glob(args.src, [pattern], get(args, 'exclude', []));
      assert found != [] : 'c.units `%s`: no file matches `%s`' % [args.name, pattern];
      found;
    local names = [it for it in args.files if !isPattern(it)];
    names + std.setDiff(std.set(std.flatMap(matches, std.filter(isPattern, args.files))), std.set(names)),

  local unscannedUnits(at, args, files) =
    local parts = split(at, this.tools.files, {
      name: args.name + '-files',
      from: args.src,
      parts: { headers: get(args, 'headers', ['**/*.h']) } + numbered('unit', [[file] for file in files]),
    });
    std.mapWithIndex(function(i, file) object(at, only(args, shared + ['dependencies']) {
      name: args.name + '-' + stem(file),
      src: parts['unit%d' % i],
      file: file,
      headers: [parts.headers],
      flags: get(args, 'flags', []) + ['-I/in/headers0/' + dir for dir in get(args, 'include', [])],
    }), files),

  // Maximum number of files in one scan. Each file needs an output, and memory for copies of its headers.
  local scanned = 128,

  // Compiles the files of one tree separately, and returns an array of objects. Each compilation gets only the
  // files that it may read, so that other changes do not repeat it.
  units:: located('c.units', function(at, args)
    assert native.check('c.units', args, compiling + ['exclude'], ['name', 'src', 'files']);
    local files = expand(args);
    local dependencies = dependenciesOf(args);
    // The implied directories come last, so that a `time.h` in them does not hide the system's. clang
    // would ignore the `-I` of a directory that is also among them.
    local included = std.set([if dir == '.' then '' else dir for dir in get(args, 'include', [])]);
    local flags(prefix, dirs) =
      [std.strReplace(it, '/in/headers0', '/in/src') for it in ownFlags(args, prefix)] +
      ['-idirafter' + below('/in/src', dir) for dir in std.reverse(std.setDiff(std.set(dirs + ['']), included))];
    local scan(part) =
      local cxx = std.any(std.map(isCxx, part));
      local outputs = ['unit%d' % i for i in std.range(0, std.length(part) - 1)];
      run(at, {
        name: args.name + '-files',
        tool: this.scanner,
        inputs: numbered('dependency', dependencies) { src: args.src, sysroot: get(args, 'sysroot', this.sysroot) },
        outputs: outputs,
        args: std.flattenArrays(
          [['--tree', '/in/src', '.']] +
          std.mapWithIndex(function(i, _) ['--tree', '/in/dependency%d' % i, '.dependency%d' % i], dependencies) +
          [['--headers', it] for it in get(args, 'headers', ['**/*.h', '**/*.hpp'])] +
          std.mapWithIndex(function(i, file) ['--unit', '/in/src/' + file, '/out-' + outputs[i]], part)
        ) + ['--'] + this.cflags + flags('/in/dependency', std.map(dirname, part)) +
              this.systemDirs + when(cxx, this.cxxDirs),
      });
    local scans = [scan(files[i:i + scanned]) for i in std.range(0, std.length(files) - 1) if i % scanned == 0];
    if this.scanner == null then unscannedUnits(at, args, files) else std.mapWithIndex(function(i, file) compile(
      at,
      only(args, shared) {
        name: args.name + '-' + stem(file),
        src: scans[std.floor(i / scanned)]['unit%d' % (i % scanned)],
        file: file,
      },
      flags('/in/src/.dependency', [dirname(file)]),
      {},
    ), files)),

  local paths(prefix, handles, inside) =
    ['/in/%s%d/%s' % [prefix, i, inside(handles[i])] for i in std.range(0, std.length(handles) - 1)],
  local objectOf(handle) = get(handle, 'object', error 'c: `objects` must be results of `c.object` or `c.units`'),
  local libraryOf(handle) = get(handle, 'library', error 'c: `libraries` must be results of `c.library`, or names'),

  // Creates the static library `/out/lib/lib<name>.a` from objects. `headers` is the tree that dependent code gets on
  // its include path.
  library:: located('c.library', function(at, args)
    assert native.check('c.library', args, shared + ['headers'], ['name', 'objects']);
    local out = 'lib/lib%s.a' % args.name;
    call(
      at,
      args,
      'ar',
      ['rcsD', '/out/' + out] + paths('object', args.objects, objectOf),
      numbered('object', args.objects) { files: this.tools.files },
      before=[filesStep(['mkdir', '/out/lib'])],
    ) {
      library:: out,
      needs:: needsOf(args.objects),
      [if std.objectHasAll(args, 'headers') then 'headers']:: args.headers,
    }),

  // The libraries that code with the given features needs.
  librariesFor(needs)::
    local has(need) = std.member(needs + features, need);
    (if has('c++') && has('exceptions') then [this.libcxx] else when(has('c++'), ['c++', 'c++abi'])) +
    when(has('setjmp'), ['setjmp']) + when(has('posix'), ['wasi-emulated-' + it for it in emulated]),

  // Links the program `/out/bin/<name>.wasm`. `libraries` contains results of `c.library` and names
  // of libraries in the sysroot.
  program:: located('c.program', function(at, args)
    assert native.check(
      'c.program', args, shared + ['libraries', 'ldflags', 'mainProgram', 'access', 'version'], ['name', 'objects']
    );
    local given = get(args, 'libraries', []);
    local libraries = given + this.librariesFor(needsOf(args.objects + [l for l in given if !std.isString(l)]));
    local archives = [l for l in libraries if !std.isString(l)];
    local objects = this.commonObjects + args.objects;
    local out = 'bin/%s.wasm' % args.name;
    call(
      at,
      { mainProgram: out } + args,
      'wasm-ld',
      // The stack grows downwards. At the start of the memory, an overflow traps instead of overwriting data.
      ['-m', 'wasm32', '--stack-first', '-z', 'stack-size=%d' % this.stackSize] +
      ['-L' + dir for dir in this.libraryDirs] + this.ldflags + get(args, 'ldflags', []) +
      this.startup + paths('object', objects, objectOf) + paths('archive', archives, libraryOf) +
      ['-l' + l for l in libraries if std.isString(l)] + this.runtime + ['-o', '/out/' + out],
      numbered('object', objects) + numbered('archive', archives) +
      { files: this.tools.files, sysroot: get(args, 'sysroot', this.sysroot) },
      before=[filesStep(['mkdir', '/out/bin'])],
    )),

  // Combines programs, libraries and headers in one output. `headers` maps paths below `include/` to paths in `src`.
  // The result stands for its first program and its first library.
  bundle:: located('c.bundle', function(at, args)
    assert native.check('c.bundle', args, ['programs', 'libraries', 'src', 'headers', 'description'], ['name']);
    local programs = get(args, 'programs', []);
    local libraries = get(args, 'libraries', []);
    local headers = get(args, 'headers', {});
    local include = native.derivationAt(at, {
      name: args.name + '-headers',
      inputs: only(args, ['src']) { files: this.tools.files },
      steps: [filesStep(['mkdir', '/out'])] +
             [filesStep(['copy', '/in/src/' + headers[path], '/out/' + path]) for path in std.objectFields(headers)],
    });
    local parts = numbered('part', programs + libraries);
    native.derivationAt(at, {
      name: args.name,
      mainProgram: if std.length(programs) > 0 then native.mainProgram(programs[0]),
      inputs: parts { files: this.tools.files, include: include },
      steps: [filesStep(['copy', '/in/%s/.' % part, '/out']) for part in std.objectFields(parts)] +
             when(headers != {}, [filesStep(['copy', '/in/include', '/out/include'])]),
    } + only(args, ['description'])) {
      library:: if std.length(libraries) == 0 then error 'c: `%s` has no library' % args.name else libraries[0].library,
      headers:: include,
      needs:: needsOf(libraries),
    }),
};

// A Rust compiler for Cargo workspaces. Its manual is docs/packaging/rust.md.
local rust = {
  local this = self,
  local unset(field) = error "rust: `%s` is not set; use `(import '@packages').rust`" % field,

  rustc:: unset('rustc'),
  // The path of the module inside `rustc`, or '' if `rustc` is the module itself.
  module:: '',
  std:: unset('std'),
  // The crates `host` and `plugin`, for code that runs during a build.
  runtime:: unset('runtime'),
  // The result of `assize.c` whose clang compiles the IR.
  cc:: unset('cc'),
  commonObjects:: this.cc.commonObjects,
  // Flags for all code that does not run during the build.
  rustflags:: [],
  // Runs rustc and clang in separate builds. The outputs are the same.
  keepIR:: false,
  // Maps each `target` to the fields of this object that differ for it.
  targets:: { 'wasm32-wasip1': {} },
  // The directory of the C library.
  libc:: '/in/std/lib/rustlib/wasm32-wasip1/lib/self-contained',
  // The further `inputs` and `steps` that turn the linked module at `path` into a program.
  finish(path):: { inputs: {}, steps: [] },

  // A lock file pins the package set, but not this library or the planner. So that a project keeps its derivations,
  // new behaviour belongs into the set, through the following fields.

  // The version of the planner's rules, and that of the compiler.
  rules:: 1,
  version:: null,
  // The variant of this object that compiles the code for a plan's target.
  compilerFor(plan, args):: if std.objectHas(args, 'target') then this + this.targets[args.target] else this,
  // Further inputs and variables of build scripts.
  scriptInputs:: {},
  scriptSettings:: [],
  // Changes the source of a package that is not in the workspace.
  adapted(package, src):: src,
  // A newer abi would invalidate the votes for every crate.
  abi:: 'wasi-p1/1',
  // The path of a program in its output, and the patterns for programs that are no modules.
  programPath(name):: 'bin/%s.wasm' % name,
  executable:: [],
  // The attributes of a workspace without programs.
  workspaceModules(args):: {},

  local tools = this.cc.tools,
  local llvm(tool, args) = { run: below('/in/clang', this.cc.module), args: this.cc.argv(tool) + args },
  local rustc = below('/in/rustc', this.module),

  // The differences between the passes of clang and those of the native rustc, at each level.
  local passes = {
    '1': ['-funroll-loops'],
    '3': ['-Xclang=-fmerge-functions', '-mllvm=-mergefunc-use-aliases'],
    '2': self['3'] + ['-fno-slp-vectorize'],
    s: self['2'] + ['-fno-vectorize', '-fno-unroll-loops'],
    z: self.s,
  },

  // The inputs and the steps that compile one crate to `object`.
  toolchain:: { rustc: asTool(this.rustc), std: this.std, clang: asTool(this.cc.clang) },
  compile(flags, object, optLevel, before=[]):: [
    {
      run: rustc,
      args: ['rustc'] + before + flags +
            ['--color=always', '--out-dir=/build', '--emit=llvm-ir=/build/crate.ll', '-Csymbol-mangling-version=v0'],
    },
    llvm('clang', ['-O' + optLevel, '-x', 'ir', '-c', '/build/crate.ll', '-o', object] + get(passes, optLevel, [])),
  ],

  // The step that links `/build/crate.o` with its dependencies.
  link(flags, to):: llvm('wasm-ld', [
    '-zstack-size=%d' % (8 * 1024 * 1024),
    '--stack-first',
    this.libc + '/crt1-command.o',
    '/build/crate.o',
    '@/build/crate.link',
  ] + flags + ['-L' + this.libc, '-lc', '-o', to]),

  local options = ['directory', 'packages', 'features', 'noDefaultFeatures', 'profile', 'target'],
  local fields = options + ['env', 'limits', 'overrides', 'access'],

  local overrideOf(args, package) =
    local override = get(get(args, 'overrides', {}), package.name, {});
    assert native.check(
      'overrides.' + package.name, override, ['src', 'patches', 'files', 'script', 'flags', 'env', 'libraries'], []
    );
    { patches: [], files: [], script: true, flags: [], env: {}, libraries: [] } + override,

  // A crate from elsewhere may be private, or may have the name of another one in the default registry.
  local purlOf(package) =
    local source = package.source;
    local escaped(text) = std.foldl(function(text, it) std.strReplace(text, it, '%%%02X' % std.codepoint(it)), ['%', '&', '#'], text);
    local address = std.split(std.split(source, '#')[0], '?')[0];
    local origin =
      if source == null || std.endsWith(source, '/rust-lang/crates.io-index') then ''
      else if std.startsWith(source, 'git+') then '?vcs_url=' + escaped(std.join('@', [address] + std.split(source, '#')[1:]))
      else '?repository_url=' + escaped(std.strReplace(address, 'registry+', ''));
    'pkg:%s/%s@%s%s' % [if source == null then 'generic' else 'cargo', package.name, package.version, origin],

  // The source of a package that is not in the workspace.
  local fetched(at, args, package, vendored) =
    local override = overrideOf(args, package);
    local name = '%(name)s-%(version)s' % package;
    local src = get(
      override,
      'src',
      if std.isObject(get(vendored, name, null)) then vendored[name]
      else if std.objectHas(vendored, name)
      then run(at, { name: name + '-source', tool: tools.files, args: copyTo('.', '/in/src/' + vendored[name]), inputs: { src: args.src } })
      else if package.hash == null then native.checkout(package.source, args.src)
      else tools.unpack({
        name: name + '-source',
        archive: native.fetch({ name: name + '.crate', crate: '%(name)s@%(version)s' % package, hash: package.hash }) {
          // This keeps the fetch away from the default registry, if the crate is from another.
          billOfMaterials:: { isComplete: true, components: [{ purl: purlOf(package) }] },
        },
        strip: 1,
      })
    );
    if override.patches == [] then src else tools.tree({ name: name + '-patched', src: src, patches: override.patches }),

  // The fields of a unit's derivation. `units` has all units with their sources and derivations.
  local recipe(args, units, unit) =
    local needs = [units[n] for n in unit.needs];
    local script = if unit.script != null && unit.override.script then units[unit.script];
    local stem = '/out/lib' + unit.id;
    local isLinked = unit.kind != 'library';
    local crates = { [u.id]: if isLinked then u.builds.whole else u.builds.metadata for u in needs };
    local program = if unit.kind == 'program' then unit.compiler.programPath(unit.name);
    local libraries = [l for u in [unit] + needs if isLinked && u.kind != 'script' for l in u.override.libraries];
    local compiler = if unit.isHost then this else unit.compiler;
    local objects = if isLinked && !unit.isHost then compiler.commonObjects else [];
    local finish = if program == null then { inputs: {}, steps: [] } else compiler.finish('/out/' + program);
    {
      name: if program != null then unit.name else '%(name)s-%(version)s' % unit.from +
        get({ script: '-script', test: '-test-' + unit.name }, unit.kind, if unit.isHost then '-host' else ''),
      abi: compiler.abi,
      executable: compiler.executable,
      version: unit.from.version,
      description: unit.env.CARGO_PKG_DESCRIPTION,
      mainProgram: program,
      env: unit.env + get(args, 'env', {}) + unit.override.env,
      inputs: compiler.toolchain + finish.inputs + numbered('library', libraries) + numbered('object', objects) + crates +
              (if script == null then {} else compiler.scriptInputs) + {
        local isLocal = unit.from.source == null,
        src: if isLocal && isLinked then unit.src else unit.src {
          billOfMaterials:: {
            isComplete: !isLocal && !('src' in unit.override),
            components: [{
              purl: purlOf(unit.from),
              license: get(unit.env, 'CARGO_PKG_LICENSE', null),
              patches: describePatches(unit.override.patches),
            }],
          },
        },
        [if unit.isHost then 'runtime']: this.runtime,
        [if script != null then 'script']: script.builds.whole,
        [if program != null then 'files']: tools.files,
      },
      steps:
        compiler.compile(
          unit.flags + (if unit.kind == 'script' then [] else unit.override.flags) +
          (if unit.isHost then ['--extern=std=/in/runtime/libhost.rmeta', '-Ldependency=/in/runtime'] else compiler.rustflags) +
          (if !isLinked || unit.kind == 'macro' then ['--emit=metadata=%s.rmeta' % stem] else []),
          if isLinked then '/build/crate.o' else stem + '.o',
          unit.optLevel,
          if script == null then []
          else ['--build-script', '/in/script/lib%s.wasm' % script.id] + unit.scriptSettings +
               [it for it in compiler.scriptSettings if !std.objectHas(self.env, std.split(it, '=')[0])] + ['RUSTC=' + rustc, '--', rustc],
        ) +
        (if program == null then [] else [filesStep(['mkdir', '/out/bin'])]) +
        if !isLinked then [] else [compiler.link(
          unit.ldflags + std.mapWithIndex(function(n, l) '/in/library%d/%s' % [n, l.library], libraries) +
          std.mapWithIndex(function(n, o) '/in/object%d/%s' % [n, o.object], objects) + ldflagsOf(objects) +
          (if unit.isHost then ['--wrap=stat'] else []) +
          (if unit.kind == 'macro' then ['/in/runtime/libplugin.o', '--export=_call'] else []),
          if program != null then '/out/' + program else stem + '.wasm',
        )] + finish.steps,
    } + only(args, ['limits', 'access']),

  // The derivation of a unit, and the one that is enough to compile dependent libraries.
  local builds(at, unit) =
    local recipe = unit.recipe;
    local part(suffix, fields) = native.derivationAt(at, only(recipe, ['abi', 'limits']) + fields { name: recipe.name + suffix }) {
      billOfMaterials:: { isTool: unit.isHost },
    };
    local step(n, ir) = recipe.steps[n] { args: [std.strReplace(it, '/build/crate.ll', ir) for it in super.args] };
    local front = part('-ir', recipe { outputs: ['out', 'ir'], steps: [step(0, '/out-ir/crate.ll')] });
    local back = part('-object', { inputs: { clang: recipe.inputs.clang, ir: front.ir }, steps: [step(1, '/in/ir/crate.ll')] });
    if this.keepIR && unit.kind == 'library' then {
      metadata: front.out,
      whole: part('', {
        inputs: { files: tools.files, front: front.out, back: back },
        steps: [filesStep(['copy', '/in/front/.', '/in/back/.', '/out'])],
      }),
    } else { metadata: self.whole, whole: part('', recipe) },

  // The units that Cargo would be asked for, each with its derivation and those that it needs.
  local roots(at, args, tests=false) =
    assert get(args, 'target', null) == null || std.member(std.objectFields(this.targets), args.target) :
           'rust: there is no compiler for the target `%s`; choose one of %s' % [args.target, std.join(', ', std.objectFields(this.targets))];
    local request = only(args, options + ['modules', 'published', 'rustflags']) { tests: tests, rules: this.rules, version: this.version };
    local planned = native.cargo(args.src, request, function(it, vendored) fetched(at, args, it, vendored), this.rustc);
    local compiler = this.compilerFor(planned.plan, args);
    local packages = planned.plan.packages;
    // Each package gets only its own files, so that a change does not rebuild the others.
    local parts = split(at, tools.files, {
      name: 'workspace-files',
      from: planned.src,
      parts: { ['%(name)s-%(version)s' % it]: it.files + overrideOf(args, it).files for it in packages if it.files != [] },
    });
    local sources = [
      if it.source == null then parts['%(name)s-%(version)s' % it] else this.adapted(it, fetched(at, args, it, planned.vendored))
      for it in packages
    ];
    local units = [
      unit {
        plan: planned.plan,
        compiler: compiler,
        from: packages[unit.package],
        src: sources[unit.package],
        override: overrideOf(args, self.from),
        recipe: recipe(args, units, self),
        builds: builds(at, self),
        dependencies: [units[n].builds.whole for n in unit.needs],
      }
      for unit in planned.plan.units
    ];
    [units[n] for n in planned.plan.roots],

  units:: located('rust.units', roots),
  // The `name` and the `target` of each package that is to become a module.
  modulePackages(args):: native.cargoModules(args.src, only(args, options)),

  local check(at, args, unit) = native.derivationAt(at, {
    name: '%s-check-%s' % [unit.from.name, unit.name],
    inputs: { test: unit.builds.whole, src: unit.src },
    env: unit.recipe.env,
    // A panic aborts, so captured output would be lost.
    steps: [{
      run: '/in/test/lib%s.wasm' % unit.id,
      args: [unit.name, '--nocapture'] + get(args, 'testArgs', []),
      cwd: unit.env.CARGO_MANIFEST_DIR,
    }],
  } + only(args, ['limits'])),

  // Returns an object with the programs of a workspace, and the hidden fields `lib` and `checks`.
  workspace:: located('rust.workspace', function(at, args)
    assert native.check('rust.workspace', args, fields + ['testArgs'], ['src']);
    local all = roots(at, args);
    // A program may be called `lib`, and standard Jsonnet has no `:::` in a comprehension.
    local programs = std.foldl(
      function(others, unit) others { [unit.name]::: unit.builds.whole }, [it for it in all if it.kind == 'program'], {}
    );
    // Without WASI, a program beside a module is usually a tool for the developer's machine.
    local modules =
      if all == [] || !std.startsWith(all[0].plan.target, 'wasm') then {}
      else if std.length(programs) > 0 && std.member(all[0].plan.target, 'wasi') then {}
      else this.workspaceModules(args { target: all[0].plan.target });
    // Builds cannot run components.
    local tests = roots(at, args { target: 'wasm32-wasip1' }, tests=true);
    {
      lib:: { [it.from.name]: it.builds.whole { dependencies:: it.dependencies } for it in all if it.kind != 'program' },
      // The first flag is the root of the crate.
      checks:: { [it.flags[0][std.length('/in/src/'):]]: check(at, args, it) for it in tests },
    } + if std.length(modules) > 0 then modules else programs),

  // Returns one program of a workspace. Listing it fetches nothing.
  program:: located('rust.program', function(at, args)
    assert native.check('rust.program', args, fields + ['description', 'version'], ['name', 'src']);
    local programs = { [it.name]: it.recipe for it in roots(at, args) if it.kind == 'program' };
    local found = get(programs, args.name, error 'rust: no program `%s` among %s' % [args.name, std.objectFields(programs)]);
    native.derivationAt(
      at,
      { [field]: found[field] for field in ['abi', 'executable', 'version', 'mainProgram', 'env', 'inputs', 'steps'] } +
      only(args, ['name', 'description', 'version', 'limits', 'access'])
    )),
};

// The base of all packages. A package is a handle of its `build`, and is changed by inheritance.
local package = {
  local this = self,

  name:: error 'package: set `name`',
  build:: error 'package: set `build`, the derivation',
  patches:: [],
  flags:: [],

  // A library can be used in place of its `build`.
  library:: this.build.library,
  headers:: this.build.headers,
  billOfMaterials:: get(this.build, 'billOfMaterials', {}),

  '$assize':: native.package(this.build, this),
  '$text': this.build['$text'],
  drv:: (this.build { '$assize':: this['$assize'] }).drv,
  outputs:: this.build.outputs,
  out:: this.build.out { billOfMaterials:: this.billOfMaterials, prebuilt:: get(this, 'prebuilt', null) },
};

{
  package:: package,
  asTool:: asTool,
  describePatches:: describePatches,
  glob:: native.glob,
  read:: native.read,
  parseToml:: native.parseToml,
  derivation:: native.derivation,
  source:: native.source,
  fetch:: native.fetch,
  run:: located('run', function(at, args)
    assert native.check(
      'run',
      args,
      common + ['program', 'args', 'inputs', 'outputs', 'executable', 'stdout', 'cwd'],
      ['name', 'tool']
    );
    run(at, args)),
  tools:: tools,
  c:: c,
  rust:: rust,
}
