// Contracts, finished as the tools of their chains finish them. The manual is docs/packaging/releases.md.
function(assize, packages) {
  local rust = self,
  local wasm = packages.wasm,
  local files = packages.unix.files,

  local contracts(args, all) =
    assize.derivation(rust.finishedModules(args, all) + wasm.checksums([module.name + '.wasm' for module in all])),
  // `wasmOpt: true` stands for the chain's own arguments.
  local arguments(what, given, defaults) =
    local args = defaults + wasm.checked(what, given, rust.moduleFields, ['src']);
    args + if args.wasmOpt == true then { wasmOpt: defaults.wasmOpt } else {},

  // Returns the modules that `[package.metadata.optimizer]` asks for, given the standard one.
  local variants(args, standard) =
    local manifest = standard.plan.manifest;
    local place = 'rust.cosmwasm: `[package.metadata.optimizer]` of `%s`' % manifest.name;
    local table(what, value, types, required) =
      assert std.isObject(value) : '%s must be a table' % what;
      local wrong = [key for key in std.objectFields(wasm.checked(what, value, std.objectFields(types), required)) if std.type(value[key]) != types[key]];
      assert wrong == [] : '%s: `%s` must have the type %s' % [what, wrong[0], types[wrong[0]]];
      value;
    local given = std.get(std.get(manifest, 'metadata', {}), 'optimizer', {});
    local settings = { 'standard-build': true, builds: [] } + table(place, given, { 'standard-build': 'boolean', builds: 'array' }, []);
    local variant(entry) =
      local build = table(place + ', in `builds`', entry, { name: 'string', features: 'array', 'default-features': 'boolean' }, ['name']);
      rust.linkedModules(args {
        packages: [manifest.name],
        features: std.get(args, 'features', []) + std.get(build, 'features', []),
        noDefaultFeatures: std.get(args, 'noDefaultFeatures', false) || !std.get(build, 'default-features', true),
      })[0] { name+: if build.name == '' then '' else '-' + build.name };
    local all = std.map(variant, settings.builds) + if settings['standard-build'] then [standard] else [];
    local names = [module.name for module in all];
    assert all != [] : '%s has neither `builds` nor the standard build' % place;
    assert std.length(std.set(names)) == std.length(names) : '%s gives two builds the same name' % place;
    all,

  // Follows version 0.17 of the image cosmwasm/optimizer.
  cosmwasm(given)::
    local args = arguments('rust.cosmwasm', given, {
      host: 'cosmwasm',
      target: 'wasm32-unknown-unknown',
      instructions: 'cosmwasm',
      rustflags: ['-Clink-arg=-s'],
      wasmOpt: ['-Os'],
    });
    local found = rust.linkedModules(args);
    local workspace = rust.modulePackages(args)[0].workspace;
    local directory = std.lstripChars(workspace + '/contracts/', '/');
    // The other members of such a workspace are libraries, even if they have a `cdylib`.
    local inContracts = [module for module in found if std.startsWith(module.plan.directory, directory)];
    local chosen = if std.get(args, 'packages', []) != [] || inContracts == [] then found else inContracts;
    contracts(args, std.flatMap(function(module) variants(args, module), chosen)),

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

  // Removes the unused types from the interface, as Soroban's SDK expects of a build system.
  local shaking(module) =
    local specs = [crate for crate in module.plan.used if crate.name == 'soroban-spec' && crate.hash != null];
    local source = rust.crateSource(specs[std.length(specs) - 1]);
    assert specs != [] : 'rust.soroban: `%s` uses no published version of soroban-sdk' % module.name;
    if assize.glob(source, ['src/shaking.rs']) == [] then {} else {
      inputs+: { shake: shaker(source) },
      steps+: [{ run: '/in/shake/bin/soroban-shake.wasm', args: ['soroban-shake', '/out/%s.wasm' % module.name] }],
    },

  local warnedOfOverflows(all, built) =
    local names = [module.name for module in all if std.member(module.flags, '-Coverflow-checks=false')];
    local warning = 'the arithmetic of `%s` wraps around, which `stellar contract build` refuses; set `overflow-checks = true` in the profile';
    // An evaluation starts again after each build that it needs. Asking for `drv` first keeps the warning for the last round.
    if names != [] && built.drv != null then std.trace(warning % std.join('`, `', names), built) else built,

  // Follows `stellar contract build`.
  soroban(given)::
    local args = arguments('rust.soroban', given, {
      host: 'soroban',
      target: 'wasm32v1-none',
      instructions: ['bulk-memory', 'mutable-globals', 'sign-ext'],
      wasmOpt: ['-Oz', '--converge'],
    }) + { overrides+: { 'soroban-sdk'+: { env+: { SOROBAN_SDK_BUILD_SYSTEM_SUPPORTS_SPEC_SHAKING_V2: '1' } } } };
    local allowed = wasm.features(args.instructions);
    local all = [
      // The optimizer may use instructions that the compiler does not.
      module { edit: shaking(module), features: std.set(module.plan.features + if allowed == null then [] else allowed) }
      for module in rust.linkedModules(args)
    ];
    warnedOfOverflows(all, contracts(args, all)),
}
