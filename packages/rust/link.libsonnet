// The changes to `assize.rust` for one plan: optimization across crates, and modules as Cargo links them.
function(assize, packages, rust)
  local when(condition, list) = if condition then list else [];

  function(plan, instructions)
    local hasWasi = std.member(plan.target, 'wasi');
    local isModule = plan.modules || !hasWasi;
    local triple = if hasWasi then plan.target else 'wasm32-unknown-unknown';
    local libc = '/in/std/lib/rustlib/%s/lib/self-contained' % plan.target;
    local isNarrowed = packages.wasm.narrows(plan.target, instructions);
    // In a program, the system layer replaces functions of the library, whose bitcode says that they never return.
    local library =
      if !isModule || !plan.lto && !isNarrowed then rust.libraries[plan.target]
      else rust.bitcodeLibrary(plan.target, if isNarrowed then 'mvp' else 'generic', if plan.debug then 'debug' else 'strip');
    // Build scripts may run rustc for either target.
    local libraries = if plan.target == 'wasm32-wasip1' then library else packages.unix.merge('rust-std', [rust.std, library]);
    local plain = rust + rust.targets[plan.target];

    // Each function names its own features. With another processor, LLVM would add that one's to them.
    local bitcode = {
      std:: libraries,
      commonObjects:: plain.commonObjects,
      compile(flags, object, optLevel, before=[])::
        local steps = super.compile(flags, object, optLevel, before);
        [steps[0], steps[1] { args+: ['--target=' + triple, '-mcpu=mvp'] + when(plan.lto, ['-flto']) }],
      link(flags, to):: super.link(self.generatorFlags + flags, to),
      generatorFlags:: ['-mllvm=-mcpu=mvp', '--lto-O' + std.get({ s: '2', z: '2' }, plan.optLevel, plan.optLevel)],
    };

    local module = {
      local this = self,
      commonObjects:: [],
      scriptSettings+:: when(isNarrowed, [
        '%s=%s' % [name, std.join(' ', packages.wasm.cflags(instructions))]
        for name in ['CFLAGS', 'CXXFLAGS']
      ]),
      link(flags, to):: super.link(flags, to) {
        args: this.cc.argv('wasm-ld') + this.generatorFlags +
              // Cargo refuses undefined functions. Here, they become imports, which a later step compares with the host's.
              ['-zstack-size=1048576', '--stack-first', '--allow-undefined', '--no-demangle', '--no-entry', '-O2'] +
              when(hasWasi, [libc + '/crt1-reactor.o']) + ['/build/crate.o', '@/build/crate.link'] + flags +
              // A build script may also name the `libraries` of an override.
              ['-L%s/lib' % std.split(it, '/lib/')[0] for it in flags if std.endsWith(it, '.a')] +
              when(hasWasi, ['-L' + libc, '-lc']) + ['-o', to],
      },
      [if plan.target == 'wasm32-wasip2' then 'finish']:: packages.wasip2.library,
    };

    local exporting = {
      compile(flags, object, optLevel, before=[])::
        super.compile(flags, object, optLevel, before) +
        when(std.member(flags, '--crate-type=bin'), [{ run: '/in/exports/exports.wasm', args: ['exports'] }]),
      finish(path):: super.finish(path) + { inputs+: { exports: rust.singleFileTool('exports', assize.source('tools/exports.rs')) } },
    };

    if isModule then plain + bitcode + module
    // The set's own tools, which have the first rules, export nothing.
    else (if plan.lto || plan.rustflags != [] then plain + bitcode else plain) + if rust.rules > 1 then exporting else {}
