// Reads the value of a `package-lock.json`. A package is identified by its path, such as `node_modules/a`.
// `hashes` maps `name@version` to a hash, for packages that have none or only SHA-1.
function(lock, hashes={})
  local get = std.get;
  local version = get(lock, 'lockfileVersion');
  local all =
    if std.member([2, 3], version) then lock.packages
    else if version == null then error 'package-lock.json has no `lockfileVersion`; run `npm install`'
    else error 'package-lock.json has version %s; run `npm install --lockfile-version 3`' % version;
  local segments(path) = if path == '' then [''] else std.split('/' + path, '/node_modules/');
  // The field `name` is set for aliases.
  local nameOf(path) = get(all[path], 'name', std.reverse(segments(path))[0]);
  local title(path) = std.rstripChars('%s %s' % [nameOf(path), get(all[path], 'version', '')], ' ');

  // Returns the path of the package that `require(name)` finds from the package at `from`, or null.
  local locate(from, name) =
    local parts = segments(from);
    // The last candidate is for a member of a workspace.
    local candidates = [
      std.join('/node_modules/', parts[:length] + [name])[1:]
      for length in std.reverse(std.range(1, std.length(parts)))
    ] + ['node_modules/' + name];
    (std.filter(function(it) std.objectHas(all, it), candidates) + [null])[0];

  // Programs see Node.js on Linux. A package for certain processors contains machine code.
  local allows(list, value) =
    local names = if std.isString(list) then [list] else list;
    !std.member(names, '!' + value) &&
    (std.member(names, value) || names == ['any'] || std.all([std.startsWith(it, '!') for it in names]));
  local runsHere(path) = allows(get(all[path], 'os', []), 'linux') && allows(get(all[path], 'cpu', []), 'none');
  local needsScript(path, ignored) = get(all[path], 'hasInstallScript', false) && !std.member(ignored, nameOf(path));

  {
    entry(path):: all[path],
    name:: nameOf,
    locate:: locate,
    find(name)::
      local path = locate('', name);
      if path != null then path else error 'package-lock.json has no package `%s`' % name,

    // Returns the paths of `roots` and of the packages that they need. A parent comes before its children.
    closure(roots, ignoreScripts=[])::
      local visit(seen, path) =
        local entry = all[path];
        local optional = std.objectFields(get(entry, 'optionalDependencies', {}));
        local isOptional(name) =
          std.member(optional, name) || get(get(get(entry, 'peerDependenciesMeta', {}), name, {}), 'optional', false);
        local required = [
          local found = locate(path, name);
          if found != null then found else error 'package-lock.json lacks `%s`, which `%s` needs' % [name, title(path)]
          for name in std.setDiff(std.objectFields(get(entry, 'dependencies', {})), optional)
        ];
        // With `--legacy-peer-deps`, the lock file can lack a required peer.
        local usable = [
          it
          for name in optional + std.objectFields(get(entry, 'peerDependencies', {}))
          for it in [locate(path, name)]
          if it != null && (!isOptional(name) || runsHere(it) && !needsScript(it, ignoreScripts))
        ];
        if std.member(seen, path) then seen else std.foldl(visit, required + usable, seen + [path]);
      std.sort(std.foldl(visit, roots, [])),

    // Returns the paths at which `npm ci` unpacks or links a package, except for optional ones with machine code.
    installed()::
      local isOptional(path) = get(all[path], 'optional', false) || get(all[path], 'devOptional', false);
      local omitted = [path + '/' for path in std.objectFields(all) if isOptional(path) && !runsHere(path)];
      [
        path
        for path in std.objectFields(all)
        if std.member('/' + path, '/node_modules/') && !get(all[path], 'inBundle', false) && !get(all[path], 'extraneous', false)
        if !std.any([std.startsWith(path + '/', parent) for parent in omitted])
      ],

    // Describes a package for bills of materials, with the packages inside its tarball.
    local inBundles = [it for it in std.objectFields(all) if get(all[it], 'inBundle', false)],
    local describe(path) = {
      purl: 'pkg:npm/%s@%s' % [nameOf(path), get(all[path], 'version', '')],
      license: if std.isString(get(all[path], 'license', null)) then all[path].license,
    },
    component(path):: describe(path) { bundled: [describe(it) for it in inBundles if std.startsWith(it, path + '/')] },

    local resolved(path) = get(all[path], 'resolved', ''),
    local isUrl(path) = std.startsWith(resolved(path), 'http'),
    local strongHashes(path) =
      local given = get(hashes, '%s@%s' % [nameOf(path), get(all[path], 'version', '')], '');
      [hash for hash in std.split(get(all[path], 'integrity', ''), ' ') + [given] if std.member(['sha512', 'sha256'], hash[:6])],

    // Returns the reason why a package cannot be installed, or null. The install scripts of `ignoreScripts` are not needed.
    obstacle(path, ignoreScripts=[])::
      if resolved(path) != '' && !isUrl(path) then
        '`%s` comes from `%s`; only registries and addresses of tarballs are supported' % [title(path), resolved(path)]
      else if !runsHere(path) then
        '`%s` runs only on %s' % [title(path), std.join(', ', get(all[path], 'os', []) + get(all[path], 'cpu', []))]
      else if needsScript(path, ignoreScripts) then
        '`%s` has an install script; if it works without the script, add `%s` to `ignoreScripts`' %
        [title(path), nameOf(path)]
      else if strongHashes(path) == [] then '`%s` has no SHA-512 or SHA-256 hash in package-lock.json' % title(path),

    // Returns the arguments of `assize.fetch` for a package.
    tarball(path, ignoreScripts=[])::
      local obstacle = self.obstacle(path, ignoreScripts);
      local version = get(all[path], 'version', '');
      // The lock file names a registry by one of these layouts. Any other address is that of a fork, whose name and version
      // mean other bytes to the user's registry.
      local isInRegistry =
        std.member(resolved(path), '/-/') && std.member(resolved(path), '-%s.tgz' % version) ||
        std.member(resolved(path), '/%s/%s/' % [nameOf(path), version]);
      if obstacle != null then error obstacle
      else if isUrl(path) && !isInRegistry then { url: resolved(path), hash: strongHashes(path)[0] }
      else { npm: '%s@%s' % [nameOf(path), all[path].version], hash: strongHashes(path)[0], [if isUrl(path) then 'url']: resolved(path) },
  }
