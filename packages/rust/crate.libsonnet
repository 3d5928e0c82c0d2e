// The base of packages that build the program of a published crate, with the versions in its Cargo.lock.
function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,
  local files(args) = { run: '/in/files', args: ['files'] + args },

  crate:: this.name,
  hash:: error 'crate: set `hash`, the hash of the crate',
  // Further arguments of `rust.program`.
  cargo:: {},
  // Level 3 takes longer to build.
  optLevel:: 's',
  // Maps files to [old, new] pairs, which are replaced after the patches.
  substitutions:: {
    local profile = '[profile.assize]\ninherits = "release"\nopt-level = "%s"\nstrip = true\n' % this.optLevel,
    'Cargo.toml': [['\n[package]\n', '\n%s\n[package]\n' % profile]],
  },

  // Otherwise, an installed program that makes paths absolute would take `../a` for `a`.
  access:: { env: ['PWD'] },
  updates:: 'crate:' + this.crate,
  sourceComponent:: { name: this.crate },
  archive:: { crate: '%s@%s' % [this.crate, this.version], hash: this.hash },
  src:: packages.sources.of(this, tools.unpack({
    name: this.crate + '-source',
    archive: assize.fetch(this.archive),
    strip: 1,
  })),
  local patches = { ['patch%02d' % i]: this.patches[i] for i in std.range(0, std.length(this.patches) - 1) },
  local substitute(file) = files(
    ['substitute', '--in', '/out/' + file, '--out', '/out/' + file] +
    std.flatMap(function(pair) ['--replace'] + pair, this.substitutions[file])
  ),
  local patched = assize.derivation({
    name: this.crate + '-patched',
    inputs: patches { files: tools.files, src: this.src },
    steps: [files(['copy', '/in/src/.', '/out'])] +
           [files(['patch', '/out', '/in/' + patch]) for patch in std.objectFields(patches)] +
           std.map(substitute, std.objectFields(this.substitutions)),
  }),
  // The `lto` of a large program would be one long build, which a change of the system layer repeats.
  local rust = packages.rust { rules:: 1, rustflags+:: this.flags },
  program(name):: rust.program({ name: name, src: patched, profile: 'assize' } + this.cargo),
  build:: this.program(this.name),
}
