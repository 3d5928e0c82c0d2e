// The Go toolchain. Its manual is docs/packaging/go.md.
function(assize, packages)
  local tools = packages.tools;
  local files(args) = { run: '/in/files', args: ['files'] + args };
  local version = '1.24.4';
  local outputsMax = 1024;
  local toolNames = ['asm', 'compile', 'link', 'pack', 'plan'];

  local archive = {
    debian: 'golang-1.24/golang-1.24_1.24.4.orig.tar.gz',
    hash: 'sha256:5a86a83a31f9fa81490b8c5420ac384fd3d95a3e71fba665c7b3f95d1dfef2b4',
  };
  local upstream(name, only) =
    packages.sources.unpack({ name: name, archive: archive }, only + ['!**/testdata/**', '!**/*_test.go']);

  // A directory that has the module in `PATH@VERSION`.
  local fetchModule(module, patches) =
    local name = '%(path)s@%(version)s' % module;
    local fetched = assize.fetch({ go: name, hash: module.hash });
    local inputs = { ['patch%d' % i]: patches[i] for i in std.range(0, std.length(patches) - 1) };
    if patches == [] then fetched else assize.derivation({
      name: 'go-module-patched',
      inputs: inputs { files: tools.files, src: fetched },
      steps: [
        files(['copy', '/in/src/.', '/out']),
        files(['patch', '/out/' + name] + std.makeArray(std.length(patches), function(i) '/in/patch%d' % i)),
      ],
    });

  // The linked modules whose files are in `src`. The planner lists all modules in the text for `go version -m`, where
  // only the fetched ones have a hash.
  local copiedModules(link) = [
    { purl: if origin[1] == '(devel)' then 'pkg:generic/' + required[0] else 'pkg:golang/%s@%s' % origin[:2] }
    for entry in std.split(link.texts.importcfg, @'\ndep\t')[1:]
    for lines in [[std.split(it, @'\t') for it in std.split(entry, @'\n')]]
    for required in [lines[0]]
    for origin in [if std.length(lines) > 1 && lines[1][0] == '=>' then lines[1][1:] else required]
    if origin[2] == ''
  ];

  local defaults = {
    directory: '.',
    package: '.',
    os: 'wasip1',
    arch: 'wasm',
    tags: [],
    ldflags: [],
    env: {},
    modulePatches: {},
    system: true,
  };
  local suffixOf(target) = if target.arch == 'wasm' then '.wasm' else if target.os == 'windows' then '.exe' else '';
  local passedOn = ['description', 'version', 'access', 'limits'];
  local only(args, fields) = { [it]: args[it] for it in fields if std.objectHasAll(args, it) };

  {
    local go = self,

    version:: version,
    archive:: archive,

    // Each tool is a module, or the file `module` of a derivation.
    toolchain:: {
      [name]: {
        input: assize.fetch({ name: file } + (import 'files.json')[file]) {
          prebuilt:: "Compiled by the Assize project with Debian's Go; `assize bootstrap go` repeats that",
        },
        module: '',
      }
      for name in toolNames
      for file in ['go-%s-%s.wasm' % [name, version]]
    },

    // The sources of the standard library.
    goroot:: tools.tree({
      name: 'go-root',
      src: upstream('go-std', ['src/**', 'lib/time/zoneinfo.zip', 'VERSION', '!src/cmd/**']),
      add: { '.': assize.source('generated') },
    }),
    // The sources of the toolchain: the module `cmd`, in `src/cmd`.
    cmd:: tools.tree({
      name: 'go-cmd',
      src: upstream('go-cmd-upstream', ['src/cmd/**']),
      add: { 'src/cmd/plan': assize.source('plan') },
    }),
    // The headers for assembly.
    include:: assize.derivation({
      name: 'go-include',
      inputs: { files: tools.files, goroot: go.goroot },
      steps: [files(['select', '/in/goroot/src/runtime', '/out', 'textflag.h', 'funcdata.h', 'asm_*.h'])],
    }),

    local step(command) =
      { run: '/in/%s%s' % [command[0], go.toolchain[command[0]].module], args: command },

    local plan(args, command, inputs) = std.parseJson(assize.read(assize.derivation({
      name: '%s-go-%s' % [args.name, command],
      inputs: inputs { plan: go.toolchain.plan.input },
      env: args.target,
      stdin: { directory: args.directory } + if command == 'packages' then only(args, ['package', 'tags']) else {},
      steps: [step(['plan', command]) { stdout: '/out/plan.json' }],
    }), 'plan.json')),

    local modules(args) =
      local all = plan(args, 'modules', { src: args.src });
      local unknown = std.setDiff(std.objectFields(args.modulePatches), std.set([it.path for it in all]));
      assert unknown == [] : 'go.program: `modulePatches` names `%s`, which is not a fetched module' % unknown[0];
      { [it.input]: fetchModule(it, std.get(args.modulePatches, it.path, [])) for it in all },

    // The fields that the derivations of packages and of the link have in common.
    local recipe(args, unit, imports) = {
      // The default, 100, spends much of the time on garbage. A module has at most 4 GiB of memory.
      env: { GOGC: '400', GOMEMLIMIT: '3GiB' } + args.target,
      inputs: { [it]: go.toolchain[it].input for it in unit.tools } + { files: tools.files } +
              { ['p%d' % i]: imports[i] for i in std.range(0, std.length(imports) - 1) },
      stdin: unit.texts,
      steps: [files(['write', '--json-field', it, '/build/' + it]) for it in std.objectFields(unit.texts)],
    } + only(args, ['limits']),

    // The derivation of the link, without the fields that need no plan.
    local link(args, file) =
      local goroot =
        if args.system && args.os == 'wasip1' then (import '../system/system.libsonnet').go(packages.unix, go.goroot)
        else go.goroot;
      local roots = modules(args) + { src: args.src, goroot: goroot };
      local planned = plan(args, 'packages', roots);
      local units = std.mapWithIndex(function(i, it) it { index: i }, planned.packages);
      // A package of the project gets only its own files, so that a change does not rebuild the others.
      local parts = [
        tools.split({
          name: 'go-files',
          from: args.src,
          parts: { ['p%d' % it.index]: it.globs for it in units[first:first + outputsMax] if it.globs != null },
        })
        for first in std.range(0, std.length(units) - 1)[::outputsMax]
      ];
      local source(unit) =
        if unit.globs == null then roots[unit.input] else parts[std.floor(unit.index / outputsMax)]['p%d' % unit.index];
      local built = [
        assize.derivation(recipe(args, unit, [built[i].api for i in unit.imports]) + {
          name: unit.name,
          outputs: ['out', 'api'],
          inputs+: { src: source(unit), [if std.member(unit.tools, 'asm') then 'include']: go.include },
          steps+: std.map(step, unit.commands),
        })
        for unit in units
      ];
      local imports = planned.link.imports;
      local main = imports[std.length(imports) - 1];
      local declared = { billOfMaterials:: { components: copiedModules(planned.link) } };
      recipe(args, planned.link, [if i == main then built[i].out + declared else built[i].out for i in imports]) + {
        steps+: [
          files(['mkdir', '/out/bin']),
          step(
            planned.link.commands[0] + args.ldflags +
            ['-o', '/out/' + file, '/in/p%d/package.a' % (std.length(imports) - 1)]
          ),
        ],
      },

    // Returns the program `/out/bin/<name>`. Listing it fetches nothing.
    program(given)::
      local unknown = std.setDiff(
        std.objectFieldsAll(given), std.set(std.objectFields(defaults) + passedOn + ['name', 'src'])
      );
      assert unknown == [] : 'go.program: unknown field `%s`' % unknown[0];
      assert std.objectHasAll(given, 'name') && std.objectHasAll(given, 'src') : 'go.program: set `name` and `src`';
      local args = defaults + given + { target: self.env { GOOS: args.os, GOARCH: args.arch } };
      local file = 'bin/' + args.name + suffixOf(args);
      local linked = link(args, file);
      assize.derivation(
        { [it]: linked[it] for it in ['env', 'inputs', 'stdin', 'steps'] } + only(args, ['name'] + passedOn) +
        // Go resolves `..` itself, so a program must know its real directory.
        if args.os == 'wasip1' then { mainProgram: file, access+: { env+: ['PWD'] } } else { executable: [file] }
      ),

    // Returns one output with `NAME-OS-ARCH` for each of `targets`.
    release(given)::
      local targets = std.get(given, 'targets', ['%s/%s' % [os, arch] for os in ['linux', 'darwin', 'windows'] for arch in ['amd64', 'arm64']]);
      assert targets != [] && std.all([std.length(std.split(it, '/')) == 2 for it in targets]) && !('os' in given || 'arch' in given) :
             "go.release: name the systems in `targets`, as in ['linux/amd64']";
      local all = [{ os: it[0], arch: it[1] } for target in std.set(targets) for it in [std.split(target, '/')]];
      local input(target) = '%(os)s-%(arch)s' % target;
      local file(target) = '%s-%s%s' % [given.name, input(target), suffixOf(target)];
      local common = { [it]: given[it] for it in std.objectFieldsAll(given) if it != 'targets' };
      assize.derivation(only(given, ['name', 'description', 'version']) {
        inputs: { [input(it)]: go.program(common + it) for it in all } + { files: tools.files },
        steps: [files(['copy', '/in/%s/bin/%s%s' % [input(it), given.name, suffixOf(it)], '/out/' + file(it)]) for it in all],
        executable: std.map(file, all),
      } + if !std.member(targets, 'wasip1/wasm') then {} else {
        mainProgram: file({ os: 'wasip1', arch: 'wasm' }),
        access: std.get(given, 'access', {}) { env+: ['PWD'] },
      }),

    // The same functions, with tools that `toolchain` has built.
    next:: go {
      toolchain:: {
        [name]: {
          input: go.program({ name: name, src: go.cmd, directory: 'src/cmd', package: './' + name, system: false }),
          module: '/bin/%s.wasm' % name,
        }
        for name in toolNames
      },
    },

    // A native Go installation with these sources, from which `rebuild` makes the pinned tools.
    bootstrap::
      local deb = assize.fetch({
        debian: 'golang-1.24/golang-1.24-go_%s-1_amd64.deb' % version,
        hash: 'sha256:93c6c109bbc0f1d55523282a16739d10634499c04f6d066a6aa58b67b687a44f',
      });
      local programs = ['bin/go'] + ['pkg/tool/linux_amd64/' + it for it in ['asm', 'compile', 'link']];
      local native = tools.unpack({
        name: 'go-native',
        archive: tools.unpack({ name: 'go-deb', archive: deb }),
        file: 'data.tar.xz',
        strip: 3,
        only: programs + ['src/time/tzdata/zzipdata.go'],
      });
      assize.derivation({
        name: 'go-bootstrap',
        inputs: { files: tools.files, native: native, goroot: go.goroot, cmd: go.cmd, include: go.include },
        steps: [
          files(['copy', '/in/goroot/.', '/in/cmd/.', '/in/native/.', '/out']),
          files(['copy', '/in/include', '/out/pkg/include']),
        ],
        executable: programs,
      }),

    checks:: (import 'checks.libsonnet')(assize, packages, go),
  }
