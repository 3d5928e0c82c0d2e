// The two builds of esbuild for WebAssembly that its makers publish. Both give the bytes of the native one.
function(assize, packages, node)
  local table = import 'esbuild.json';
  local wasi = '@esbuild/wasi-preview1', browser = 'esbuild-wasm';

  // The functions that Go imports from JavaScript. node/go.cjs implements them.
  local imports =
    ['runtime.' + name for name in packages.unix.words(
      'wasmExit wasmWrite resetMemoryDataView nanotime1 walltime scheduleTimeoutEvent clearTimeoutEvent getRandomData'
    )] + ['syscall/js.' + name for name in packages.unix.words(|||
      finalizeRef stringVal valueGet valueSet valueIndex valueSetIndex valueLength valueCall valueNew valuePrepareString
      valueLoadString copyBytesToGo copyBytesToJS
    |||)] + ['debug'];
  // Go 1.21 renamed the module `go` to `gojs`, and dropped `debug`.
  local forward(number, name) =
    '(func (export "go.%s") (export "gojs.%s") (param i32) (call $forward (i64.const %d) (local.get 0)))' % [name, name, number];
  local glue = std.strReplace(importstr 'go.wat', ';; IMPORTS', std.lines(std.mapWithIndex(forward, imports)));

  local asPlugin(release) = assize.derivation({
    name: 'esbuild-plugin',
    inputs: { release: release, node: node, files: packages.tools.files, wat: packages.stage0.wat, graft: packages.stage0.graft },
    stdin: { glue: glue, imports: std.toString(imports) },
    steps: [
      packages.unix.files(['write', '--json-field', 'imports', '/out/imports.json']),
      packages.unix.files(['write', '--json-field', 'glue', '/build/glue.wat']),
      { run: '/in/wat', args: ['wat', '/build/glue.wat', '/build/glue.wasm'] },
      { run: '/in/graft', args: ['graft', '/in/release/esbuild.wasm', '/build/grafted.wasm', '--add', '/build/glue.wasm'] },
      { run: '/in/node/bin/node', args: ['node', '/in/node/scripts/adapt.cjs', '/build/grafted.wasm', '/out/esbuild.wasm'] },
    ],
  });

  {
    names:: [wasi, browser],

    // The build for WASI is a child process, which gets all its input at once. It therefore cannot call back.
    choose(version, callsBack, hashes)::
      if !callsBack && (std.objectHas(table[wasi], version) || std.objectHas(hashes, wasi + '@' + version)) then wasi else browser,

    // Returns the inputs of a build that runs esbuild.
    inputs(name, version, hashes)::
      local location = name + '@' + version;
      local hash = std.get(hashes, location, std.get(table[name], version));
      assert hash != null :
             ('js.bundle: these packages know no build of esbuild %s for WebAssembly; ' % version) +
             "set `hashes: { '%s': 'HASH' }` to the output of `npm view %s dist.integrity`" % [location, location];
      local tarball = assize.fetch({ npm: location, hash: hash }) { prebuilt:: 'Compiled by the esbuild project' };
      local release = packages.tools.unpack({ name: 'esbuild', archive: tarball, strip: 1, only: ['esbuild.wasm'] });
      // `assize verify` recognizes the compiler of a build by its download.
      { esbuild: assize.asTool(if name == wasi then release else asPlugin(release)), compiler: assize.asTool(tarball) },
  }
