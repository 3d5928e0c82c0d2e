// CPython with scientific packages. README.md describes how they are built.
function(assize, packages) packages.python.plain {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  local uv = (import '../uv.libsonnet')(assize, importstr 'uv.lock', this.version),
  local projects = [
    // The lock file has the dependencies of each project.
    assert uv.find(it.name).version == it.version :
           'science/uv.lock has %s %s, but its recipe has %s' % [it.name, uv.find(it.name).version, it.version];
    it
    for it in std.objectValues(this.projects)
  ],

  name:: 'python-science',
  description:: 'Runs Python programs with numpy, pandas, scipy, scikit-learn, matplotlib and lxml',
  // MPL-2.0 is the only further license of the pure packages. Each directory `*.dist-info` has its package's texts.
  license:: std.join(' AND ', std.set(['MPL-2.0'] + std.flatMap(
    function(it) std.split(it.license, ' AND '),
    [packages.python] + projects + [it for project in projects for it in project.libraries if !std.isString(it)],
  ))),
  patches+:: [assize.source('patches/python.patch')],

  // The packages with extension modules.
  projects:: {
    contourpy: (import 'contourpy.libsonnet')(assize, packages),
    kiwisolver: (import 'kiwisolver.libsonnet')(assize, packages),
    lxml: (import 'lxml.libsonnet')(assize, packages),
    matplotlib: (import 'matplotlib.libsonnet')(assize, packages),
    numpy: (import 'numpy.libsonnet')(assize, packages),
    pandas: (import 'pandas.libsonnet')(assize, packages, self.numpy),
    pillow: (import 'pillow.libsonnet')(assize, packages),
    regex: (import 'regex.libsonnet')(assize, packages),
    'scikit-learn': (import 'scikit-learn.libsonnet')(assize, packages, self.numpy, self.scipy),
    scipy: (import 'scipy.libsonnet')(assize, packages, self.numpy),
    statsmodels: (import 'statsmodels.libsonnet')(assize, packages, self.numpy, self.scipy),
  },
  provides:: std.objectFields(this.projects),
  extensions+:: {
    [name]: this.isolate(name, project.modules[name])
    for project in projects
    for name in std.objectFields(project.modules)
  },
  local oneThread = packages.cc.library({
    name: 'one-thread',
    objects: [packages.cc.object({ name: 'one-thread', src: assize.source('src'), file: 'one_thread.c' })],
  }),
  extensionLibraries+:: [oneThread] + std.flatMap(function(it) it.libraries, projects),
  // The linker only warns if a function is declared with the wrong type, but a call would trap.
  ldflags+:: ['--fatal-warnings'],

  // The files of the pure packages that a requirement needs.
  local wheels(requirement) = {
    [it.name]: tools.unpack({
      name: it.name,
      archive: packages.sources.describe(
        assize.fetch(uv.wheel(it, pure=['markupsafe', 'pyyaml'])), { license: std.get(import '../licenses.json', it.name) }
      ),
      only: ['!**/*.so', '!**/tests/**'],
    })
    for it in std.objectValues(uv.closure([requirement]))
    if !std.member(this.provides + ['python-science'], it.name)
  },
  local pure = unix.library {
    name:: 'python-science-wheels',
    src:: unix.merge(self.name, std.objectValues(wheels('python-science'))),
    patches:: [assize.source('patches/threadpoolctl.patch')],
    add:: {
      'mmap.py': assize.source('mmap.py'),
      // joblib and scikit-learn import many parts of it, even to work in one process.
      multiprocessing: assize.derivation({
        name: 'multiprocessing',
        inputs: { files: tools.files, src: this.src },
        steps: [unix.files(['copy', '/in/src/Lib/multiprocessing/.', '/out'])],
      }),
      'multiprocessing/_one_process.py': assize.source('../site/multiprocessing.py'),
    },
    edits:: {
      'multiprocessing/__init__.py': [
        ['SUBDEBUG = 5', 'from ._one_process import Lock, Manager, Pool, RLock\nSUBDEBUG = 5'],
      ],
    },
  }.tree,
  local compile(tree) = packages.frozen.python.plain.withBytecode(tree, this.sitePackages),
  site:: unix.merge('python-science-site', [super.site] + std.map(compile, [pure] + [it.files for it in projects])),

  local check(tool, scripts) = tools.expect({
    name: 'python-science-check',
    tool: tool,
    args: ['-c', 'import ' + std.join(', ', scripts) + '; print("packages passed")'],
    inputs: { checks: assize.source('tests'), tests: assize.source('../tests/interpreter') },
    env: { MPLCONFIGDIR: '/tmp', PYTHONPATH: '/in/tests:/in/checks' },
    cwd: '/in/tests',
    contains: ['Python %s passed' % tool.version, 'packages passed'],
  }),
  check:: check(this, ['check'] + unix.paths('check_%s', 'kiwisolver lxml pillow regex wasi')),

  // This package with pytest, and with the tests of the Meson projects.
  withTests:: this {
    local all = wheels('python-science[test]'),
    local pytest = unix.merge('pytest', [all[it] for it in std.objectFields(all) if !(it in wheels('python-science'))]),
    site:: unix.merge(
      'python-science-tests',
      [super.site, compile(pytest)] + [it.testFiles for it in projects if 'testFiles' in it],
    ),
  },
  tests:: tools.expect({
    name: 'python-science-tests',
    tool: this.withTests,
    args: ['/in/script'],
    inputs: { script: assize.source('tests/upstream.py') },
    env: { MPLCONFIGDIR: '/tmp' },
    cwd: '/tmp',
    contains: [' passed'],
  }),

  fromWheel:: (import 'wheel/wheel.libsonnet')(assize, packages, function(it) check(it, ['check'])),

  // docs/packaging/examples/figure.md describes this example.
  example:: assize.run({
    name: 'figure',
    description: 'a figure by numpy, scipy and matplotlib',
    tool: this,
    args: ['/in/script'],
    inputs: { script: assize.source('figure.py') },
    env: { MPLCONFIGDIR: '/tmp' },
  }),
}
