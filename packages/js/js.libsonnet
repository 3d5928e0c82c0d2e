// JavaScript applications on QuickJS. docs/packaging/lock-files.md describes `app`.
function(assize, packages) {
  local js = self,
  local tools = packages.tools,
  local quickjs = packages.quickjs,
  local npm = import 'npm.libsonnet',
  local state = (import '../state/state.libsonnet')(assize, packages),

  // A directory with the `node_modules` for the packages at `roots`.
  local modules(name, lock, roots, ignoreScripts=[]) =
    local paths = [it for it in lock.closure(roots, ignoreScripts) if it != '' && !std.get(lock.entry(it), 'inBundle', false)];
    local input(i) = 'tarball%d' % i;
    local unpack(i, path) = { run: '/in/unpack', args: ['unpack', '/in/' + input(i), '/out/' + path, '--strip', '1'] };
    local fetch(path) = packages.sources.describe(assize.fetch(lock.tarball(path, ignoreScripts)), lock.component(path));
    local indices = std.range(0, std.length(paths) - 1);
    assize.derivation({
      name: name + '-modules',
      inputs: { unpack: packages.stage0.unpack, files: tools.files } +
              { [input(i)]: fetch(paths[i]) for i in indices },
      steps: [{ run: '/in/files', args: ['files', 'mkdir', '/out/node_modules'] }] + std.mapWithIndex(unpack, paths),
    }),

  // The engine, with system calls and hooks for modules. It shares most objects with `qjs`.
  host:: engine({}, []),
  // `extensions` maps the names of further C files to their directories.
  local engine(extensions, ldflags) =
    local cc = packages.cc { posix:: true, largeBuffers:: false };
    local src = tools.tree({ name: 'quickjs-patched', src: quickjs.src, patches: quickjs.patches });
    local files = ['dtoa.c', 'libregexp.c', 'libunicode.c'];
    local object(name, headers, flags, from=assize.source('host')) = cc.object({
      name: name,
      src: tools.select({ name: name, from: from, globs: [name + '.c'] }),
      file: name + '.c',
      headers: [src] + headers,
      flags: flags,
    });
    cc.program({
      name: 'host',
      objects: [object('host', [state.headers], []), object('engine', [], quickjs.flags), state.object] +
               cc.units({ name: 'quickjs', src: src, files: files, flags: quickjs.flags }) +
               [object(name, [], [], extensions[name]) for name in std.objectFields(extensions)],
      ldflags: ldflags,
    }),

  // The modules of Node.js.
  runtime::
    local lock = npm(import 'package-lock.json');
    tools.tree({
      name: 'js-runtime',
      src: assize.source('node'),
      add: { '.': modules('js-runtime', lock, ['']) },
    }),

  app(args):: assize.package {
    local this = self,
    local lock = npm(this.lock),
    local root = if this.src == null then lock.find(this.package) else '',
    local programs = std.get(lock.entry(root), 'bin', {}),
    local tree = modules(this.name, lock, [root] + std.map(lock.find, this.plugins), this.ignoreScripts),

    lock:: error 'js.app: set `lock`, the value of package-lock.json',
    package:: self.name,
    program:: self.name,
    plugins:: [],
    ignoreScripts:: [],
    src:: null,
    env:: {},

    version:: std.get(lock.entry(root), 'version', '0'),
    description:: 'The JavaScript application ' + self.package,
    archive:: if this.src == null then lock.tarball(root, this.ignoreScripts),
    updates:: 'npm:' + self.package,
    mainProgram:: 'bin/' + self.program,
    savesState:: true,
    build:: if this.savesState then state.add(this.name, wrapped, this.mainProgram, 'runtime/state') else wrapped,
    local wrapped = tools.wrap({
      name: this.name,
      mainProgram: this.mainProgram,
      add: {
        libexec: js.host,
        runtime: js.runtime,
        app:
          if this.src == null && this.patches == [] then tree
          else tools.tree({
            name: this.name + '-files',
            src: tree,
            patches: this.patches,
            add: { [if this.src != null then '.']: this.src },
          }),
      },
      programs:
        if programs == {} then error '`%s` has no program `%s`; it is a library' % [this.package, this.program]
        else if !std.objectHas(programs, this.program) then
          error '`%s` has no program `%s`; set `program` to one of: %s' %
                [this.package, this.program, std.join(', ', std.objectFields(programs))]
        else std.mapWithKey(function(name, script) {
          module: 'libexec/bin/host.wasm',
          args: ['/.node/start.js', std.join('/', std.filter(function(it) it != '', ['/.app', root, script]))],
          env: this.env,
          mounts: { '/.app': 'app', '/.node': 'runtime' },
        }, programs),
    }),
  } + args + {
    // Programs resolve `..` themselves, so they must know their real directory.
    local declared = if 'access' in super then super.access else {},
    access:: declared { env+: ['HOME', 'PWD'] },
  },

  // The command `node` for build scripts.
  local node = tools.wrap({
    name: 'node',
    add: {
      libexec: engine({ sandbox: assize.source('bundle') }, ['--wrap=JS_NewContext']),
      runtime: js.runtime,
      scripts: assize.source('bundle/node'),
    },
    programs: { node: { module: 'libexec/bin/host.wasm', args: ['/in/node/scripts/start.js'] } },
  }),
  bundle:: (import 'bundle/bundle.libsonnet')(assize, packages, node),

  // Fails if a lock file is misread, or if the runtime differs from Node.js.
  tests:: (import 'tests/tests.libsonnet')(assize, packages),
}
