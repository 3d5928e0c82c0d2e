// The parts of Boost that nextpnr and Project Trellis use. Only `program_options` needs more than headers.
function(assize, packages)
  local tools = packages.tools;
  local unix = packages.unix;
  local cc = packages.cc { exceptions:: true, cflags:: ['-Os'] };
  local headers = unix.paths('%s/include', |||
    algorithm any array assert bind concept_check config container container_hash core describe detail format function
    integer intrusive iterator lexical_cast move mp11 mpl multi_index numeric/conversion optional predef preprocessor
    program_options property_tree range regex smart_ptr static_assert throw_exception tokenizer tuple type_index
    type_traits utility
  |||);
  local src = packages.sources.unpack({
    name: 'boost',
    archive: {
      debian: 'boost1.83/boost1.83_1.83.0.orig.tar.xz',
      hash: 'sha256:404df4b4072fc7f2d4483d4fc2d61ff6f554dd80c9a812652684d5952e881c91',
    },
  }, [it + '/**' for it in headers + ['program_options/src']], inside='libs');
  // In Debian's archive, each library has its own directory of headers.
  local include = assize.derivation({
    name: 'boost-headers',
    inputs: { files: tools.files, src: src },
    steps: [unix.files(['copy'] + ['/in/src/%s/.' % it for it in headers] + ['/out/'])],
  });
  local unity = tools.write({
    name: 'boost-unity',
    file: 'program_options.cpp',
    text: std.lines(unix.paths('#include "program_options/src/%s.cpp"', |||
      cmdline config_file convert options_description parsers positional_options split utf8_codecvt_facet
      value_semantic variables_map
    |||)),
  });
  cc.library({
    name: 'boost',
    headers: include,
    objects: [cc.object({
      name: 'boost-program_options',
      src: unity,
      file: 'program_options.cpp',
      headers: [src],
      dependencies: [{ headers: include }],
      flags: ['-std=c++17', '-w'],
    })],
  })
