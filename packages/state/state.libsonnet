// Lets an interpreter start from a saved state. README.md describes it.
function(assize, packages) {
  headers:: assize.source('c'),
  local object(name) = packages.cc { posix:: true }.object({
    name: 'state-' + name,
    src: $.headers,
    file: name + '.c',
    headers: [assize.source('../system/c')],
  }),
  object:: object('state'),
  watcher:: object('watch') {
    ldflags:: [
      '--wrap=' + std.split(line[6:], ',')[0]
      for line in std.split(importstr 'c/watch.c', '\n')
      if std.startsWith(line, 'WATCH(')
    ],
  },

  // A copy of `tree` in which `program` has saved its state as `file`. A later run can use the findings of an earlier one.
  add(name, tree, program, file, runs=1):: assize.derivation({
    name: name,
    mainProgram: program,
    inputs: { files: packages.tools.files, tree: tree },
    env: { ASSIZE_STATE_OUTPUT: '/out/' + file },
    steps: [packages.unix.files(['copy', '/in/tree/.', '/out'])] +
           std.repeat([{ run: '/in/tree/' + program, args: [name], cwd: '/build' }], runs),
  }),
}
