// Programs in Python and JavaScript, and their interpreters.
local assize = import 'assize.libsonnet';

{
  local packages = self,
  local python = (import '../python/apps.libsonnet')(assize, packages),
  local js = (import '../js/apps.libsonnet')(assize, packages),

  python: (import '../python/python.libsonnet')(assize, packages),
  'python-science': (import '../python/science/science.libsonnet')(assize, packages),
  calendar: (import '../python/calendar.libsonnet')(assize, packages),
  js:: (import '../js/js.libsonnet')(assize, packages),

  black: python.black,
  codespell: python.codespell,
  csvsql: python.csvsql,
  isort: python.isort,
  mdformat: python.mdformat,
  mkdocs: python.mkdocs,
  pycodestyle: python.pycodestyle,
  pyflakes: python.pyflakes,
  pygmentize: python.pygmentize,
  rst2html: python.rst2html,
  sphinx: python.sphinx,
  sqlfluff: python.sqlfluff,
  sqlformat: python.sqlformat,
  tabulate: python.tabulate,
  yamllint: python.yamllint,

  eslint: js.eslint,
  'js-yaml': js['js-yaml'],
  lessc: js.lessc,
  marked: js.marked,
  prettier: js.prettier,
  svgo: js.svgo,
  terser: js.terser,
  tsc: js.tsc,
}
