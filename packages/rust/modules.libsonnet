// Modules from the `cdylib` crates of a workspace. The manual is docs/packaging/modules.md.
function(assize, packages) {
  local rust = self,
  local wasm = packages.wasm,
  local files = packages.unix.files,

  moduleFields:: ['name', 'src', 'packages', 'features', 'noDefaultFeatures', 'profile', 'target', 'env', 'limits'] +
                 ['directory', 'overrides', 'imports', 'instructions', 'wasmOpt', 'description', 'version'],

  // The linked modules, each with its `name`, its `plan` and its `build`. Each package has a plan of its own, because
  // contracts turn off each other's exports with a feature.
  linkedModules(args)::
    local instructions = wasm.features(std.get(args, 'instructions'));
    local flags(target) =
      local kept = std.setInter(wasm.defaults(target), instructions);
      if !wasm.narrows(target, instructions) then []
      else ['-Ctarget-cpu=mvp'] + ['-Ctarget-feature=+' + it for it in kept];
    local request(package) =
      args { packages: [package.name], target: package.target, modules: true, rustflags: flags(package.target) + std.get(args, 'rustflags', []) };
    local found = rust.modulePackages(args);
    assert found != [] : 'rust: no package has a library with `crate-type = ["cdylib"]`; for a program, name it in `packages`';
    [
      { name: unit.name, plan: unit.plan, src: unit.src, flags: unit.flags, build: unit.builds.whole, path: '/in/module/bin/%s.wasm' % unit.name }
      for it in found
      for units in [rust.units(request(it))]
      for unit in if units == [] then error 'rust: `%s` has no library with `crate-type = ["cdylib"]`' % it.name else units
    ],

  // Returns the fields of a derivation with `NAME.wasm` for each of `all`. A module may have an `edit`, with `inputs`
  // and `steps` that run before wasm-opt, and `features` that wasm-opt may use.
  finishedModules(args, all)::
    local finished(module) =
      local file = module.name + '.wasm';
      {
        name: module.name,
        version: module.plan.manifest.version,
        description: std.get(module.plan.manifest, 'description'),
        inputs: { files: packages.tools.files, module: module.build },
        steps: [files(['copy', module.path, '/out/' + file])],
      } + std.get(module, 'edit', {}) + wasm.finishing(args, '/out/' + file, std.get(module, 'features', module.plan.features));
    local parts = { [it.name]: assize.derivation(finished(it)) for it in all };
    (if std.length(all) == 1 then finished(all[0]) else {
       name: 'modules',
       inputs: { ['module-' + it]: parts[it] for it in std.objectFields(parts) } + { files: packages.tools.files },
       steps: [files(['copy'] + ['/in/module-%s/.' % it for it in std.objectFields(parts)] + ['/out/'])],
     }) + wasm.described(args),
  local build(args) = assize.derivation(rust.finishedModules(args, rust.linkedModules(args))),

  // Returns one output with `NAME.wasm` for each module.
  modules(args):: build(wasm.checked('rust.modules', args, rust.moduleFields, ['src'])),

  // The attributes of `workspace`, if it has modules instead of programs.
  workspaceModules(args):: std.foldl(
    function(others, module) others { [module.name]::: build(args { packages: [module.name] }) },
    [it for it in rust.modulePackages(args) if it.isLibrary],
    {},
  ),

  // Builds a program that finishes modules. It runs for a moment, so optimizing it would take longer.
  tool(name, src):: rust { rules:: 1, rustflags:: [], commonObjects:: [] }.program({ name: name, src: src, profile: 'tool' }),
  toolProfile:: '\n[profile.tool]\ninherits = "release"\nopt-level = 0\nstrip = true\n',
  crateSource(package):: packages.tools.unpack({
    name: '%(name)s-%(version)s-source' % package,
    archive: assize.fetch({ name: '%(name)s-%(version)s.crate' % package, crate: '%(name)s@%(version)s' % package, hash: package.hash }),
    strip: 1,
  }),
} + (import 'contracts.libsonnet')(assize, packages)
