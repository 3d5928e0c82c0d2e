// `js.bundle`, which runs a project's own script with esbuild. Its manual is docs/packaging/bundles.md.
function(assize, packages, node) function(args)
  local passed = ['version', 'description', 'limits'];
  local known = ['src', 'name', 'directory', 'script', 'env', 'compiler', 'hashes'] + passed;
  local unknown = [field for field in std.objectFieldsAll(args) if !std.member(known, field)];
  assert unknown == [] : 'js.bundle: unknown field `%s`; the fields are %s' % [unknown[0], std.join(', ', known)];
  assert std.objectHasAll(args, 'src') : 'js.bundle: set `src`';

  local esbuild = (import 'esbuild.libsonnet')(assize, packages, node);
  local segments(path) = std.foldl(
    function(parts, part) if part == '..' then parts[:-1] else if part == '.' || part == '' then parts else parts + [part],
    std.split(path, '/'),
    [],
  );
  local below(parent, path) = std.join('/', segments(parent + '/' + path));
  local files = { [file]: true for file in assize.glob(args.src, ['**']) };
  local read(path, default=null) = if std.objectHas(files, path) then std.lstripChars(assize.read(args.src, path), '\ufeff') else default;

  local directory = below('', std.get(args, 'directory', '.'));
  local manifest = std.parseJson(read(below(directory, 'package.json'), error 'js.bundle: the source has no `%s`' % below(directory, 'package.json')));

  // A member of a workspace has its lock file in a directory above.
  local ancestors = [std.join('/', segments(directory)[:depth]) for depth in std.reverse(std.range(0, std.length(segments(directory))))];
  local present(names) = [{ root: root, name: name } for root in ancestors for name in names if std.objectHas(files, below(root, name))];
  local lockFile =
    local own = present(['npm-shrinkwrap.json', 'package-lock.json']);
    local foreign = present(['pnpm-lock.yaml', 'yarn.lock', 'bun.lock', 'bun.lockb', 'deno.lock']);
    if own != [] then own[0]
    else if foreign != [] then error 'js.bundle: the project has `%s`, and only the lock files of npm are supported' % foreign[0].name
    else error 'js.bundle: the project has no package-lock.json; run `npm install`, and commit that file';
  local hashes = std.get(args, 'hashes', {});
  local lock = (import '../npm.libsonnet')(std.parseJson(read(below(lockFile.root, lockFile.name))), hashes);
  local member = std.join('/', segments(directory)[std.length(segments(lockFile.root)):]);
  local lockedVersion(name, default) = local path = lock.locate(member, name); if path == null then default else lock.entry(path).version;

  local installed = lock.installed();
  local isLink(path) = std.get(lock.entry(path), 'link', false);
  local obstacle(path) = lock.obstacle(path, [lock.name(path)]);
  local tarballs = [path for path in installed if !isLink(path) && obstacle(path) == null];
  local inRoot(path) = below(lockFile.root, path);
  local programs = [
    { name: name, link: std.join('node_modules/', std.split(path, 'node_modules/')[:-1] + ['.bin/' + name]), target: path + '/' + bin[name] }
    for path in installed
    for bin in [std.get(lock.entry(if isLink(path) then lock.entry(path).resolved else path), 'bin', {})]
    for name in std.objectFields(bin)
  ];
  // If two packages have a program of one name, npm links the first.
  local links =
    { [inRoot(program.link)]: inRoot(program.target) for program in std.set(programs, function(program) program.link) } +
    { [inRoot(path)]: inRoot(lock.entry(path).resolved) for path in installed if isLink(path) };

  local scripts = (import 'scripts.libsonnet')({
    scripts: std.get(manifest, 'scripts', {}),
    read(path, default=null): read(below(directory, path), default),
    // Another bundler is the first thing to report, even in a project without a usable lock file.
    lock: if present(['npm-shrinkwrap.json', 'package-lock.json']) == [] then { version(name, default): default, hasProgram(name): true } else {
      version: lockedVersion,
      hasProgram(name): std.any([program.name == name for program in programs]),
    },
  }, std.objectFields(packages.sh.busybox.commands));
  local names = if !std.objectHasAll(args, 'script') then scripts.choose() else if std.isString(args.script) then [args.script] else args.script;
  local plan = scripts.plan(names);

  local wanted = std.flatMap(function(field) std.objectFields(std.get(manifest, field, {})), ['dependencies', 'devDependencies']);
  local unlocked = [name for name in wanted if lock.locate(member, name) == null];
  local version = lockedVersion('esbuild', error 'js.bundle: `%s` has no esbuild, so its version is unknown' % lockFile.name);
  local compilerName = std.get(args, 'compiler', esbuild.choose(version, plan.callsBack, hashes));

  // esbuild's own install script only looks for its native program.
  local scripted = std.setDiff(std.set([lock.name(path) for path in tarballs if std.get(lock.entry(path), 'hasInstallScript', false)]), ['esbuild']);
  local notice(format, list) = if list == [] then [] else [format % ('`%s`' % std.join('`, `', list))];
  local fetch(path) = packages.sources.describe(assize.fetch(lock.tarball(path, [lock.name(path)])), lock.component(path));
  local variables(prefix, object) = { [prefix + key]: std.toString(object[key]) for key in std.objectFields(object) if !std.isObject(object[key]) };

  assert plan.text != '';
  assert unlocked == [] : 'js.bundle: `%s` lacks `%s`, which package.json needs; run `npm install`' % [lockFile.name, unlocked[0]];
  assert std.member(esbuild.names, compilerName) : 'js.bundle: `compiler` must be `%s`' % std.join('` or `', esbuild.names);
  assize.derivation({
    name: std.get(args, 'name', 'bundle'),
    env: variables('npm_package_', { [key]: manifest[key] for key in ['name', 'version'] if std.objectHas(manifest, key) }) +
         variables('npm_package_config_', std.get(manifest, 'config', {})) + std.get(args, 'env', {}),
    inputs: packages.sh.inputs + esbuild.inputs(compilerName, version, hashes) + {
      src: args.src,
      node: assize.asTool(node),
      files: packages.tools.files,
      unpack: assize.asTool(packages.stage0.unpack),
    } + { ['tarball%d' % index]: fetch(tarballs[index]) for index in std.range(0, std.length(tarballs) - 1) },
    stdin: { plan: std.manifestJsonMinified({
      directory: directory,
      script: plan.text,
      tarballs: std.map(inRoot, tarballs),
      links: links,
      unavailable: { [inRoot(path)]: obstacle(path) for path in installed if !isLink(path) && obstacle(path) != null },
      refused: scripts.refused,
      notices: notice('bundling with the script %s', names) +
               notice('left out, because they do not make the bundle: %s', plan.leftOut) +
               notice('the install scripts of dependencies do not run: %s', scripted),
    }) },
    steps: [packages.unix.files(['write', '--json-field', 'plan', '/tmp/.plan']), packages.sh.step('exec node /in/node/scripts/build.cjs')],
  } + { [field]: args[field] for field in passed if std.objectHasAll(args, field) })
