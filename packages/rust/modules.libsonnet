// Modules from the `cdylib` crates of a workspace. The manual is docs/packaging/modules.md.
function(assize, packages) {
  local rust = self,
  local wasm = packages.wasm,
  local files = packages.unix.files,

  moduleFields:: ['name', 'src', 'packages', 'features', 'noDefaultFeatures', 'profile', 'target', 'env', 'limits'] +
                 ['directory', 'overrides', 'instructions', 'wasmOpt', 'description', 'version'],

  // The linked modules, each with its `name`, its `plan` and its `build`. Each package has a plan of its own, because
  // contracts turn off each other's exports with a feature.
  linkedModules(args)::
    local instructions = wasm.features(std.get(args, 'instructions'));
    local flags(target) =
      local kept = std.setInter(wasm.defaults(target), instructions);
      if !wasm.narrows(target, instructions) then []
      else ['-Ctarget-cpu=mvp'] + ['-Ctarget-feature=+' + it for it in kept];
    local found = rust.modulePackages(args);
    assert found != [] : 'rust: no package has a library with `crate-type = ["cdylib"]`; for a program, name it in `packages`';
    [
      { name: unit.name, plan: unit.plan, src: unit.src, build: unit.builds.whole, path: '/in/module/bin/%s.wasm' % unit.name }
      for it in found
      for units in [rust.units(args { packages: [it.name], target: it.target, modules: true, rustflags: flags(it.target) })]
      for unit in if units == [] then error 'rust: `%s` has no library with `crate-type = ["cdylib"]`' % it.name else units
    ],

  // `change(module)` returns the `inputs` and `steps` that edit `/out/NAME.wasm` before wasm-opt does.
  local build(args, change) =
    local all = rust.linkedModules(args);
    local finished(module) =
      local file = module.name + '.wasm';
      local changed = { inputs: {}, steps: [] } + change(module);
      {
        name: module.name,
        version: module.plan.manifest.version,
        description: std.get(module.plan.manifest, 'description'),
        inputs: changed.inputs { files: packages.tools.files, module: module.build },
        steps: [files(['copy', module.path, '/out/' + file])] + changed.steps,
      } + wasm.finishing(args, '/out/' + file, module.plan.features);
    local parts = { [it.name]: assize.derivation(finished(it)) for it in all };
    assize.derivation((if std.length(all) == 1 then finished(all[0]) else {
      name: 'modules',
      inputs: { ['module-' + it]: parts[it] for it in std.objectFields(parts) } + { files: packages.tools.files },
      steps: [files(['copy'] + ['/in/module-%s/.' % it for it in std.objectFields(parts)] + ['/out/'])],
    }) + wasm.described(args)),

  // Returns one output with `NAME.wasm` for each module.
  modules(args):: build(wasm.checked('rust.modules', args, rust.moduleFields, ['src']), function(_) {}),

  // The attributes of `workspace`, if it has modules instead of programs.
  workspaceModules(args):: {
    [it.name]::: build(args { packages: [it.name] }, function(_) {})
    for it in rust.modulePackages(args)
    if it.isLibrary
  },

  // Builds a program that finishes modules. It runs for a moment, so optimizing it would take longer.
  tool(name, src):: rust { rules:: 1, rustflags:: [], commonObjects:: [] }.program({ name: name, src: src, profile: 'tool' }),
  toolProfile:: '\n[profile.tool]\ninherits = "release"\nopt-level = 0\nstrip = true\n',
  crateSource(package):: packages.tools.unpack({
    name: '%(name)s-%(version)s-source' % package,
    archive: assize.fetch({ name: '%(name)s-%(version)s.crate' % package, crate: '%(name)s@%(version)s' % package, hash: package.hash }),
    strip: 1,
  }),

  local shaker(source) = rust.tool('soroban-shake', assize.derivation({
    name: 'soroban-shake-source',
    inputs: { files: packages.tools.files, src: source, main: assize.source('tools/soroban.rs') },
    stdin: { more: '\n[[bin]]\nname = "soroban-shake"\npath = "main.rs"\n' + rust.toolProfile },
    steps: [
      files(['copy', '/in/src/.', '/out']),
      files(['copy', '/in/main', '/out/main.rs']),
      files(['write', '--json-field', 'more', '/build/more']),
      files(['concat', '/out/Cargo.toml', '/in/src/Cargo.toml', '/build/more']),
    ],
  })),

  // Like `modules`, with the step that Soroban's SDK expects of `stellar contract build`.
  soroban(args):: build(
    { target: 'wasm32v1-none', instructions: '1.0' } + wasm.checked('rust.soroban', args, rust.moduleFields, ['src']) +
    { overrides+: { 'soroban-sdk'+: { env+: { SOROBAN_SDK_BUILD_SYSTEM_SUPPORTS_SPEC_SHAKING_V2: '1' } } } },
    function(module)
      local specs = [it for it in module.plan.used if it.name == 'soroban-spec' && it.hash != null];
      local source = rust.crateSource(specs[std.length(specs) - 1]);
      assert specs != [] : 'rust.soroban: `%s` uses no published version of soroban-sdk' % module.name;
      if assize.glob(source, ['src/shaking.rs']) == [] then {} else {
        inputs: { shake: shaker(source) },
        steps: [{ run: '/in/shake/bin/soroban-shake.wasm', args: ['soroban-shake', '/out/%s.wasm' % module.name] }],
      }
  ),
}
