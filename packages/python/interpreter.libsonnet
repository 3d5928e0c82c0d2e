// The base of the Python packages. docs/packaging/lock-files.md describes `app`.
function(assize, packages) assize.package {
  local python = self,
  local series = std.split(python.version, '.')[:2],
  local tools = packages.tools,
  local state = (import '../state/state.libsonnet')(assize, packages),

  // The files of the package by their paths. They include `libexec/python.wasm`.
  files:: error 'python: set `files`',
  // The packages with machine code that are part of the module.
  provides:: [],
  // Whether the module has the main function of state/.
  savesState:: false,
  // Further names of the command, for scripts in builds.
  aliases:: [],
  // The contents of the directory `sitePackages`.
  site:: assize.source('site'),
  sitePackages:: '/usr/local/lib/python%s.%s/site-packages' % series,
  wrapper:: {
    module: 'libexec/python.wasm',
    args: [],
    // A home directory must exist, also in a build. Caches are read-only, so that none ends up among the user's files.
    env: { HOME: python.sitePackages, XDG_CACHE_HOME: python.sitePackages + '/.cache', MPLCONFIGDIR: self.XDG_CACHE_HOME },
    mounts: { [python.sitePackages]: 'site' },
  },

  access:: { env: ['HOME'] },
  homepage:: 'https://www.python.org/',
  mainProgram:: 'bin/' + self.name,
  local wrapped = tools.wrap({
    name: python.name,
    add: python.files { site: python.site },
    programs: { [it]: python.wrapper for it in std.set([python.name] + python.aliases) },
  }),
  build::
    if !python.savesState then wrapped
    else state.add(python.name, wrapped, 'bin/' + python.name, 'lib/python%s.%s/python.state' % series),

  app(args):: assize.package {
    local this = self,
    local uv = (import 'uv.libsonnet')(assize, this.lock, this.python.version),
    local root = uv.find(this.package),
    local isProject = this.src != null,
    local requirement = this.package + if this.extras == [] then '' else '[%s]' % std.join(',', this.extras),
    local wheels = {
      ['wheel-' + it.name]: packages.sources.describe(assize.fetch(uv.wheel(it, this.pure)), { license: std.get(this.licenses, it.name) })
      for it in std.objectValues(uv.closure([requirement] + this.plugins, this.python.provides))
      if !isProject || it.name != root.name
    },

    python:: python,
    lock:: error 'python.app: set `lock`, the text of uv.lock',
    package:: self.name,
    program:: self.name,
    extras:: [],
    plugins:: [],
    // These packages fall back to Python code if their extension modules are missing.
    pure:: ['markupsafe', 'pyyaml', 'watchdog'],
    // A lock file has no licences.
    licenses:: import 'licenses.json',
    src:: null,
    env:: {},

    version:: std.get(root, 'version', '0'),
    description:: 'The Python application ' + self.package,
    archive:: if !isProject then uv.wheel(root, this.pure),
    updates:: 'pypi:' + self.package,
    prebuilt:: if std.get(self.python, 'prebuilt') != null then
      'Runs on the package `%s`, whose module is prebuilt' % self.python.name,
    mainProgram:: 'bin/' + self.program,
    savesState:: self.python.savesState,
    build::
      if !this.savesState then installed
      else state.add(this.name, installed, this.mainProgram, 'app/%s.state' % this.mainProgram, runs=2),
    local installed = assize.derivation({
      name: this.name,
      mainProgram: this.mainProgram,
      inputs: wheels {
        files: tools.files,
        unpack: packages.stage0.unpack,
        python: std.get(this.python, 'bare', this.python),
        install: assize.source('install.py'),
        [if isProject then 'src']: this.src,
      } + { ['patch%d' % i]: this.patches[i] for i in std.range(0, std.length(this.patches) - 1) },
      stdin: {
        package: root.name,
        version: this.version,
        program: this.program,
        wrapper: this.python.wrapper { env+: this.env },
      },
      steps:
        local files(args) = { run: '/in/files', args: ['files'] + args };
        [files(['copy', '/in/python/.', '/out']), files(['remove', '/out/bin'])] +
        std.flatMap(function(input) [
          { run: '/in/unpack', args: ['unpack', '/in/' + input, '/build/' + input, '--only', '!**/*.so'] },
          files(['copy', '/build/%s/.' % input, '/out/app/lib/']),
        ], std.objectFields(wheels)) +
        [files(['patch', '/out/app/lib', '/in/patch%d' % i]) for i in std.range(0, std.length(this.patches) - 1)] +
        [{ run: '/in/python/' + this.python.mainProgram, args: ['python', '/in/install'] }],
    }),
  } + args + {
    // Programs resolve `..` themselves, so they must know their real directory.
    local declared = if 'access' in super then super.access else {},
    access:: declared { env+: ['HOME', 'PWD'] },
  },
}
