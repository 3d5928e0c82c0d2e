// `tools.command`, which adapts a module that was made for another host. Its manual is docs/packaging/prebuilt.md.
function(assize, stage0) function(args)
  local passed = ['description', 'version', 'access', 'limits'];
  local known = passed + ['name', 'from', 'module', 'start', 'imports', 'traps', 'replace'];
  local unknown = [field for field in std.objectFieldsAll(args) if !std.member(known, field)];
  assert unknown == [] : 'tools.command: unknown field `%s`; the fields are %s' % [unknown[0], std.join(', ', known)];
  assert std.objectHasAll(args, 'name') && std.objectHasAll(args, 'from') : 'tools.command: set `name` and `from`';

  local start = std.get(args, 'start');
  local imports = std.get(args, 'imports', {});
  local program = 'bin/%s.wasm' % args.name;
  local glue =
    if !std.isArray(start) then start
    else std.join('\n', ['(module'] + ['(import "self" %s (func))' % std.escapeStringJson(it) for it in start] + [
      '(func (export "_start") %s))' % std.join(' ', std.mapWithIndex(function(i, _) 'call %d' % i, start)),
    ]);
  local step(tool, arguments) = { run: '/in/' + tool, args: [tool] + arguments };

  assize.derivation({
    name: args.name,
    mainProgram: program,
    inputs: { from: args.from, graft: stage0.graft } +
            if glue == null then {}
            else if std.isString(glue) then { wat: stage0.wat, files: stage0.files }
            else { wat: stage0.wat, glue: glue },
    stdin: if std.isString(glue) then { glue: glue } else {},
    steps: (
      if glue == null then []
      else if std.isString(glue) then [
        step('files', ['write', '--json-field', 'glue', '/build/glue.wat']),
        step('wat', ['/build/glue.wat', '/build/glue.wasm']),
      ]
      else [step('wat', ['/in/glue', '/build/glue.wasm'])]
    ) + [
      step(
        'graft',
        ['/in/from' + if std.objectHasAll(args, 'module') then '/' + args.module else '', '/out/' + program] +
        (if glue == null then [] else ['--add', '/build/glue.wasm']) +
        std.flatMap(function(name) ['--import', name, imports[name]], std.objectFields(imports)) +
        std.flatMap(function(host) ['--trap', host], std.get(args, 'traps', [])) +
        std.flatMap(function(pair) ['--replace'] + pair, std.get(args, 'replace', []))
      ),
    ],
  } + { [field]: args[field] for field in passed if std.objectHasAll(args, field) })
