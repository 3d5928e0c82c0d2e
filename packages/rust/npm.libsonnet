// The npm package that wasm-pack would write. The manual is docs/packaging/modules.md.
function(assize, packages) {
  local rust = self,
  local wasm = packages.wasm,
  local files = packages.unix.files,
  local when(condition, list) = if condition then list else [],

  // The lock file of the official command pins the library and its dependencies.
  local driver(version, hash) = rust.tool('wasm-bindgen', assize.derivation({
    name: 'wasm-bindgen-%s-driver' % version,
    inputs: {
      files: packages.tools.files,
      official: rust.crateSource({ name: 'wasm-bindgen-cli', version: version, hash: hash }),
      main: assize.source('tools/bindgen.rs'),
    },
    stdin: {
      manifest: |||
        package = { name = "wasm-bindgen-cli", version = "%s", edition = "2021" }
        bin = [{ name = "wasm-bindgen", path = "main.rs" }]
        dependencies = { serde_json = "*", wasm-bindgen-cli-support = "*" }
      ||| % version + rust.toolProfile,
    },
    steps: [
      files(['copy', '/in/official/Cargo.lock', '/out/']),
      files(['copy', '/in/main', '/out/main.rs']),
      files(['write', '--json-field', 'manifest', '/out/Cargo.toml']),
    ],
  })),

  // Returns the `name` and the `recipe` of the file with a version of wasm-bindgen.
  bindgen(version, hash):: {
    name: 'wasm-bindgen-%s.wasm' % version,
    recipe: packages.prepared.program(self.name, driver(version, hash), 'wasm-bindgen'),
  },

  local bindgenOf(args, module) =
    local versions = [it.version for it in module.plan.used if it.name == 'wasm-bindgen'];
    local hashes = (import 'bindgen.json') + args.bindgenHashes;
    assert versions != [] : 'rust.wasmPack: `%s` does not use wasm-bindgen; enable it in `features`, or call `rust.modules`' % module.name;
    assert std.objectHas(hashes, versions[0]) : (
      'rust.wasmPack: these packages do not know wasm-bindgen %(it)s. If it is older than 0.2.88, run `cargo update wasm-bindgen`. ' +
      "Otherwise, add `bindgenHashes: { '%(it)s': 'sha256:HEX' }`, with the checksum of the crate wasm-bindgen-cli"
    ) % { it: versions[0] };
    local tool = rust.bindgen(versions[0], hashes[versions[0]]);
    local component = { purl: 'pkg:cargo/wasm-bindgen-cli@' + versions[0], license: 'MIT OR Apache-2.0' };
    { name: tool.name, output: packages.prepared.output(tool.name, tool.recipe, [component]) },

  // The table `[package.metadata.wasm-pack.profile.NAME]`, with its defaults.
  local settingsOf(args, manifest) =
    local name = if std.member(['dev', 'release'], args.profile) then args.profile else 'custom';
    local own = std.foldl(function(table, key) std.get(table, key, {}), ['metadata', 'wasm-pack', 'profile', name], manifest);
    {
      bindgen: { 'debug-js-glue': name == 'dev', 'demangle-name-section': true } + std.get(own, 'wasm-bindgen', {}),
      wasmOpt: std.get(own, 'wasm-opt', name != 'dev'),
    },

  // Maps names in the package to the README and the licences.
  local documentsOf(module) =
    local manifest = module.plan.manifest;
    local base = if module.plan.directory == '' then '' else module.plan.directory + '/';
    local name(path) = std.reverse(std.split(path, '/'))[0];
    local readmes = [module.plan.documents[it] for it in ['readme'] if it in module.plan.documents] +
                    when(std.get(manifest, 'readme') != false, [base + it for it in ['README.md', 'README.txt', 'README']]);
    local licences =
      if 'license' in manifest then [base + 'LICENSE*'] else when('license-file' in manifest, [module.plan.documents['license-file']]);
    { ['README.md']: '/in/src/' + it for it in std.flatMap(function(it) assize.glob(module.src, [it]), readmes)[:1] } +
    { [name(it)]: '/in/src/' + it for it in assize.glob(module.src, licences) },

  local packageOf(args, manifest, name, documents) =
    local field(key) = std.get(manifest, key);
    local isModular = args.host == 'bundler' || args.host == 'web';
    local licenceFile = [it for it in std.objectFields(documents) if it != 'README.md'];
    std.prune({
      name: (if args.scope == null then '' else '@%s/' % args.scope) + manifest.name,
      version: manifest.version,
      type: if isModular then 'module',
      collaborators: field('authors'),
      description: field('description'),
      homepage: field('homepage'),
      keywords: field('keywords'),
      license: std.get(manifest, 'license', if licenceFile != [] then 'SEE LICENSE IN ' + licenceFile[0]),
      repository: if 'repository' in manifest then { type: 'git', url: manifest.repository },
      // npm always includes a file with the name `LICENSE`.
      files: [name + '_bg.wasm', name + '.js'] + when(args.host == 'bundler', [name + '_bg.js']) +
             when(args.typescript, [name + '.d.ts']) + [it for it in licenceFile if it != 'LICENSE'],
      [if args.host == 'no-modules' then 'browser' else 'main']: name + '.js',
      types: if args.typescript then name + '.d.ts',
      sideEffects: when(args.host == 'bundler', ['./%s.js' % name]) + when(isModular, ['./snippets/*']),
    }),

  wasmPack(given)::
    local defaults = { host: 'bundler', scope: null, outName: null, typescript: true, bindgenHashes: {}, profile: 'release' };
    local hosts = ['bundler', 'web', 'nodejs', 'no-modules', 'deno'];
    local args = defaults { target: 'wasm32-unknown-unknown' } +
                 wasm.checked('rust.wasmPack', given, rust.moduleFields + std.objectFields(defaults), ['src']);
    assert std.member(hosts, args.host) : 'rust.wasmPack: `host` must be one of ' + std.join(', ', hosts);
    assert !std.member(hosts, args.target) : "rust.wasmPack: `target` is Cargo's; write `host: '%s'`" % args.target;
    local all = rust.linkedModules(args);
    assert std.length(all) == 1 : 'rust.wasmPack: set `packages` to one of %s' % [[it.plan.manifest.name for it in all]];
    local module = all[0], manifest = module.plan.manifest;
    local name = if args.outName == null then module.name else args.outName;
    local settings = settingsOf(args, manifest), documents = documentsOf(module), bindgen = bindgenOf(args, module);
    assize.derivation({
      name: manifest.name,
      version: manifest.version,
      description: std.get(manifest, 'description'),
      // wasm-bindgen reads the crate's own `package.json`, at the path that it had for the compiler.
      inputs: { bindgen: bindgen.output, module: module.build, src: module.src },
      stdin: {
        module: module.path,
        name: name,
        host: args.host,
        typescript: args.typescript,
        settings: settings.bindgen,
        copies: documents,
        package: if args.host != 'deno' then packageOf(args, manifest, name, documents),
      },
      steps: [{ run: '/in/bindgen/' + bindgen.name, args: ['wasm-bindgen'] }],
    } + wasm.finishing({ wasmOpt: settings.wasmOpt } + args, '/out/%s_bg.wasm' % name, module.plan.features) + wasm.described(args)),
}
