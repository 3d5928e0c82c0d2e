// nextpnr for each family of FPGAs, and the programs that turn its results into bitstreams.
function(assize, packages)
  local tools = packages.tools;
  local unix = packages.unix;
  local wheels = (import 'wheels.libsonnet')(assize, packages);
  local mapping = '#include <boost/iostreams/device/mapped_file.hpp>';

  local router = assize.package + (import 'nextpnr/source.libsonnet')(assize, packages) {
    local this = self,
    name:: 'nextpnr-' + this.family,
    description:: 'Places and routes designs for %s FPGAs' % this.title,
    homepage:: 'https://github.com/YosysHQ/nextpnr',
    netlist:: assize.run({
      name: 'blinky-' + this.family,
      tool: packages.yosys,
      inputs: { src: assize.source('example/blinky.v') },
      cwd: '/build',
      args: ['-q', '-p', 'read_verilog /in/src; %s -top top; write_json /out/top.json' % this.test.synth],
    }),
    // Each run has a text that names the device in the result, and the arguments.
    local route(i, run) =
      local file = if i == 0 then '/out/design' else '/build/design';
      local args = ['-q', '--json=/in/netlist/top.json', this.test.output + '=' + file] + unix.paths('%s', run[1]);
      [
        { run: '/in/nextpnr/bin/' + this.name, args: [this.name] + args },
        unix.contains(file, [run[0]] + this.test.contains),
      ],
    // The check of the packer continues with the first result, which is /out/design.
    check:: assize.derivation({
      name: this.name + '-check',
      inputs: {
        files: tools.files,
        netlist: this.netlist,
        nextpnr: this,
        [if 'pins' in this.test then 'pins']: tools.write({ name: 'pins', file: 'pins', text: this.test.pins }),
      },
      steps: std.flattenArrays(std.mapWithIndex(route, this.test.runs)),
    }),
  };
  local stable = router + (import 'nextpnr/stable.libsonnet')(assize, packages);
  local testing = router + (import 'nextpnr/testing.libsonnet')(assize, packages);
  local himbaechel = testing + (import 'nextpnr/himbaechel.libsonnet')(assize, packages);

  local packer = assize.package {
    local this = self,
    local run(args) = { run: '/in/packer/bin/' + args[0], args: args },
    // Unpacking verifies the checksums, and must find the configuration again.
    local roundTrip(family, contains) =
      local file = '/out/' + family;
      [
        run(this.test.pack + ['/in/%s/design' % family, file + '.bit']),
        run(this.test.unpack + [file + '.bit', file]),
        unix.contains(file, contains),
      ],
    local designs = this.test.contains,
    check:: assize.derivation({
      name: this.name + '-check',
      inputs: { [it]: packages['nextpnr-' + it].check for it in std.objectFields(designs) } +
              { files: tools.files, packer: this },
      steps: std.flattenArrays([roundTrip(it.key, it.value) for it in std.objectKeysValues(designs)]),
    }),
  };
  // These packers have no releases of their own, so they have the version of their wheel.
  local prebuiltPacker = packer {
    local this = self,
    version:: wheels.version,
    license:: 'ISC',
    updates:: 'pypi:yowasp-nextpnr-' + this.wheel,
    prebuilt:: 'The modules are compiled by YoWASP',
    src:: wheels.unpack(this.name, this.wheel, [it + '.wasm' for it in this.programs]),
    build:: tools.wrap({
      name: this.name,
      src: this.src,
      programs: { [it]: { module: it + '.wasm', mounts: {} } for it in this.programs },
    }),
  };

  {
    ice40: stable + (import 'nextpnr/ice40.libsonnet')(assize, packages) {
      family:: 'ice40',
      title:: 'Lattice iCE40',
      test:: {
        synth: 'synth_ice40',
        output: '--asc',
        contains: ['.logic_tile', 'n[24]'],
        runs: [
          ['.device 5k', '--up5k --package=sg48'],
          ['.device 384', '--lp384 --package=qn32 --placer=sa'],
          ['.device 1k', '--hx1k --package=tq144 --router=router2'],
          ['.device 8k', '--hx8k --package=ct256 --opt-timing'],
          ['.device u4k', '--u4k --package=sg48'],
        ],
      },
    },
    ecp5: stable + (import 'nextpnr/ecp5.libsonnet')(assize, packages) {
      family:: 'ecp5',
      title:: 'Lattice ECP5',
      test:: {
        synth: 'synth_ecp5',
        output: '--textcfg',
        contains: ['MODE CCU2', 'arc: '],
        runs: [
          ['.device LFE5U-25F', '--25k --package=CABGA256'],
          ['.device LFE5U-45F', '--45k --package=CABGA381'],
          ['.device LFE5U-85F', '--85k --package=CABGA381'],
        ],
      },
    },
    machxo2: testing {
      family:: 'machxo2',
      title:: 'Lattice MachXO2 and MachXO3',
      edits+:: { 'machxo2/arch.cc': [[mapping, '']] },
      config+:: { 'machxo2_available.h': { available_devices: '"1200;6900"' } },
      test:: {
        synth: 'synth_lattice -family xo2',
        output: '--textcfg',
        contains: ['MODE CCU2', 'arc: '],
        runs: [
          ['.device LCMXO2-1200', '--device=LCMXO2-1200HC-4SG32C'],
          ['.device LCMXO3-6900', '--device=LCMXO3LF-6900C-5BG256C'],
        ],
      },
    },
    nexus: testing {
      family:: 'nexus',
      title:: 'Lattice Nexus',
      edits+:: { 'nexus/arch.h': [[mapping, ''], ['boost::iostreams::mapped_file_source blob_file;', '']] },
      test:: {
        // nextpnr rejects the carry chains of `yosys.fromWheel`.
        synth: 'synth_nexus -noccu2',
        pins: std.lines(
          ['ldc_set_location -site {%s} [get_ports {%s}]' % it for it in std.mapWithIndex(
            function(i, site) [site, if i == 0 then 'clk' else 'led[%d]' % (i - 1)], ['L13', 'E17', 'F13', 'G13']
          )]
        ),
        output: '--fasm',
        contains: ['K0.INIT', '.PIP.'],
        runs: [['oxide.device="LIFCL-40"', '--device=LIFCL-40-9BG400C --pdc=/in/pins/pins']],
      },
    },
    gowin: himbaechel {
      family:: 'gowin',
      title:: 'Gowin',
      test:: {
        synth: 'synth_gowin',
        pins: 'IO_LOC "clk" 35;\nIO_LOC "led[0]" 16;\nIO_LOC "led[1]" 17;\nIO_LOC "led[2]" 18;\n',
        output: '--write',
        contains: ['"type": "ALU"', 'NEXTPNR_BEL', '"ROUTING": "X'],
        runs: [['GW1N-1', '--device=GW1N-LV1QN48C6/I5 --vopt=cst=/in/pins/pins']],
      },
    },
    gatemate: himbaechel {
      family:: 'gatemate',
      title:: 'Cologne Chip GateMate',
      test:: {
        synth: 'synth_gatemate -luttree -nomx8',
        output: '--vopt=out',
        contains: ['.tile', 'CPE'],
        runs: [['.device CCGM1A1', '--device=CCGM1A1 --vopt=allow-unconstrained']],
      },
    },

    ecppack: packer + (import 'trellis.libsonnet')(assize, packages) {
      name:: 'ecppack',
      description:: 'Writes and reads bitstreams for Lattice ECP5 and MachXO2 FPGAs',
      homepage:: 'https://github.com/YosysHQ/prjtrellis',
      programs:: ['ecppack', 'ecpunpack', 'ecpbram', 'ecpmulti', 'ecppll'],
      test:: {
        pack: ['ecppack'],
        unpack: ['ecpunpack'],
        contains: { ecp5: ['.device LFE5U-25F', 'MODE CCU2'], machxo2: ['.device LCMXO2-1200', 'MODE CCU2'] },
      },
    },
    prjoxide: prebuiltPacker {
      name:: 'prjoxide',
      wheel:: 'nexus',
      description:: 'Writes and reads bitstreams for Lattice Nexus FPGAs',
      homepage:: 'https://github.com/gatecat/prjoxide',
      programs:: ['prjoxide'],
      test:: {
        pack: ['prjoxide', 'pack'],
        unpack: ['prjoxide', 'unpack'],
        contains: { nexus: ['LIFCL-40', 'K0.INIT'] },
      },
    },
    gmpack: prebuiltPacker {
      name:: 'gmpack',
      wheel:: 'himbaechel-gatemate',
      description:: 'Writes and reads bitstreams for Cologne Chip GateMate FPGAs',
      homepage:: 'https://github.com/YosysHQ/prjpeppercorn',
      programs:: ['gmpack', 'gmunpack'],
      test:: { pack: ['gmpack'], unpack: ['gmunpack'], contains: { gatemate: ['.device CCGM1A1', 'CPE'] } },
    },
  }
