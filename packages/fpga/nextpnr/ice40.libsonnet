// The chip databases of iCE40, which come from the scripts and timings of Project IceStorm.
function(assize, packages) {
  local icestorm = packages.sources.unpack(packages.icepack, ['icebox/*.py', 'icefuzz/timings_*.txt']),
  local python(args, stdout) = { run: '/in/python/bin/python', args: ['python'] + args, stdout: stdout },
  local chips = {
    '384': { flags: ['-3'], timings: { slow: 'lp384' } },
    '1k': { flags: [], timings: { fast: 'hx1k', slow: 'lp1k' } },
    '5k': { flags: ['-5'], timings: { slow: 'up5k' } },
    '8k': { flags: ['-8'], timings: { fast: 'hx8k', slow: 'lp8k' } },
    u4k: { flags: ['-u'], timings: { slow: 'u4k' } },
  },

  devices:: std.objectFields(chips),
  chipdb(device):: {
    local chip = chips[device],
    inputs: { icestorm: icestorm, python: packages.frozen.python.plain },
    steps: [
      python(['/in/icestorm/icebox/icebox_chipdb.py'] + chip.flags, '/build/chipdb.txt'),
      python(
        ['/in/src/ice40/chipdb.py', '-p', '/in/src/ice40/constids.inc', '-g', '/in/src/ice40/gfx.h'] +
        ['--%s=/in/icestorm/icefuzz/timings_%s.txt' % [it.key, it.value] for it in std.objectKeysValues(chip.timings)] +
        ['/build/chipdb.txt'],
        '/build/chipdb.bba',
      ),
    ],
  },
}
