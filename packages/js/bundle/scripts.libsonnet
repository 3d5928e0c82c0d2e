// Chooses a script of package.json, and translates it for the shell of a build.
// `project` has the `scripts`, `read(path)`, which returns null for a missing file, and the `lock` of bundle.libsonnet.
function(project, utilities)
  local split = import 'commands.libsonnet';
  local words(text) = [word for word in std.split(std.strReplace(text, '\n', ' '), ' ') if word != ''];
  local has(list, wanted) = std.any([std.member(list, item) for item in wanted]);
  local first(list) = (list + [null])[0];
  local scripts = project.scripts;

  local bundlers = words('ncc rollup webpack webpack-cli tsup tsdown rolldown vite parcel browserify microbundle rspack bun');
  local checkers = words(|||
    actionlint attw ava c8 cspell depcheck husky jasmine jest knip lefthook markdownlint markdownlint-cli2 mocha nyc
    publint simple-git-hooks tap tsd uvu vitest
  |||);
  // These change files only with one of the `fixing` arguments.
  local formatters = words('biome eslint oxlint prettier standard stylelint ts-standard xo');
  local fixing = words('--fix --write -w --apply --apply-unsafe');
  // These write a list of licences, which a finished bundle cannot contain. They need more of Node.js than we have.
  local listers = words('generate-license-file license-checker license-checker-rseidelsohn license-report');
  local interpreters = words('node tsx ts-node');
  local builtins = words(': . [ cd exit export set source unset for case esac fi done } wait');
  local keywords = words('if then else elif while until do ! {');

  // Commands that exist, but would not do what they do for the author. A script's children must not run them either.
  local refused = { [name]: '`%s` is another bundler, and only esbuild is supported' % name for name in bundlers } + {
    git: '`git` cannot run, because a source has no history',
    date: '`date` would give another time than in the original build',
    npm: '`npm` can only run the scripts of package.json, and only directly from one of them',
  };

  // A translation has the `text` for the shell, and `facts` about its commands, in their order.
  local fact(kind, detail, text) = { text: text, facts: [{ kind: kind, detail: detail }] };
  local join(separator, parts) =
    { text: std.join(separator, [part.text for part in parts]), facts: std.flattenArrays([part.facts for part in parts]) };
  local details(translation, kind) = [found.detail for found in translation.facts if found.kind == kind];
  local textOf(command) = std.join(' ', [word.text for word in command]);

  // Returns an option's text in a tsconfig.json, which can have comments.
  local compilerOption(file, name) =
    local blocks = std.split(std.join('', [
      line
      for padded in std.split(project.read(file, ''), '\n')
      for line in [std.stripChars(padded, ' \t\r')]
      if !std.startsWith(line, '//') && !std.startsWith(line, '/*')
    ]), '"%s"' % name);
    if std.length(blocks) > 1 then std.stripChars(std.split(std.strReplace(std.strReplace(blocks[1], '}', ','), '/*', ','), ',')[0], ' :"');

  local typescript(args, text) =
    local named = first([args[index + 1] for index in std.range(0, std.length(args) - 2) if std.member(words('-p --project -b --build'), args[index])]);
    local config = if named == null then 'tsconfig.json' else if std.endsWith(named, '.json') then named else named + '/tsconfig.json';
    local flag = first(std.find('--noemit', std.map(std.asciiLower, args)));
    local onlyChecks = if flag != null then args[flag + 1:flag + 2] != ['false'] else compilerOption(config, 'noEmit') == 'true';
    local version = std.map(std.parseInt, std.split(project.lock.version('typescript', '0.0'), '.')[:2]);
    if onlyChecks then fact('check', text, 'true')
    else if version >= [7, 0] then fact('refusal', '`%s` writes files, and TypeScript 7 is a native program' % text, '')
    // Checking types takes minutes on QuickJS, and does not change the output.
    else fact('compiler', compilerOption(config, 'outDir'), text + if version >= [5, 6] then ' --noCheck' else '');

  // Returns the text of a program's file, and of the files that it imports from the project.
  local withImports(file, depth=2) =
    local text = project.read(file, '');
    local directory = std.join('/', std.split(file, '/')[:-1] + ['']);
    local quoted = std.split(std.strReplace(text, '"', "'"), "'");
    local imported = [
      directory + quoted[index] + extension
      for index in std.range(1, std.length(quoted) - 1)
      if std.startsWith(quoted[index], '.') && std.any([std.endsWith(quoted[index - 1], lead) for lead in ['from ', 'import ', 'import(', 'require(']])
      for extension in ['', '.js']
    ];
    text + if depth == 0 then '' else std.join('\n', [withImports(path, depth - 1) for path in imported]);

  local program(files, text) =
    local code = std.join('\n', [withImports(file + extension) for file in files for extension in ['', '.js']]);
    local imports(name) = std.any([std.member(code, quote + name + quote) for quote in ['"', "'"]]);
    local other = first(std.filter(imports, bundlers + ['@vercel/ncc']));
    if imports('esbuild') || std.member(code, 'esbuild ') then fact('esbuild', code, text)
    else if other != null then fact('bundler', '`%s` uses `%s`, and only esbuild is supported' % [text, other], text)
    else fact('other', text, text);

  // Translates a command that starts no script.
  local simple(command) =
    local text = textOf(command), args = [word.value for word in command[1:]];
    local name = std.reverse(std.split(command[0].value, 'node_modules/.bin/'))[0];
    local isRedirected = std.any([std.member(word.text, '>') for word in command]) && !std.member(text, '/dev/null');
    local isCheck =
      std.member(checkers, name) || std.member(formatters, name) && !has(args, fixing) ||
      name == 'node' && has(args, ['--test', '--check']) || name == 'git' && has(args[:1], words('add diff status'));
    if isCheck && !isRedirected then fact('check', text, 'true')
    else if std.member(formatters, name) && has(args, fixing) then fact('formatter', text, text)
    else if std.objectHas(refused, name) then fact(if std.member(bundlers, name) then 'bundler' else 'refusal', refused[name], '')
    else if name == 'esbuild' then
      if std.any([std.startsWith(arg, '--watch') || std.startsWith(arg, '--serve') for arg in args]) then fact('endless', '`%s` never ends' % text, '')
      else fact('esbuild', text, text)
    else if name == 'tsc' || name == 'tsgo' then typescript(args, text)
    else if name == 'rimraf' && !std.member(text, '*') then fact('other', text, 'rm -rf ' + textOf([word for word in command[1:] if word.value[:1] != '-']))
    else if std.member(['sh', 'bash'], name) && args != [] && args[0][:1] != '-' then program(args[:1], 'shell-script ' + textOf(command[1:]))
    else if std.endsWith(name, '.sh') then program([name], 'shell-script ' + text)
    else if std.member(interpreters, name) then program([arg for arg in args if arg[:1] != '-'][:2], text)
    else if std.member(utilities + builtins, name) then fact('other', text, text)
    else if project.read(name) != null && std.member(name, '/') then program([name], text)
    else if project.lock.hasProgram(name) then fact('other', text, text)
    else fact('refusal', '`%s` may change the bundle, but `%s` is neither a shell utility nor in the lock file' % [text, name], '');

  // Returns the scripts that a pattern of npm-run-all selects.
  local matching(pattern) =
    local prefix = std.rstripChars(pattern, '*');
    if prefix == pattern then [pattern] else [
      name
      for name in std.objectFields(scripts)
      if std.startsWith(name, prefix) && (std.endsWith(pattern, '**') || !std.member(name[std.length(prefix):], ':'))
    ];

  // `callers` are the scripts that are running. Formatters are left out unless `hasBundled`.
  local translate(name, extra=[], callers=[], hasBundled=false) =
    local sequence(items, translateItem, hadBundled) = std.foldl(function(parts, item) parts + [
      translateItem(item, hadBundled || std.any([details(part, 'esbuild') != [] for part in parts])),
    ], items, []);

    local call(names, passed, bundled) =
      local all = join(' && ', sequence(names, function(callee, after) translate(callee, passed, callers + [name], after), bundled));
      all { text: if names == [] then 'true' else '{ %s; }' % all.text };

    local manager(command, bundled) =
      local tool = command[0].value, text = textOf(command);
      local separator = first(std.find('--', [word.value for word in command]) + [std.length(command)]);
      local own = [word.value for word in command[1:separator]], passed = command[separator + 1:];
      local plain = [arg for arg in own if arg[:1] != '-'];
      local known = words('-s --silent -q --quiet --if-present --run -p --parallel --serial --sequential -l --print-label');
      local unknown = [arg for arg in own if arg[:1] == '-' && !std.member(known, arg)];
      local names = if has(plain[:1], ['run', 'run-script']) then plain[1:] else plain;
      if tool == 'npm' && (plain == ['ci'] || plain == ['install'] || plain == ['i'] || plain == ['audit']) then fact('check', text, 'true')
      else if unknown != [] then fact('refusal', 'the option `%s` of `%s` is not supported' % [unknown[0], text], '')
      else if std.member(tool, 'run-') then call(std.flatMap(matching, plain), [], bundled)
      else if names != [] && std.objectHas(scripts, names[0]) && (tool != 'npm' || names != plain || names == ['test']) then
        call(names[:1], [{ text: std.escapeStringBash(arg) } for arg in names[1:]] + passed, bundled)
      else if std.member(own, '--if-present') then call([], [], bundled)
      else fact('refusal', '`%s` runs no script of package.json' % text, '');

    local one(command, bundled, hasMoved) =
      local head = command[0].value, next = [word.value for word in command[1:2]];
      local keep(count) = local rest = one(command[count:], bundled, hasMoved); rest { text: textOf(command[:count]) + ' ' + rest.text };
      local isAssignment = std.member(head, '=') && !std.member(std.split(head, '=')[0], '/');
      if command == [] then { text: '', facts: [] }
      else if std.member(keywords, head) then keep(1)
      // An assignment cannot stand before a group of commands.
      else if isAssignment then
        local rest = one(command[1:], bundled, hasMoved);
        if next == [] then keep(1) else rest { text: '(export %s; %s)' % [command[0].text, rest.text] }
      else if std.member(['cross-env', 'npx', 'env'], head) || std.member(words('-y --yes --no --no-install --'), head) then one(command[1:], bundled, hasMoved)
      else if head == 'npm' && next == ['exec'] then one(command[2:], bundled, hasMoved)
      else if std.member(words('npm yarn pnpm run-s run-p npm-run-all'), head) || head == 'node' && next == ['--run'] then
        if hasMoved then fact('refusal', '`%s` follows a `cd`; set `directory` to the project that bundles' % textOf(command), '')
        else manager(command, bundled)
      else
        local found = simple(command);
        if bundled && std.member(listers, head) then fact('check', textOf(command), 'true')
        // The author has committed the sources as the formatter has left them.
        else if details(found, 'formatter') != [] && !bundled then fact('check', found.text, 'true') else found;

    local body(event, bundled) =
      local commands = split(scripts[event] + if event == name then ' ' + textOf(extra) else '');
      local hasMoved(index) = std.any([word.value == 'cd' for command in commands[:index] for word in command.words[:1]]);
      local translated = join(' ', sequence(std.range(0, std.length(commands) - 1), function(index, after)
        local part = one(commands[index].words, after, hasMoved(index));
        part { text: part.text + ' ' + commands[index].operator }, bundled));
      translated { text: '(export npm_lifecycle_event=%s; %s\n)' % [std.escapeStringBash(event), translated.text] };

    if !std.objectHas(scripts, name) then fact('refusal', 'package.json has no script `%s`' % name, '')
    else if std.member(callers, name) then fact('refusal', 'the script `%s` runs itself' % name, '')
    else
      local events = [event for event in ['pre' + name, name, 'post' + name] if std.objectHas(scripts, event)];
      local all = join(' && ', sequence(events, body, hasBundled));
      all { facts: [{ kind: 'script', detail: event } for event in events] + all.facts };

  local translations = { [name]: translate(name) for name in std.objectFields(scripts) };
  local bundles(name) = std.any([details(translations[name], kind) != [] for kind in ['esbuild', 'bundler', 'endless']]);
  local ends(name) = details(translations[name], 'endless') == [] && !has(std.split(name, ':'), words('dev watch serve start test'));

  // The first usual name counts. Otherwise one script must bundle without the help of another, or run all that do.
  local choose() =
    local usual = [name for name in words('package bundle build dist compile') if std.objectHas(scripts, name) && bundles(name)];
    local candidates = [name for name in std.objectFields(scripts) if bundles(name) && ends(name)];
    local runs(name) = std.setInter(std.set(details(translations[name], 'script')), candidates);
    local direct = [name for name in candidates if runs(name) == [name]];
    local complete = [name for name in candidates if std.setDiff(direct, runs(name)) == []];
    if usual != [] then usual[0]
    else if std.length(direct) == 1 then direct[0]
    else if std.length(complete) == 1 then complete[0]
    else if candidates == [] then error 'js.bundle: no script of package.json runs esbuild; if one does so indirectly, set `script` to its name'
    else error 'js.bundle: several scripts of package.json bundle; set `script` to one or a list of: ' + std.join(', ', candidates);

  // Some projects compile with `build`, and bundle its output with another script.
  local withCompiler(name) =
    local reads(directory) = std.any([std.member(code, std.stripChars(directory, './') + '/') for code in details(translations[name], 'esbuild')]);
    local isNeeded =
      std.objectHas(scripts, 'build') && !bundles('build') && details(translations[name], 'compiler') == [] &&
      std.any([directory != null && directory != '' && reads(directory) for directory in details(translations.build, 'compiler')]);
    if isNeeded then ['build', name] else [name];

  {
    refused: refused,
    choose():: withCompiler(choose()),

    // Returns the shell's `text` for `npm ci` and these scripts, with what it has `leftOut`.
    plan(names)::
      local events = (if std.objectHas(scripts, 'install') then ['install'] else ['preinstall', 'postinstall']) + ['prepare'];
      // `prepare` often runs the build, which would then run twice.
      local hooks = [name for name in events if std.objectHas(scripts, name) && !bundles(name)];
      local all = join(' && ', [translate(name) for name in hooks + names]);
      local refusal = first(details(all, 'bundler') + details(all, 'endless') + details(all, 'refusal'));
      assert refusal == null : 'js.bundle: cannot run the script `%s`: %s' % [std.join('` and `', names), refusal];
      {
        text: all.text,
        leftOut: std.set(details(all, 'check')),
        callsBack: std.any([std.member(code, word) for code in details(all, 'esbuild') for word in ['plugins', 'context']]),
      },
  }
