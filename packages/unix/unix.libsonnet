// The common parts of packages for Unix software in C. README.md describes the fields.
function(assize, packages)
  local tools = packages.tools;
  local files(args) = { run: '/in/files', args: ['files'] + args };
  local words(text) = [word for word in std.split(std.strReplace(text, '\n', ' '), ' ') if word != ''];
  local defines(macros) = std.join('', ['#define %s %s\n' % [name, macros[name]] for name in std.objectFields(macros)]);
  local header(content) = if std.isString(content) then content else defines(content);
  local write(field, path) = files(['write', '--json-field', field, path]);
  local replace(from, to, pairs) =
    files(['substitute', '--in', from, '--out', to] + std.flattenArrays([['--replace'] + pair for pair in pairs]));

  local posix = packages.cc { posix:: true };
  local system = posix.library({
    name: 'unix',
    headers: assize.source('include'),
    objects: [
      posix.object({ name: 'unix', src: assize.source('src'), file: 'unix.c', flags: ['-D_GNU_SOURCE'] }),
    ],
  });

  local basic(package, list) = if std.get(package.cc, 'fullLibc', false) then [] else list;

  local package = assize.package {
    local this = self,

    only:: [],
    src:: packages.sources.unpack(this, this.only),
    copies:: {},
    edits:: {},
    config:: {},
    add:: {},
    generators:: {},
    generate:: [],
    tree:: assize.derivation({
      name: this.name + '-tree',
      inputs: this.generators {
        files: tools.files,
        src: tools.tree({ name: this.name + '-patched', src: this.src, patches: this.patches, add: this.add }),
      },
      stdin: { [path]: header(this.config[path]) for path in std.objectFields(this.config) },
      steps: [files(['copy', '/in/src/.', '/out'])] +
             [files(['copy', '/out/' + this.copies[to], '/out/' + to]) for to in std.objectFields(this.copies)] +
             [replace('/out/' + path, '/out/' + path, this.edits[path]) for path in std.objectFields(this.edits)] +
             [write(path, '/out/' + path) for path in std.objectFields(this.config)] +
             this.generate,
    }),

    setjmp:: false,
    cc:: posix { setjmp:: this.setjmp },
    exclude:: [],
    include:: [],
    dependencies:: [],
    objects:: this.cc.units({
      name: this.name,
      src: this.tree,
      files: this.files,
      exclude: this.exclude,
      include: this.include,
      dependencies: basic(this, [system]) + this.dependencies,
      flags: ['-D_GNU_SOURCE'] + basic(this, ['-include', 'unix.h']) + this.flags,
    }),
  };

  {
    library:: package {
      local this = self,
      build:: this.cc.library({
        name: if std.startsWith(this.name, 'lib') then this.name[3:] else this.name,
        objects: this.objects,
        headers: assize.derivation({
          name: this.name + '-headers',
          inputs: { files: tools.files, tree: this.tree },
          steps: [files(['copy'] + ['/in/tree/' + path for path in this.public] + ['/out/'])],
        }),
      }),
    },

    program:: package {
      local this = self,
      libraries:: [],
      executable:: this.cc.program({
        name: this.name,
        objects: this.objects,
        libraries: this.dependencies + this.libraries + basic(this, [system, 'c-printscan-long-double']),
      }),
      data:: {},
      build:: if this.data == {} then this.executable else tools.wrap({
        name: this.name,
        src: this.executable,
        add: { [path[1:]]: this.data[path] for path in std.objectFields(this.data) },
        programs: {
          [this.name]: {
            module: 'bin/%s.wasm' % this.name,
            mounts: { [path]: path[1:] for path in std.objectFields(this.data) },
          },
        },
      }),

      // A step of `test` that runs this program.
      run(args, stdout=null, stdin=null):: {
        run: '/in/package/bin/' + this.name + if this.data == {} then '.wasm' else '',
        args: [this.name] + args,
        cwd: '/build',
        [if stdout != null then 'stdout']: stdout,
        [if stdin != null then 'stdin']: stdin,
      },
      test(steps, texts={}, inputs={}):: assize.derivation({
        name: this.name + '-check',
        inputs: inputs { package: this, src: this.src, files: tools.files },
        stdin: texts,
        steps: [write(name, '/build/' + name) for name in std.objectFields(texts)] + steps,
      }),
    },

    configure:: (import 'configure.libsonnet')(assize, packages),
    check:: (import 'check.libsonnet')(assize, packages),

    // A copy of `src` with the patches `names` from `archive`, the `.debian.tar.xz` of a source package. Other sets
    // call this function, whereas `debianRevision` applies a whole series.
    withFixes(name, src, archive, names):: assize.derivation({
      name: name + '-fixed',
      inputs: {
        files: tools.files,
        src: std.get(src, 'unpatched', src),
        fixes: tools.unpack({ name: name + '-debian', archive: assize.fetch(archive), strip: 2, only: names }),
      },
      steps: [files(['copy', '/in/src/.', '/out']), files(['patch', '/out'] + ['/in/fixes/' + it for it in names])],
    }),

    // One tree with the files of all `trees`.
    merge(name, trees)::
      local numbers = std.range(0, std.length(trees) - 1);
      assize.derivation({
        name: name,
        inputs: { ['part%d' % i]: trees[i] for i in numbers } + { files: tools.files },
        steps: [files(['copy'] + ['/in/part%d/.' % i for i in numbers] + ['/out/'])],
      }),

    // The library, for a package that links its programs itself. It needs no flags, but other sets pass `ldflags`.
    system:: system,
    ldflags:: [],

    // Steps of `generate` and `test`.
    files:: files,
    equal(a, b):: files(['test-equal', a, b]),
    contains(file, texts):: replace(file, '/tmp/found', [[text, text] for text in texts]),
    step(package, args, stdout=null):: {
      run: '/in/%s/bin/%s.wasm' % [package, package],
      args: [package] + args,
      [if stdout != null then 'stdout']: stdout,
    },

    // `words('a b')` is `['a', 'b']`.
    words:: words,
    // `paths('src/%s.c', 'a b')` is `['src/a.c', 'src/b.c']`.
    paths(format, names):: [format % name for name in words(names)],
    // `have('A B')` is `{ HAVE_A: 1, HAVE_B: 1 }`.
    have(names):: { ['HAVE_' + name]: 1 for name in words(names) },
    defines:: defines,
    // The edits that fill in `@NAME@` in a template.
    fill(values):: [['@%s@' % name, std.toString(values[name])] for name in std.objectFields(values)],
  }
