// The programs of Project IceStorm that work on bitstreams.
function(assize, packages) assize.package {
  local this = self,
  local tools = packages.tools,
  local cc = packages.cc,
  name:: 'icepack',
  version:: '0.0.20250207',
  description:: 'Writes and reads bitstreams for Lattice iCE40 FPGAs',
  license:: 'ISC',
  homepage:: 'https://github.com/YosysHQ/icestorm',
  updates:: 'debian:fpga-icestorm',
  archive:: {
    debian: 'fpga-icestorm/fpga-icestorm_0~20250207git7fbf8c0+dfsg1.orig.tar.xz',
    hash: 'sha256:d560fd0a5ca6d1f257339e72870b7814f643a6d5aaafe7e65305ae556bda0ff3',
  },
  programs:: ['icepack', 'icebram', 'icemulti', 'icepll'],
  src:: packages.sources.unpack(this, ['%s/*.cc' % it for it in this.programs]),
  local tree = tools.tree({ name: 'icestorm-patched', src: this.src, patches: this.patches }),
  build:: cc.bundle({
    name: this.name,
    programs: [
      cc.program({
        name: it,
        objects: cc.units({ name: 'icestorm', src: tree, files: ['%s/%s.cc' % [it, it]], flags: this.flags }),
      })
      for it in this.programs
    ],
  }),

  // Unpacking verifies the checksum, and a second packing must give the same bytes.
  local step(program, args) = { run: '/in/icepack/bin/%s.wasm' % program, args: [program] + args },
  local unix = packages.unix,
  check:: assize.derivation({
    name: 'icepack-check',
    inputs: { icepack: this, files: tools.files, routed: packages['nextpnr-ice40'].check },
    steps: [
      step('icepack', ['/in/routed/design', '/out/design.bin']),
      step('icepack', ['-u', '/out/design.bin', '/out/design']),
      unix.contains('/out/design', ['.device 5k', '.logic_tile']),
      step('icepack', ['/out/design', '/build/again.bin']),
      unix.equal('/out/design.bin', '/build/again.bin'),
      step('icepll', ['-i', '12', '-o', '48']) { stdout: '/out/pll' },
      unix.contains('/out/pll', ['48.000 MHz (achieved)', 'DIVF: 63']),
    ],
  }),
}
