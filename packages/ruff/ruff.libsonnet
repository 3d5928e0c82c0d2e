function(assize, packages) (import '../rust/crate.libsonnet')(assize, packages) {
  local this = self,

  name:: 'ruff',
  // Later versions need a newer compiler.
  version:: '0.16.4',
  description:: 'Checks and formats Python code',
  license:: 'MIT',
  homepage:: 'https://docs.astral.sh/ruff/',
  access+:: { config: ['.git', '.gitignore', '.ignore', '.ruff.toml', 'pyproject.toml', 'ruff.toml'] },
  hash:: 'sha256:da297e3a47c667af3d01f39dde510ebd5cb1952ccff5d72ab141c319cc9efc0f',
  patches:: [assize.source('lock.patch'), assize.source('wasi.patch')],
  // Large crates that run once or rarely. Optimizing them would add minutes to the build.
  unoptimized:: [
    'clap_builder',
    'clap_complete',
    'jiff',
    'libcst',
    'pep508_rs',
    'pyproject-toml',
    'ruff',
    'ruff_workspace',
    'salsa',
    'toml',
  ],
  substitutions+:: {
    'Cargo.toml'+: [
      ['\n[package]\n', '\n[profile.assize.package.%s]\nopt-level = 0\n\n[package]\n' % name]
      for name in this.unoptimized
    ],
  },
  cargo:: {
    overrides: {
      ignore: { patches: [assize.source('../rust/ignore.patch')] },
      // The script would link a prebuilt object that switches stacks. Without it, the stack does not grow.
      psm: { script: false },
      stacker: { script: false },
      ruff_graph: { patches: [assize.source('graph.patch')] },
      ruff_linter: { patches: [assize.source('linter.patch')] },
    },
  },
  local expect(name, fields) = packages.tools.expect({ name: 'ruff-check-' + name, tool: this } + fields),
  check:: {
    lint: expect('lint', {
      inputs: { src: this.src },
      cwd: '/in/src/resources/test/fixtures',
      args: ['check', '--isolated', '--cache-dir=/build', '--select=E,F,I', '--output-format=concise', '--exit-zero'],
      contains: [
        'cache_remove_old_files/source.py:4:22: F822 Undefined name `b` in `__all__`\n',
        '\nunformatted.ipynb:cell 1:1:1: I001',
        'Found 10 errors.',
      ],
    }),
    fix: expect('fix', {
      args: ['check', '--select=F,I', '--fix', '-'],
      stdin: 'import sys, re, os\nprint(sys.argv, os.sep)\n',
      contains: ['import os\nimport sys\n\nprint('],
    }),
    format: expect('format', {
      args: ['format', '-'],
      stdin: "def f(a,b = {'x':1},):return a**2",
      contains: ['def f(\n    a,\n    b={"x": 1},\n):\n    return a**2\n'],
    }),
  },
}
