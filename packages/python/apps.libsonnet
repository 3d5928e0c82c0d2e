// The Python applications of the set. They share uv.lock.
function(assize, packages)
  local tools = packages.tools;
  local docs = { docs: assize.source('tests/docs') };
  local findings = { inputs: { findings: assize.source('tests/findings') }, env: { PYTHONPATH: '/in/findings' } };
  // `expected` has the arguments of `tools.expect`.
  local app(name, fields) = packages.python.app({
    local this = self,
    name:: name,
    lock:: importstr 'uv.lock',
    runsOn:: 'python',
    check:: tools.expect({ name: this.name + '-check', tool: this } + this.expected),
  } + fields);
  {
    black: app('black', {
      access:: { config: ['.git', '.gitignore', '.hg', 'pyproject.toml'] },
      description:: 'Formats Python code',
      license:: 'MIT',
      homepage:: 'https://black.readthedocs.io/',
      expected:: {
        // Several files take another path through the program than one file does.
        args: ['--diff', '/in/a/a.py', '/in/b/b.py'],
        inputs: {
          a: tools.write({ name: 'a', file: 'a.py', text: "def f(a,b = 2 ,*c)->int :\n  return {'a':a}\n" }),
          b: tools.write({ name: 'b', file: 'b.py', text: 'x=( 1, )\n' }),
        },
        contains: ['+def f(a, b=2, *c) -> int:\n+    return {"a": a}\n', '+x = (1,)\n'],
      },
    }),
    codespell: app('codespell', {
      patches:: [assize.source('patches/codespell.patch')],
      description:: 'Finds and corrects common misspellings',
      license:: 'GPL-2.0-only AND CC-BY-SA-3.0',
      homepage:: 'https://github.com/codespell-project/codespell',
      expected:: findings { args: ['-'], stdin: 'We recieve it.\n', contains: ['recieve ==> receive'] },
    }),
    csvsql: app('csvsql', {
      package:: 'csvkit',
      patches:: [assize.source('patches/csvkit.patch'), assize.source('patches/xlrd.patch')],
      description:: 'Queries CSV files with SQL; also has csvcut, csvlook, csvstat, in2csv and more',
      license:: 'MIT',
      homepage:: 'https://csvkit.readthedocs.io/',
      expected:: {
        args: ['--query', 'select port, sum(tons) as total from stdin group by port'],
        stdin: 'port,tons\nKiel,2\nOslo,5\nKiel,7\n',
        contains: ['port,total\nKiel,9', 'Oslo,5'],
      },
    }),
    isort: app('isort', {
      access:: { config: ['.editorconfig', '.git', '.hg', '.isort.cfg', 'pyproject.toml', 'setup.cfg', 'tox.ini'] },
      description:: 'Sorts the imports in Python code',
      license:: 'MIT',
      homepage:: 'https://isort.readthedocs.io/',
      expected:: {
        args: ['-'],
        stdin: 'import yaml\nfrom os import sep, path\nimport sys\n',
        contains: ['import sys\nfrom os import path, sep\n\nimport yaml\n'],
      },
    }),
    mdformat: app('mdformat', {
      access:: { config: ['.mdformat.toml'] },
      description:: 'Formats Markdown files',
      license:: 'MIT',
      homepage:: 'https://mdformat.readthedocs.io/',
      expected:: { args: ['-'], stdin: 'Tides\n=====\n* high\n*   low\n', contains: ['# Tides\n\n- high\n- low\n'] },
    }),
    mkdocs: app('mkdocs', {
      description:: 'Builds a documentation site from Markdown files',
      license:: 'BSD-2-Clause AND Apache-2.0 AND MIT AND MPL-1.1 AND OFL-1.1',
      homepage:: 'https://www.mkdocs.org/',
      expected:: {
        args: ['build', '--strict', '--site-dir', '/out/site'],
        inputs: docs,
        cwd: '/in/docs',
        file: '/out/site/index.html',
        contains: ['<title>Harbour</title>', '<h1 id="tides">Tides</h1>', 'See the <a href="table/">table</a>'],
      },
    }),
    pycodestyle: app('pycodestyle', {
      access:: { config: ['setup.cfg', 'tox.ini'] },
      description:: 'Checks the style of Python code',
      license:: 'MIT',
      homepage:: 'https://pycodestyle.pycqa.org/',
      expected:: findings { args: ['-'], stdin: 'x=1\n', contains: ['stdin:1:2: E225 missing whitespace'] },
    }),
    pyflakes: app('pyflakes', {
      description:: 'Finds mistakes in Python code',
      license:: 'MIT',
      homepage:: 'https://github.com/PyCQA/pyflakes',
      expected:: findings {
        stdin: 'import os\nprint(x)\n',
        contains: ["1:1: 'os' imported but unused", "2:7: undefined name 'x'"],
      },
    }),
    pygmentize: app('pygmentize', {
      package:: 'pygments',
      description:: 'Highlights source code for terminals, HTML and LaTeX',
      license:: 'BSD-2-Clause',
      homepage:: 'https://pygments.org/',
      expected:: {
        args: ['-l', 'rust', '-f', 'html'],
        stdin: 'fn main() {}\n',
        contains: ['<span class="k">fn</span>', '<span class="nf">main</span>'],
      },
    }),
    rst2html: app('rst2html', {
      package:: 'docutils',
      description:: 'Converts reStructuredText to HTML; also has rst2man and rst2latex',
      license:: 'LicenseRef-Public-Domain AND BSD-2-Clause AND BSD-3-Clause',
      homepage:: 'https://docutils.sourceforge.io/',
      expected:: { stdin: 'Tides\n=====\n\n*High* water\n', contains: ['<title>Tides</title>', '<em>High</em> water'] },
    }),
    sphinx: app('sphinx', {
      program:: 'sphinx-build',
      description:: 'Builds documentation from reStructuredText and Python code (sphinx-build)',
      license:: 'BSD-2-Clause',
      homepage:: 'https://www.sphinx-doc.org/',
      expected:: {
        args: ['--fail-on-warning', '--doctree-dir', '/tmp/trees', '/in/docs', '/out/site'],
        inputs: docs,
        file: '/out/site/index.html',
        contains: ['href="#textwrap.dedent"', 'Remove any common leading whitespace', '<span class="nn">moon</span>'],
      },
    }),
    sqlfluff: app('sqlfluff', {
      access:: { config: ['.sqlfluff*', 'pep8.ini', 'pyproject.toml', 'setup.cfg', 'tox.ini'] },
      // The wheel of `regex` has the rest of that package, so uv.lock must have the same version.
      local regex = (import 'science/regex.libsonnet')(assize, packages),
      python:: packages.python { extensions+:: { 'regex._regex': { src: regex.tree, files: ['src/*.c'] } } },
      pure+:: ['regex'],
      patches:: [assize.source('patches/tqdm.patch'), assize.source('patches/sqlfluff.patch')],
      description:: 'Checks and formats SQL in many dialects',
      license:: 'MIT',
      homepage:: 'https://www.sqlfluff.com/',
      expected:: {
        // Files take another path through the program than stdin does.
        args: ['lint', '--dialect', 'postgres', '--nofail', '--processes', '2', '/in/a', '/in/b'],
        inputs: {
          a: tools.write({ name: 'a', file: 'a.sql', text: 'SELECT a from t\n' }),
          b: tools.write({ name: 'b', file: 'b.sql', text: 'SELECT  a FROM t\n' }),
        },
        contains: ['L:   1 | P:  10 | CP01 | Keywords must be', 'L:   1 | P:   7 | LT01 | Expected only single space'],
      },
    }),
    sqlformat: app('sqlformat', {
      package:: 'sqlparse',
      description:: 'Formats SQL statements',
      license:: 'BSD-3-Clause',
      homepage:: 'https://github.com/andialbrecht/sqlparse',
      expected:: {
        args: ['--reindent', '--keywords', 'upper', '-'],
        stdin: 'select a from t where a = 1\n',
        contains: ['SELECT a\nFROM t\nWHERE a = 1'],
      },
    }),
    tabulate: app('tabulate', {
      description:: 'Prints data as a table in plain text, Markdown, LaTeX or HTML',
      license:: 'MIT',
      homepage:: 'https://github.com/astanin/python-tabulate',
      expected:: { args: ['-1', '-f', 'github'], stdin: 'port tons\nKiel 2\n', contains: ['| Kiel   |      2 |'] },
    }),
    yamllint: app('yamllint', {
      access:: { config: ['.yamllint*'] },
      description:: 'Checks the syntax and the style of YAML files',
      license:: 'GPL-3.0-or-later',
      homepage:: 'https://github.com/adrienverge/yamllint',
      expected:: {
        args: ['-f', 'parsable', '-'],
        stdin: 'open: yes\n',
        contains: ['stdin:1:1: [warning] missing document start', 'stdin:1:7: [warning] truthy value'],
      },
    }),
  }
