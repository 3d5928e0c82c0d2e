// Reads the text of a `uv.lock` for one version of CPython.
function(assize, text, python)
  local markers = (import 'markers.libsonnet')(python);
  local get = std.get;
  local anyHolds(object, field) = get(object, field, []) == [] || std.any(std.map(markers.holds, object[field]));
  local parsed = assize.parseToml(text);
  local required = get(parsed, 'requires-python', '');
  local all =
    if !('version' in parsed) then
      error 'uv.lock has no `version`; run `uv lock`'
    else if get(parsed, 'version') != 1 then
      error 'uv.lock has version %s; only version 1 is supported' % get(parsed, 'version')
    // uv omits the markers that follow from these two fields.
    else if !markers.satisfies(required) then
      error 'uv.lock requires Python %s, but the interpreter has version %s' % [required, python]
    else if !anyHolds(parsed, 'supported-markers') then
      error 'uv.lock does not cover WASI; remove `tool.uv.environments` from pyproject.toml, and run `uv lock`'
    else get(parsed, 'package', []);

  local normalize(name) = std.asciiLower(std.strReplace(std.strReplace(name, '_', '-'), '.', '-'));
  local title(package) = std.stripChars('%s %s' % [package.name, get(package, 'version', '')], ' ');

  // A name has several entries if the version depends on the environment.
  local find(wanted) =
    local isMatch(it) =
      it.name == normalize(wanted.name) && anyHolds(it, 'resolution-markers') &&
      get(wanted, 'version', get(it, 'version')) == get(it, 'version');
    local found = std.filter(isMatch, all);
    if std.length(found) == 1 then found[0]
    else if found == [] then error 'uv.lock has no package `%s`' % wanted.name
    else error 'uv.lock has several versions of `%s`; conflicting extras are not supported' % wanted.name;

  local fileOf(wheel) =
    local parts = std.split(get(wheel, 'url', get(wheel, 'filename', get(wheel, 'path'))), '/');
    std.strReplace(parts[std.length(parts) - 1], '%2B', '+');
  local minor = std.parseInt(std.split(python, '.')[1]);
  local tags = std.set(['py3', 'cp3%d' % minor] + ['py3%d' % it for it in std.range(0, minor)]);
  local isPure(wheel) =
    local parts = std.reverse(std.split(fileOf(wheel), '-'));
    parts[:2] == ['any.whl', 'none'] && std.setInter(std.set(std.split(parts[2], '.')), tags) != [];
  local isForLinux(wheel) = std.findSubstr('linux', fileOf(wheel)) != [];

  {
    find(name):: find({ name: name }),
    normalize:: normalize,

    // Returns the packages that `requirements` need, by their names. A requirement is `name` or
    // `name[extra,extra]`. The packages in `provided` are left out, with their dependencies.
    closure(requirements, provided=[])::
      local parse(requirement) =
        local parts = std.split(std.rstripChars(std.strReplace(requirement, ' ', ''), ']'), '[');
        { name: parts[0], extra: if std.length(parts) > 1 then std.map(normalize, std.split(parts[1], ',')) else [] };
      local visit(state, wanted) =
        local package = find(wanted);
        local optional = get(package, 'optional-dependencies', {});
        local follow(state, extra) =
          local key = '%s[%s]' % [package.name, extra];
          local needs =
            if extra == '' then get(package, 'dependencies', [])
            else if std.objectHas(wanted, 'isRoot') then
              get(optional, extra, error 'uv.lock has no extra `%s`; add it to pyproject.toml, and run `uv lock`' % key)
            // uv omits an extra that adds no packages.
            else get(optional, extra, []);
          if std.member(state.seen, key) then state
          else std.foldl(visit, needs, { seen: state.seen + [key], found: state.found { [package.name]: package } });
        if std.objectHas(wanted, 'marker') && !markers.holds(wanted.marker) then state
        else if std.member(provided, normalize(wanted.name)) then state
        else std.foldl(follow, [''] + get(wanted, 'extra', []), state);
      std.foldl(visit, [parse(it) { isRoot: true } for it in requirements], { seen: [], found: {} }).found,

    // Returns the arguments of `assize.fetch` for the wheel of a package. The packages in `pure` work
    // without their machine code, so any wheel for Linux will do.
    wheel(package, pure=[])::
      local wheels = get(package, 'wheels', []);
      local usable =
        std.filter(isPure, wheels) + if std.member(pure, package.name) then std.filter(isForLinux, wheels) else [];
      local isRegistered = std.objectHas(package.source, 'registry');
      local url = get(usable[0], 'url', '');
      if !isRegistered && !std.objectHas(package.source, 'url') then
        error '`%s` has the source `%s`; only registries and addresses of wheels are supported' %
              [title(package), std.objectFields(package.source)[0]]
      else if wheels == [] then error '`%s` has no wheel; source distributions are not supported' % title(package)
      else if usable == [] then
        error '`%s` has no wheel without machine code; if that code is optional, add `%s` to `pure`' %
              [title(package), package.name]
      else {
        name: std.strReplace(fileOf(usable[0]), '!', '_'),
        hash: get(usable[0], 'hash', error '`%s` has no hash in uv.lock' % title(package)),
        [if isRegistered then 'pypi']: '%(name)s@%(version)s' % package,
        [if isRegistered then 'file']: fileOf(usable[0]),
        [if std.startsWith(url, 'http') then 'url']: url,
      },
  }
