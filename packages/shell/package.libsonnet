// Packages that use their own `configure` and Makefile.
function(assize, packages)
  local shell = packages.sh, tools = packages.tools;
  local command(name, args) = std.join(' ', [name] + std.map(std.escapeStringBash, args));

  // The compiler already finds each library, so these files only say that it exists. A library's own files replace them.
  local pkgConfig(libraries) = shell.run({
    name: 'pkg-config-files',
    inputs: { ['library%d' % i]: libraries[i] for i in std.range(0, std.length(libraries) - 1) },
    script: std.lines([
      command('printf >/out/%s.pc' % name, ['%s\n', 'Name: ' + name, 'Description:', 'Version: ' + version, 'Libs: -l' + stem])
      for it in libraries
      for version in [std.get(it, 'pkgConfigVersion', std.get(it, 'version', '0'))]
      for stem in [it.library[std.length('lib/lib'):std.length(it.library) - std.length('.a')]]
      for name in std.set([stem, 'lib' + stem] + packages.unix.words(std.get(it, 'pkgConfig', std.get(it, 'name', stem))))
    ]) + |||
      find /in/library* -name '*.pc' | while read -r file; do
        sed "s|/usr/local|$(echo "$file" | cut -d/ -f-3)|g" "$file" >"/out/${file##*/}"
      done
    |||,
  });

  // Appends the libraries that others need, unless one of that name is listed.
  local withIndirect(libraries) =
    local missing = [
      needed
      for it in libraries
      for needed in std.get(it, 'dependencies', [])
      if std.objectHasAll(needed, 'library') && !std.member([listed.library for listed in libraries], needed.library)
    ];
    if missing == [] then libraries else withIndirect(libraries + [missing[0]]);

  // Each build system with the files that show it. The first match counts.
  local signs = [
    ['make', ['configure', 'GNUmakefile', 'Makefile', 'makefile']],
    ['autoreconf', ['configure.ac', 'configure.in']],
    ['cmake', ['CMakeLists.txt']],
    ['meson', ['meson.build']],
  ];
  local recognize(src) =
    local found = assize.glob(src, std.flatMap(function(it) it[1], signs));
    ([it[0] for it in signs if std.setInter(std.set(it[1]), std.set(found)) != []] + ['make'])[0];

  local phases = packages.unix.words('prepare configure build check install finish');

  // The evaluator warns of any field that nothing reads. These are certain mistakes: other capitals, and the names of Nix.
  local meant = { [std.asciiLower(it)]: it for it in ['buildSystem', 'configureFlags', 'makeFlags'] + [it + 'Phase' for it in phases] } +
                { ['pre' + it]: "%sPhase:: '…; ' + super.%sPhase" % [it, it] for it in phases } +
                { ['post' + it]: it + 'Phase+::' for it in phases } +
                { buildinputs: 'dependencies', nativebuildinputs: 'inputs', docheck: 'checkPhase', postpatch: 'preparePhase' } +
                { cmakeflags: 'configureFlags', mesonflags: 'configureFlags' };
  local mistakes(package) = [
    'package `%s`: unknown field `%s`; use `%s`' % [package.name, it, meant[std.asciiLower(it)]]
    for it in std.objectFieldsAll(package)
    if std.get(meant, std.asciiLower(it), it) != it
  ];

  local package = assize.package {
    local this = self,

    archive:: error 'package `%s`: set `src` or `archive`' % this.name,
    src:: packages.sources.unpack(this),
    dependencies:: [],
    target:: 'wasm32-wasip1',
    local isNative = packages.linux.isTarget(this.target, ['wasm32-wasip1']),
    local libraries = [if isNative then packages.linux.dependency(this, library) else library for library in withIndirect(this.dependencies)],
    sockets:: std.any([std.get(it, 'sockets', false) for it in this.dependencies]),
    local target =
      if isNative then packages.linux.script(this)
      else if this.sockets then packages.wasip2
      else { compiler: {}, env: {}, finishPhase: '' },
    exceptions:: shell.compiler { dependencies:: libraries }.exceptions ||
                 assize.glob(patched, packages.unix.paths('**/*.%s', 'C c++ cc cpp cxx')) != [],
    compiler:: shell.compiler { dependencies:: libraries, flags:: this.flags, exceptions:: this.exceptions } + target.compiler,
    inputs:: {},
    env:: {},
    limits:: {},

    // A package that finds or writes a Makefile in its own way needs no other tools.
    local hasOwnWay =
      !std.member(this.configurePhase, '/in/phase') || !std.member(this.buildPhase, '/in/phase') ||
      std.member(this.preparePhase, 'Makefile') || std.any([it[:2] == '-C' || it[:2] == '-f' for it in this.makeFlags]),
    local patched = if this.patches == [] then this.src else tools.tree({ name: this.name + '-patched', src: this.src, patches: this.patches }),
    buildSystem:: if hasOwnWay then 'make' else recognize(patched),
    local systemInputs = std.get(shell.systems, this.buildSystem, error 'package `%s`: `buildSystem` must be one of %s' % [
      this.name,
      std.join(', ', std.objectFields(shell.systems)),
    ]),
    allowSignatureMismatch:: false,
    commands:: [],

    configureFlags:: [],
    makeFlags:: [],
    local makeFlags = ['PREFIX=/usr/local', 'prefix=/usr/local'] + this.makeFlags,
    preparePhase:: '',
    local configurePhase = command('/in/phase configure', this.configureFlags) + '\n',
    configurePhase:: configurePhase,
    buildPhase:: command('/in/phase build', makeFlags) + '\n',
    checkPhase:: if isNative || this.sockets then '' else command('/in/phase check', makeFlags) + '\n',
    installPhase:: command('/in/phase install', makeFlags) + '\n',
    finishPhase:: command('/in/phase finish', [this.installed]) + '\n' + target.finishPhase,

    // The phases get these flags in any case, so the evaluator cannot see when they drop them.
    whyIgnored:: {
      local runsConfigure = this.buildSystem == 'make' && this.preparePhase == '' && this.configurePhase == configurePhase,
      configureFlags: if this.configureFlags != [] && runsConfigure && assize.glob(patched, ['configure']) == [] then
        'the source has no `configure`; use `makeFlags`, or set `buildSystem`',
      makeFlags: if this.makeFlags != [] && this.buildSystem == 'meson' then 'Meson runs no make; use `configureFlags`',
    },

    build:: assize.derivation({
      name: this.name,
      mainProgram: std.get(this, 'mainProgram'),
      env: {
        ASSIZE_BUILD_SYSTEM: this.buildSystem,
        [if this.allowSignatureMismatch then 'ASSIZE_ALLOW_MISMATCH']: '1',
        PKG_CONFIG_PATH: '/in/pc',
      } + target.env + this.env,
      limits: this.limits,
      executable: ['bin/*'],
      inputs: shell.inputs + this.compiler.inputs + systemInputs + {
        src: patched,
        [if this.commands != [] then 'commands']: shell.commands(this.commands),
        [if this.patches != [] then 'unpatched']: this.src,
        phase: if isNative then target.phases else assize.source('phases.sh'),
        [if isNative then 'usual-phase']: assize.source('phases.sh'),
        [if this.dependencies != [] then 'pc']: pkgConfig(libraries),
        [if this.dependencies != [] then 'pkgconf']: assize.asTool(packages.frozen.sh.pkgconf),
      } + this.inputs,
      // The sources keep one time, so that make regenerates only what depends on a patch.
      steps: [shell.step('cp -a /in/src/. .' + if this.patches == [] then '' else '; /in/phase touch_patched')] + [
        shell.step(this[it], it)
        for it in if mistakes(this) == [] then [it + 'Phase' for it in phases] else error mistakes(this)[0]
        if this[it] != ''
      ],
    }) { needs:: ['c++', 'posix', 'setjmp'] + if this.exceptions then ['exceptions'] else [] },
  };

  {
    program:: package { mainProgram:: 'bin/' + self.name, installed:: self.mainProgram },

    library:: package {
      local this = self,
      library:: 'lib/%s%s.a' % [if std.startsWith(self.name, 'lib') then '' else 'lib', self.name],
      installed:: self.library,
      // An archive contains no system layer, so only the tests link it.
      compiler+:: { cc+:: packages.frozen.layer },
      headers:: shell.run({ name: this.name + '-headers', inputs: { src: this }, script: 'cp -RL /in/src/include/. /out' }),
    },

    pkgconf: self.program {
      name:: 'pkgconf',
      version:: '1.8.1',
      buildSystem:: 'make',
      exceptions:: false,
      license:: 'ISC',
      archive:: {
        debian: 'pkgconf/pkgconf_1.8.1.orig.tar.xz',
        hash: 'sha256:644361ada2942be05655d4452eb018791647c31bba429b287f1f68deb2dc6840',
      },
      // Its tests need Kyua.
      checkPhase:: '',
      installPhase+:: 'ln -s pkgconf /out/bin/pkg-config',
    },
  }
