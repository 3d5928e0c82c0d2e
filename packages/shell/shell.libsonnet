// Shell scripts, and packages that build with `configure` and `make`. The manual is docs/packaging/shell.md.
function(assize, packages)
  local unix = packages.unix;
  local compiler = (import 'compiler.libsonnet')(assize, packages);
  (import 'programs.libsonnet')(assize, packages) +
  (import 'systems.libsonnet')(assize, packages) +
  (import 'package.libsonnet')(assize, packages) + {
    local shell = self,

    inputs:: {
      shell: assize.derivation({
        name: 'shell',
        inputs: { files: packages.tools.files, busybox: shell.busybox, 'setup.sh': assize.source('setup.sh') },
        steps: [unix.files(['copy', '/in/busybox/bin/busybox.wasm', '/in/setup.sh', '/out/'])] +
               [unix.files(['link', '/in/shell/busybox.wasm', '/out/bin/' + it]) for it in std.objectFields(shell.busybox.commands)],
      }),
    },

    // The set-up is line 0, so the lines of the script keep their numbers.
    step(script, name='script'):: {
      assert std.isString(script) : 'shell: a script must be a string; read a file with `importstr`',
      run: '/in/shell/busybox.wasm',
      args: ['sh', '-c', 'exec /bin/sh -c ". /usr/setup.sh\n$1" "$0" "$1"', name, std.strReplace(std.lstripChars(script, '\ufeff'), '\r\n', '\n')],
      stdin: '/dev/null',
    },

    run(args)::
      assert std.objectHasAll(args, 'script') : 'sh.run: `script` is missing';
      assert !std.objectHasAll(args, 'steps') : 'sh.run: for several `steps`, use `assize.derivation` with `sh.step`';
      assert !std.objectHas(std.get(args, 'inputs', {}), 'shell') : 'sh.run: the input `shell` is the shell itself';
      assize.derivation({ [it]: args[it] for it in std.objectFields(args) if it != 'script' } + {
        inputs+: shell.inputs,
        steps: [shell.step(args.script)],
      }),

    // The part of a package with programs that its installed ones can start, whatever else is installed.
    commands(programs):: assize.derivation({
      name: 'commands',
      inputs: { [it.name]: std.get(it, 'bare', it) for it in programs } + { files: packages.tools.files },
      local names = [it.name for it in programs],
      steps: [unix.files(['copy', '/in/%s/bin/%s.wasm' % [it, it], '/out/libexec/commands/']) for it in names] + [
        unix.files(['link', 'busybox.wasm', '/out/libexec/commands/' + it])
        for it in std.objectFields(shell.busybox.commands)
        if std.member(names, 'busybox') && !std.member(names, it)
      ],
    }),

    compiler:: compiler,
    // The name puts the scripts before the modules on the `PATH`.
    generators:: packages.bison.inputs + packages.flex.inputs { _generators: assize.source('generators') },
    check:: (import 'check/check.libsonnet')(assize, packages),
  }
