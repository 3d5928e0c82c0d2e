// What `assize search` and `assize info` show. Nothing here needs a download.
function(packages)
  local aliases = import 'aliases.json';
  local costs = import 'costs.json';
  local differences = import 'differences.libsonnet';
  {
    [name]: {
      [field]: packages[name][field]
      for field in ['version', 'description', 'license', 'homepage', 'prebuilt', 'access']
      if std.objectHasAll(packages[name], field)
    } + {
      aliases: [it for it in std.objectFields(aliases) if aliases[it] == name],
      cost: std.get(costs, name),
      local interpreter = std.get(packages[name], 'runsOn'),
      local inherited = if interpreter != null then 'From `%s`: %s' % [interpreter, differences[interpreter]],
      local lines = std.prune([std.get(differences, name), inherited]),
      differences: if lines != [] then std.join('. ', lines),
    }
    for name in std.set(std.objectFields(packages) + packages.hiddenPackages + packages.optionalPackages)
    if std.isObject(packages[name]) && std.objectHasAll(packages[name], 'license')
  }
