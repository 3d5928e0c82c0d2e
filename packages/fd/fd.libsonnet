function(assize, packages) (import '../rust/crate.libsonnet')(assize, packages) {
  local this = self,

  name:: 'fd',
  version:: '10.5.0',
  description:: 'Finds files by name, type, size or age',
  license:: 'MIT OR Apache-2.0',
  homepage:: 'https://github.com/sharkdp/fd',
  access+:: { config: ['.fdignore', '.git', '.gitignore', '.ignore'] },
  crate:: 'fd-find',
  hash:: 'sha256:f35becce49c551724fd26d9824ec01d6578868cecbcc4e3d060658f9f8ad1e4d',
  patches:: [assize.source('lock.patch'), assize.source('wasi.patch')],
  substitutions+:: {
    'src/filetypes.rs': [
      ['use faccess::PathExt;', 'unsafe extern "C" { fn access(path: *const u8, wanted: i32) -> i32; }'],
      [
        '!entry.path().executable()',
        'unsafe { access([entry.path().as_os_str().as_encoded_bytes(), &[0]].concat().as_ptr(), 1) != 0 }',
      ],
    ],
    // Rust cannot recognize these types on WASI.
    'src/main.rs': [[
      'BlockDevice => file_types',
      |||
        BlockDevice | CharDevice | Socket | Pipe => {
            crate::error::print_error("devices, sockets and pipes cannot be selected on WASI");
            ExitCode::GeneralError.exit()
        }
      ||| + 'BlockDevice => file_types',
    ]],
    'src/output.rs': [['cfg(not(unix))', 'cfg(false)'], ['cfg(unix)', 'cfg(true)'], ['os::unix', 'os::wasi']],
  },
  cargo:: { overrides: { ignore: { patches: [assize.source('../rust/ignore.patch')] } } },
  check:: packages.tools.expect({
    name: 'fd-check',
    tool: this,
    inputs: { src: this.src },
    cwd: '/in/src',
    args: ['--extension=rs', '--exclude=fmt', '^(mod|main)\\b'],
    contains: ['src/exec/mod.rs\nsrc/filter/mod.rs\nsrc/main.rs\ntests/testenv/mod.rs\n'],
  }),
}
