// Tests of markers and lock files. The evaluation fails if one is wrong. The build packages a project.
function(assize, packages)
  local markers = (import '../markers.libsonnet')('3.12.4');
  local holding = [
    "sys_platform == 'wasi'",
    "python_full_version > '3.9'",
    "python_full_version == '3.12.*'",
    "python_version <= '3.12' and python_full_version > '3.12'",
    "'3.8' < python_version",
    "python_full_version ~= '3.12.1'",
    "python_full_version < '3.13.0a1'",
    'os_name=="posix"',
    "os_name == 'posix' or os_name == 'nt' and sys_platform == 'win32'",
    "(os_name == 'nt' and sys_platform == 'win32') or (platform_machine != 'x86_64')",
    "'wasm' in platform_machine and sys_platform not in 'linux darwin'",
  ];
  local failing = [
    "sys_platform == 'linux'",
    "python_full_version < '3.9'",
    "python_full_version != '3.12.*'",
    "python_full_version == '3.1.*'",
    "python_full_version ~= '3.11.1'",
    "(os_name == 'posix' or os_name == 'nt') and sys_platform == 'win32'",
    "'wasm' not in platform_machine",
    "extra == 'extra-3-app-gpu'",
  ];

  local text = |||
    version = 1
    requires-python = ">=3.9, <4"
    package = [
      { name = "app", version = "1", dependencies = [
        { name = "fork", version = "1", marker = "python_full_version < '3.13'" },
        { name = "fork", version = "2", marker = "python_full_version >= '3.13'" },
        { name = "windows", marker = "sys_platform == 'win32'" },
        { name = "lib" },
      ], optional-dependencies = { fancy = [{ name = "lib", extra = ["colour", "empty"] }] } },
      { name = "fork", version = "1", resolution-markers = ["python_full_version < '3.13'"] },
      { name = "fork", version = "2", resolution-markers = ["python_full_version >= '3.13'"] },
      { name = "lib", version = "1", dependencies = [{ name = "app" }], optional-dependencies.colour = [
        { name = "a-b" },
      ] },
      { name = "a-b", version = "1", source.registry = "https://example.org/simple", wheels = [
        { url = "https://example.org/a_b-1-cp312-cp312-win32.whl", hash = "windows" },
        { url = "https://example.org/a_b-1-cp313-none-any.whl", hash = "3.13" },
        { url = "https://example.org/a_b-1-py2.py3-none-any.whl", hash = "pure" },
      ] },
    ]
  |||;
  local uv(python) = (import '../uv.libsonnet')(assize, text, python);
  local versions(python, requirement, provided=[]) =
    std.mapWithKey(function(name, it) it.version, uv(python).closure([requirement], provided));

  assert std.assertEqual(std.filter(markers.holds, holding + failing), holding);
  assert std.all(std.map(markers.satisfies, ['', '>=3.9, <4', '==3.12.*'])) && !markers.satisfies('>=3.9, !=3.12.4');
  assert std.assertEqual(versions('3.12.0', 'app'), { app: '1', fork: '1', lib: '1' });
  assert std.assertEqual(versions('3.15.0', 'app[fancy]'), { app: '1', fork: '2', lib: '1', 'a-b': '1' });
  assert std.assertEqual(versions('3.12.0', 'app[fancy]', provided=['lib']), { app: '1', fork: '1' });
  assert std.assertEqual(versions('3.15.0', 'fork'), { fork: '2' });
  assert std.assertEqual(uv('3.12.0').wheel(uv('3.12.0').find('A_b')), {
    name: 'a_b-1-py2.py3-none-any.whl',
    file: self.name,
    hash: 'pure',
    pypi: 'a-b@1',
    url: 'https://example.org/' + self.name,
  });
  packages.tools.expect({
    name: 'python-tests',
    tool: packages.python.app({
      name: 'tides',
      package: 'tide-table',
      src: assize.source('project'),
      lock: (importstr '../uv.lock') + |||
        [[package]]
        name = "tide-table"
        version = "1.2"
        source = { editable = "." }
        dependencies = [{ name = "tabulate" }]
      |||,
    }),
    contains: ['version\t1.2'],
  })
