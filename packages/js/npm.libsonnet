// Reads the value of a `package-lock.json`. A package is identified by its path, such as `node_modules/a`.
function(lock)
  local get = std.get;
  local version = get(lock, 'lockfileVersion');
  local all =
    if std.member([2, 3], version) then lock.packages
    else error 'package-lock.json has version %s; run `npm install --lockfile-version 3`' % version;
  local segments(path) = if path == '' then [''] else std.split('/' + path, '/node_modules/');
  // The field `name` is set for aliases.
  local nameOf(path) = get(all[path], 'name', std.reverse(segments(path))[0]);
  local title(path) = std.rstripChars('%s %s' % [nameOf(path), get(all[path], 'version', '')], ' ');

  // Returns the path of the package that `require(name)` finds from the package at `from`, or null.
  local locate(from, name) =
    local parts = segments(from);
    local candidates = [
      std.join('/node_modules/', parts[:length] + [name])[1:]
      for length in std.reverse(std.range(1, std.length(parts)))
    ];
    (std.filter(function(it) std.objectHas(all, it), candidates) + [null])[0];

  // Optional packages with these fields contain machine code, or compile it.
  local isPortable(entry) = !std.any([std.objectHas(entry, it) for it in ['os', 'cpu', 'hasInstallScript']]);

  {
    entry(path):: all[path],
    find(name)::
      local path = locate('', name);
      if path != null then path else error 'package-lock.json has no package `%s`' % name,

    // Returns the paths of `roots` and of the packages that they need. A parent comes before its children.
    closure(roots)::
      local visit(seen, path) =
        local entry = all[path];
        local optional = std.objectFields(get(entry, 'optionalDependencies', {}) + get(entry, 'peerDependencies', {}));
        local required = [
          local found = locate(path, name);
          if found != null then found else error 'package-lock.json lacks `%s`, which `%s` needs' % [name, title(path)]
          for name in std.setDiff(std.objectFields(get(entry, 'dependencies', {})), optional)
        ];
        local usable = [it for it in [locate(path, name) for name in optional] if it != null && isPortable(all[it])];
        if std.member(seen, path) then seen else std.foldl(visit, required + usable, seen + [path]);
      std.sort(std.foldl(visit, roots, [])),

    // Returns the arguments of `assize.fetch` for a package. The install scripts of `ignoreScripts` are not needed.
    tarball(path, ignoreScripts=[])::
      local entry = all[path];
      local resolved = get(entry, 'resolved', '');
      local isUrl = std.startsWith(resolved, 'http');
      local isStrong(hash) = std.member(['sha512', 'sha256'], hash[:6]);
      local hashes = std.filter(isStrong, std.split(get(entry, 'integrity', ''), ' '));
      if resolved != '' && !isUrl then
        error '`%s` comes from `%s`; only registries and addresses of tarballs are supported' % [title(path), resolved]
      else if std.objectHas(entry, 'os') || std.objectHas(entry, 'cpu') then
        error '`%s` runs only on %s' % [title(path), std.join(', ', get(entry, 'os', []) + get(entry, 'cpu', []))]
      else if get(entry, 'hasInstallScript', false) && !std.member(ignoreScripts, nameOf(path)) then
        error '`%s` has an install script; if it works without the script, add `%s` to `ignoreScripts`' %
              [title(path), nameOf(path)]
      else if hashes == [] then error '`%s` has no SHA-512 or SHA-256 hash in package-lock.json' % title(path)
      else { npm: '%s@%s' % [nameOf(path), entry.version], hash: hashes[0], [if isUrl then 'url']: resolved },
  }
