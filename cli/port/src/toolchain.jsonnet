// The files that `assize port` needs to run a compiler outside a build.
function(packages, features, names)
  local cc = packages.cc + features;
  local tools = packages.tools;
  local dependencies = [packages[name] for name in names];
  local runtime = cc.librariesFor(['c++']);
  local numbered(prefix, handles) = { [prefix + i]: handles[i] for i in std.range(0, std.length(handles) - 1) };
  local headers = numbered('headers', [it.headers for it in dependencies] + [cc.posixHeaders]);
  local libraries = numbered('library', dependencies);
  local archives = numbered('runtime', [it for it in runtime if !std.isString(it)]);
  local objects = numbered('object', cc.commonObjects);
  local include = std.flatMap(function(it) ['-isystem', '/in/port/' + it], std.objectFields(headers));
  local settings = {
    argv: { [tool]: cc.argv(tool) for tool in ['clang', 'wasm-ld', 'ar', 'nm'] },
    c: cc.flagsFor(false),
    cxx: cc.flagsFor(true),
    include: include,
    startup: ['-m', 'wasm32'] + ['-L' + it for it in cc.libraryDirs] +
             ['-L/in/port/%s/lib' % it for it in std.objectFields(libraries)] + cc.startup  +
             ['/in/port/%s/%s' % [it, objects[it].object] for it in std.objectFields(objects)],
    runtime: ['/in/port/%s/%s' % [it, libraries[it].library] for it in std.objectFields(libraries)] +
             ['/in/port/%s/%s' % [it, archives[it].library] for it in std.objectFields(archives)] +
             ['-l' + it for it in runtime if std.isString(it)] +
             // `configure` calls functions without their declarations.
             cc { allowSignatureMismatch:: true }.runtime,
    // `lib/libz.a` → `z`
    provided: [it.library[std.length('lib/lib'):std.length(it.library) - 2] for it in dependencies],
  };
  {
    clang: cc.clang,
    sysroot: cc.sysroot,
    port: tools.tree({
      name: 'port-files',
      src: tools.write({ name: 'port-settings', file: 'settings.json', text: std.manifestJson(settings) }),
      add: headers + libraries + archives + objects,
    }),
  }
