// The base of a Python project with extension modules, built from its source distribution.
function(assize, packages) {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  local stem = '%s-%s' % [std.strReplace(this.name, '-', '_'), this.version],

  name:: error 'project: set `name`, as on PyPI',
  version:: error 'project: set `version`',
  license:: error 'project: set `license`',
  hash:: error 'project: set `hash`, that of the source distribution',
  // Maps the full names of the extension modules to their objects.
  modules:: error 'project: set `modules`',
  // The libraries to link with, including indirect ones.
  libraries:: [],

  only:: [],
  src:: packages.sources.of(this, tools.unpack({
    name: this.name + '-source',
    archive: assize.fetch({ pypi: '%s@%s' % [this.name, this.version], file: stem + '.tar.gz', hash: this.hash }),
    strip: 1,
    only: this.only,
  })),
  // These fields change `src` into `tree`, as in `unix.library`.
  patches:: [],
  add:: {},
  edits:: {},
  tree:: (unix.library + { [it]: this[it] for it in ['name', 'src', 'patches', 'add', 'edits'] }).tree,

  cc:: packages.cc,
  flags:: [],
  include:: [],
  dependencies:: self.libraries,
  // Compiles files of `tree`.
  units(files):: this.cc.units({
    name: this.name,
    src: this.tree,
    files: files,
    include: this.include,
    flags: ['-DNDEBUG', '-fno-strict-overflow'] + this.flags,
    dependencies: [packages.python] + this.dependencies,
  }),

  // Maps directories of `tree` to globs of the files in them that belong in site-packages.
  install:: error 'project: set `install`',
  installed:: assize.derivation({
    name: this.name + '-installed',
    inputs: { files: tools.files, tree: this.tree },
    steps: [
      unix.files(['select', '/in/tree/' + directory, '/out'] + this.install[directory])
      for directory in std.objectFields(this.install)
    ],
  }),
  // Edits of the installed files. Unlike `edits`, they repeat no compilation.
  laterEdits:: {},
  licenseFiles:: ['LICENSE*'],
  // The contents of site-packages.
  files:: unix.library {
    local info = '/out/%s.dist-info' % stem,
    name:: this.name + '-files',
    src:: this.installed,
    edits:: this.laterEdits,
    generators:: { tree: this.tree },
    generate:: [
      unix.files(['select', '/in/tree', info + '/licenses'] + this.licenseFiles),
      unix.files(['copy', '/in/tree/PKG-INFO', info + '/METADATA']),
    ],
  }.tree,

  // The edits that add a parameter to functions. Python passes two arguments to every method and getter, and
  // WebAssembly traps if the function has only one.
  addParameter(format, names):: [[it, it + ', void *unused'] for it in unix.paths(format, names)],
}
