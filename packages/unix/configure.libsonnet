// Runs the `configure` of a release, and reads the header that it writes.
function(assize, packages) function(name, archive, flags=[], header='config.h')
  local sh = packages.sh;
  local result = sh.program {
    name:: name + '-configure',
    archive:: archive,
    // `configure` must find only the functions that a `unix.program` has.
    compiler+:: { cc+:: packages.frozen.layer { fullLibc:: false } },
    buildSystem:: 'make',
    exceptions:: false,
    configureFlags:: flags,
    env:: { header: header },
    buildPhase:: |||
      cp "$header" /out/text
      cc -E -dM -xc /dev/null >/tmp/predefined
      sed '/^# *include/d' /out/text | cc -E -dM -xc - | grep -vxFf /tmp/predefined >/out/macros
    |||,
    checkPhase:: '',
    installPhase:: '',
    finishPhase:: '',
  }.build;
  {
    text: assize.read(result, 'text'),
    macros: {
      [it[1]]: if it[2] == '0' || it[2] == '1' then std.parseInt(it[2]) else it[2]
      for line in std.split(assize.read(result, 'macros'), '\n')
      if line != ''
      for it in [std.splitLimit(line, ' ', 2)]
    },
  }
