// The programs of a published crate, as `cargo install --locked` builds them. The manual is docs/guides/crates.md.
function(assize, packages) {
  local rust = self,
  local tools = packages.tools,

  published(args)::
    local described = ['description', 'homepage', 'license'];
    local unknown = std.setDiff(std.objectFields(args), std.set(described + ['hash', 'name', 'target', 'version']));
    assert unknown == [] : 'rust.published: unknown field `%s`' % unknown[0];
    assert 'name' in args && 'version' in args && 'hash' in args : 'rust.published: set `name`, `version` and `hash`';

    local label = '%(name)s-%(version)s' % args;
    local src = tools.unpack({
      name: label + '-source',
      archive: assize.fetch({ name: label + '.crate', crate: '%(name)s@%(version)s' % args, hash: args.hash }) {
        local component = { purl: 'pkg:cargo/%(name)s@%(version)s' % args, license: std.get(args, 'license') },
        billOfMaterials:: { isComplete: true, components: [component] },
      },
      strip: 1,
    });
    local manifest = assize.parseToml(assize.read(src, 'Cargo.toml'));

    local request = { src: src, target: std.get(args, 'target', 'wasm32-wasip1'), published: true };
    local programs = { [unit.name]: unit for unit in rust.units(request) if unit.kind == 'program' };
    local names = std.objectFields(programs);
    local preferred = [name for name in [std.get(manifest.package, 'default-run', ''), args.name] + names if name in programs];
    local main = if names == [] then error 'the crate `%s` has no program' % args.name else programs[preferred[0]];

    assize.package {
      name:: main.name,
      version:: args.version,
      // Otherwise, an installed program that makes paths absolute would take `../a` for `a`.
      access:: { env: ['PWD'] },
      build:: assize.derivation({
        name: main.name,
        mainProgram: main.recipe.mainProgram,
        executable: main.recipe.executable,
        inputs: { ['program%d' % n]: programs[names[n]].builds.whole for n in std.range(0, std.length(names) - 1) } +
                { files: tools.files },
        steps: [{
          run: '/in/files',
          args: ['files', 'copy'] + ['/in/program%d/bin/.' % n for n in std.range(0, std.length(names) - 1)] + ['/out/bin/'],
        }],
      }),

      // Assize reads these fields when it chooses a version. Only the second needs the crate's dependencies.
      facts:: {
        hasLock: assize.glob(src, ['Cargo.lock']) != [],
        hasPrograms: 'bin' in manifest || assize.glob(src, ['src/main.rs', 'src/bin/**']) != [],
        rustVersion: std.get(manifest.package, 'rust-version'),
      } + { [field]: std.get(manifest.package, field) for field in described },
      planned::
        // Without a version, the planner does not compare the compiler with the crates' needs.
        local roots = rust { version:: null }.units(request);
        local needs = [unit.env.CARGO_PKG_RUST_VERSION for root in roots[:1] for unit in root.plan.units];
        { programs: [root.name for root in roots if root.kind == 'program'], rustVersions: std.setDiff(std.set(needs), ['']) },
    } + std.foldl(function(others, field) others { [field]:: args[field] }, [field for field in described if field in args], {}),
}
