// The release of nextpnr in Debian 13, with chip databases that its own scripts generate. The family adds `devices` and
// `chipdb`.
function(assize, packages) {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,

  version:: '0.7',
  archive:: {
    debian: 'nextpnr/nextpnr_0.7.orig.tar.gz',
    hash: 'sha256:bd173cb218c97f66e4afdf7b886d70c8c0893f544a1cf20b50c0182a1d9f2f45',
  },
  share:: '/usr/share/nextpnr',
  coldLevel:: '-Os',
  // This file makes every exception abort.
  exclude:: ['common/kernel/nextpnr.cc'],
  local standardPaths = [
    ['<boost/filesystem/convenience.hpp>', '<filesystem>'],
    ['boost::filesystem', 'std::filesystem'],
  ],
  edits+:: { 'bba/main.cc': standardPaths, 'common/kernel/command.cc': standardPaths },

  // The names of the chip databases.
  devices:: error 'nextpnr: set `devices`',
  // Returns the `inputs` and `steps` that write /build/chipdb.bba. The scripts of nextpnr are in /in/src.
  chipdb(device):: error 'nextpnr: set `chipdb`',

  local scripts = tools.select({
    name: 'chipdb-scripts',
    from: this.tree,
    globs: unix.paths(this.family + '/%s', '*.py *.inc gfx.h'),
  }),
  // The text for `bbasm` has up to 500 MB, so it does not become an output.
  database(device):: assize.derivation({
    local chipdb = this.chipdb(device),
    name: 'chipdb-%s-%s' % [this.family, device],
    inputs: chipdb.inputs { bbasm: this.bbasm, files: tools.files, src: scripts },
    env: { PYTHONHASHSEED: '0' },
    steps: chipdb.steps + [
      unix.files(['mkdir', '/out/' + this.family]),
      unix.step('bbasm', ['--le', '/build/chipdb.bba', '/out/%s/chipdb-%s.bin' % [this.family, device]]),
    ],
    limits: { memory: 4 * 1024 * 1024 * 1024, seconds: 3600 },
  }),
  databases:: assize.derivation({
    name: this.name + '-databases',
    inputs: { ['chipdb-' + it]: this.database(it) for it in this.devices } + { files: tools.files },
    steps: [unix.files(['copy'] + ['/in/chipdb-%s/.' % it for it in this.devices] + ['/out/'])],
  }),
}
