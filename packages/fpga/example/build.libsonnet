// From Verilog to a bitstream for an iCE40 UP5K. See docs/packaging/examples/bitstream.md.
function(assize, packages) assize.derivation({
  name: 'blinky',
  description: 'A bitstream that blinks the LEDs of an iCE40 UP5K',
  inputs: {
    src: assize.source('.', exclude=['*.libsonnet']),
    yosys: packages.yosys,
    nextpnr: packages['nextpnr-ice40'],
    icepack: packages.icepack,
    dot: packages.dot,
  },
  steps: [
    {
      run: '/in/yosys/bin/yosys',
      args: ['yosys', '-q', '/in/src/blinky.v', '-p', |||
        prep -top top; show -format dot -width -notitle -prefix schematic
        synth_ice40 -top top -json netlist.json
      |||],
      cwd: '/build',
    },
    {
      run: '/in/nextpnr/bin/nextpnr-ice40',
      args: ['nextpnr-ice40', '-q', '--up5k', '--package=sg48', '--pcf=/in/src/blinky.pcf'] +
            ['--json=/build/netlist.json', '--asc=/build/blinky.asc', '--report=/out/report.json'],
    },
    { run: '/in/icepack/bin/icepack.wasm', args: ['icepack', '/build/blinky.asc', '/out/blinky.bin'] },
    { run: '/in/dot/bin/dot', args: ['dot', '-Tsvg', '/build/schematic.dot', '-o', '/out/schematic.svg'] },
  ],
})
