// Static executables for Linux. The manual is docs/packaging/native.md.
function(assize, packages)
  local unix = packages.unix, files = unix.files, llvm = packages.llvm;
  local targets = import 'targets.libsonnet';
  local numbered(prefix, handles) = { [prefix + i]: handles[i] for i in std.range(0, std.length(handles) - 1) };
  local paths(format, list) = std.mapWithIndex(function(i, item) format % [i, item], list);

  // CMake takes half an hour to build, so a plan gets it only if a build script uses the crate `cmake`. AWS-LC is in most
  // programs with TLS, and has that crate only for systems on which it cannot use `cc`.
  local startsCmake(plan) =
    local nameOf(unit) = plan.packages[unit.package].name;
    std.any([
      nameOf(plan.units[needed]) == 'cmake'
      for unit in plan.units
      if unit.kind == 'script' && nameOf(unit) != 'aws-lc-sys'
      for needed in unit.needs
    ]);

  {
    local linux = self,

    targets:: std.objectFields(targets),

    // Returns `false` for the targets in `others`, and fails for a target that nothing can build.
    isTarget(target, others)::
      assert std.member(others + linux.targets, target) :
             'there is no compiler for the target `%s`; choose one of %s' % [target, std.join(', ', others + linux.targets)];
      target in targets,

    // The flags that select a target and its libraries.
    where(target)::
      ['--target=' + target, '--sysroot=/in/sysroot', '-resource-dir=/in/sysroot/clang', '-stdlib=libc++', '-Qunused-arguments'] +
      // The sysroot has no functions that choose atomic instructions at run time.
      if targets[target].processor == 'aarch64' then ['-mno-outline-atomics'] else [],

    // The inputs that give a script `cc`, `make` and their relatives. Each run of the compiler gets `flags`, and each link
    // of a program ends with `libraries`.
    commands(target, flags=[], libraries=[]):: packages.sh.inputs {
      clang: llvm.clang,
      sysroot: llvm.sysroots[target],
      make: assize.asTool(packages.sh.make),
      cc: assize.derivation({
        name: 'cc-' + targets[target].processor,
        inputs: { files: packages.tools.files, driver: assize.source('cc.sh') },
        local settings = { flags: linux.where(target) + flags, libraries: libraries, processor: [targets[target].processor] },
        stdin: {
          settings: ['%s=%s' % [row.key, std.escapeStringBash(std.join('\n', row.value))] for row in std.objectKeysValues(settings)],
          'toolchain.cmake': ['set(CMAKE_SYSTEM_NAME Linux)', 'set(CMAKE_SYSTEM_PROCESSOR %s)' % targets[target].processor],
        },
        steps: [files(['copy', '/in/driver', '/out/']), files(['link', '/in/make/bin/make.wasm', '/out/bin/make'])] +
               [files(['write', '--json-field', name, '/out/' + name]) for name in std.objectFields(self.stdin)] + [
          files(['link', '../driver', '/out/bin/' + name])
          for name in unix.words('ar c++ c99 cc clang clang++ cpp g++ gcc ld ld.lld nm objcopy ranlib size strip uname')
        ],
      }),
    },

    // A step that runs `cc`. The compiler needs a shell to start its linker.
    link(args):: { run: '/in/shell/busybox.wasm', args: ['sh', '-c', 'exec /in/cc/bin/cc "$@"', 'cc'] + args },

    allocator(target):: (import 'allocator.libsonnet')(assize, packages, target),

    // The notices that must accompany a Rust program, for the libraries that this set adds to it.
    licenses:: packages.sh.run({
      name: 'linux-licenses',
      inputs: { mimalloc: linux.allocator(linux.targets[0]).source, musl: packages.libc.musl },
      script: 'cp /in/mimalloc/LICENSE /out/mimalloc && cp /in/musl/COPYRIGHT /out/musl',
    }),

    // The changes to `packages.cc`, which apply if its `target` is native.
    cc:: {
      local this = self,
      local isNative = this.target in targets,

      clang:: if !std.startsWith(this.target, 'wasm') && linux.isTarget(this.target, ['wasm32-wasip1']) then llvm.clang else super.clang,
      sysroot:: if isNative then llvm.sysroots[this.target] else super.sysroot,
      posixHeaders:: if isNative then assize.source('../posix', exclude=['*']) else super.posixHeaders,
      where:: if isNative then linux.where(this.target) else super.where,
      systemDirs:: if isNative then ['/in/sysroot/clang/include', '/in/sysroot/usr/include'] else super.systemDirs,
      cxxDirs:: if isNative then ['/in/sysroot/usr/include/c++/v1'] else super.cxxDirs,
      flagsFor(cxx):: if isNative then this.where + this.cflags else super.flagsFor(cxx),

      program:: if !isNative then super.program else function(args)
        local libraries = std.get(args, 'libraries', []);
        local archives = [library for library in libraries if !std.isString(library)];
        local fields = ['description', 'limits', 'mainProgram', 'version'];
        local unknown = std.setDiff(std.objectFields(args), std.set(fields + ['access', 'ldflags', 'libraries', 'name', 'objects']));
        assert unknown == [] : 'c.program: unknown field `%s`' % unknown[0];
        assize.derivation({
          name: args.name,
          mainProgram: 'bin/' + args.name,
          executable: ['bin/*'],
          inputs: linux.commands(this.target) + numbered('object', args.objects) + numbered('archive', archives) +
                  { files: packages.tools.files },
          steps: [files(['mkdir', '/out/bin']), linux.link(
            std.flatMap(function(flag) ['-Xlinker', flag], this.ldflags + std.get(args, 'ldflags', [])) +
            paths('/in/object%d/%s', [object.object for object in args.objects]) +
            paths('/in/archive%d/%s', [archive.library for archive in archives]) +
            ['-l' + name for name in libraries + ['c++'] if std.isString(name)] + ['-o', '/out/bin/' + args.name]
          )],
        } + { [field]: args[field] for field in fields if field in args }),
    },

    // Returns a library of the package `user`, built for the same target.
    dependency(user, library)::
      assert std.objectHasAll(library, 'buildSystem') :
             'package `%s`: the recipe of `%s` is only for WebAssembly; build it with `packages.sh.library`' % [user.name, library.name];
      library { target:: user.target },

    // The changes to a package of `sh.program` or `sh.library`.
    script(package):: {
      assert package.buildSystem != 'meson' : 'package `%s`: Meson cannot build for a native target here' % package.name,

      compiler: {
        local libraries = self.dependencies,
        inputs:: numbered('headers', [library.headers for library in libraries]) + numbered('library', libraries) + linux.commands(
          package.target,
          ['-O2'] + paths('-isystem/in/headers%d%s', ['' for _ in libraries]) + paths('-L/in/library%d/%s', ['lib' for _ in libraries]) + self.flags,
          paths('-Wl,/in/library%d/%s', [library.library for library in libraries]) + ['-Wl,-lc++'],
        ),
      },
      // These tell Autoconf and CMake that they cannot run the programs that they compile.
      env: { build_alias: 'wasm32-unknown-wasi', host_alias: package.target, CMAKE_TOOLCHAIN_FILE: '/in/cc/toolchain.cmake' },
      phases: assize.source('phases.sh'),
      finishPhase: '',
    },

    // The changes to `assize.rust` for one plan.
    rust(rust, plan):: {
      // Build scripts may run rustc for either target.
      std:: unix.merge('rust-std', [rust.std, rust.nativeLibraries[plan.target]]),
      toolchain+:: { clang: llvm.clang },
      commonObjects:: [],
      // Scripts need `/dev/null`.
      abi:: 'wasi-p1/2',
      programPath(name):: 'bin/' + name,
      executable:: ['bin/*'],

      scriptInputs:: linux.commands(plan.target) + if startsCmake(plan) then { cmake: assize.asTool(packages.frozen.cmake) } else {},
      scriptSettings:: unix.words('PATH=/in/cc/bin:/in/cmake/bin:/bin TARGET_AR=ar TARGET_CC=cc TARGET_CXX=c++ TARGET_RANLIB=ranlib'),

      // The official rustc gives LLVM these settings.
      local generator = unix.words('-fPIE -ffunction-sections -fdata-sections -ffp-contract=off -mllvm=-trap-unreachable'),
      compile(flags, object, optLevel, before=[])::
        local steps = super.compile(flags, object, optLevel, before);
        [steps[0], steps[1] { args+: ['--target=' + plan.target] + generator + if plan.lto then ['-flto'] else [] }],

      local level = std.get({ s: '2', z: '2' }, plan.optLevel, plan.optLevel),
      link(flags, to):: linux.link(
        ['/build/crate.o', '@/build/crate.link'] + (if rust.mimalloc then ['/in/allocator/libmimalloc.a'] else []) +
        ['-Wl,' + flag for flag in flags + ['--lto-O' + level, '-mllvm=-trap-unreachable']] +
        // A build script may also name the `libraries` of an override.
        ['-L%s/lib' % std.split(flag, '/lib/')[0] for flag in flags if std.endsWith(flag, '.a')] + ['-o', to]
      ),
      finish(path):: {
        inputs: linux.commands(plan.target) + { [if rust.mimalloc then 'allocator']: linux.allocator(plan.target) },
        steps: [],
      },
    },
  }
