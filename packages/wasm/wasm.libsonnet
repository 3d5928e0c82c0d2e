// The last steps of a module in any language, and modules from C and C++. The manual is docs/packaging/modules.md.
function(assize, packages) {
  local wasm = self,
  local when(condition, list) = if condition then list else [],

  // The features that compilers use by default, with their names in LLVM.
  local generic = ['bulk-memory', 'multivalue', 'mutable-globals', 'nontrapping-fptoint', 'reference-types', 'sign-ext'],
  // Maps all features to their names in wasm-opt.
  local known = { [it]: it for it in generic + ['exception-handling', 'extended-const', 'multimemory', 'relaxed-simd', 'tail-call'] } +
                { atomics: 'threads', 'nontrapping-fptoint': 'nontrapping-float-to-int', simd128: 'simd' },

  local tools = (import 'tools/tools.libsonnet')(assize, packages),
  local importRules = import 'imports.libsonnet',

  instructionSets:: {
    mvp: [],
    '1.0': ['mutable-globals'],
    '2.0': generic + ['simd128'],
    cosmwasm: ['mutable-globals', 'sign-ext'],
  },

  // Returns the features for a value of `instructions`, or null if all are allowed.
  features(instructions)::
    local list = if std.isString(instructions) then std.get(wasm.instructionSets, instructions) else instructions;
    assert instructions == null || std.isArray(list) && std.all([std.isString(it) && it in known for it in list]) :
           '`instructions` is %s, but must be one of %s, or a list from %s' %
           [std.manifestJsonMinified(instructions), std.objectFields(wasm.instructionSets), std.objectFields(known)];
    if list != null then std.set(list),

  defaults(target):: if target == 'wasm32v1-none' then ['mutable-globals'] else generic,
  // Whether the usual code for a target would exceed `features`. Mutable globals change no instruction.
  narrows(target, features):: features != null && std.setDiff(wasm.defaults(target), std.set(features + ['mutable-globals'])) != [],
  cflags(features):: when(features != null, ['-mcpu=mvp'] + ['-m' + it for it in std.setInter(generic, features)]),

  checked(what, args, fields, required)::
    local unknown = std.setDiff(std.objectFieldsAll(args), std.set(fields));
    local missing = [it for it in required if !(it in args)];
    assert unknown == [] : '%s: unknown field `%s`; the fields are %s' % [what, unknown[0], std.join(', ', std.set(fields))];
    assert missing == [] : '%s: `%s` is missing' % [what, missing[0]];
    args,
  described(args):: { [it]: args[it] for it in ['name', 'version', 'description', 'limits'] if it in args },

  // The addition to a derivation that applies `wasmOpt` to the module at `path`, and checks it against `instructions`,
  // `host` and `imports`. `used` lists the module's features, because a stripped module does not.
  finishing(args, path, used)::
    local given = std.get(args, 'wasmOpt', false);
    local flags = if given == true then ['-O'] else if given != false then given;
    local allowed = wasm.features(std.get(args, 'instructions'));
    assert flags == null || std.isArray(flags) : "`wasmOpt` must be true, false, or a list of arguments such as ['-Oz']";
    {
      inputs+: {
        'check-imports': tools.imports,
        [if flags != null then 'wasm-opt']: packages.prepared.wasmOpt.output,
        [if allowed != null then 'validate']: packages.stage0.validate,
      },
      steps+: when(flags != null, [{
        run: '/in/wasm-opt/' + packages.prepared.wasmOpt.name,
        args: ['wasm-opt', path, '-o', path, '--mvp-features'] + ['--enable-' + known[it] for it in used if it in known] +
              // Later versions have flags for two parts of other features.
              [it for it in flags if !std.member(['--enable-bulk-memory-opt', '--enable-call-indirect-overlong'], it)],
      }]) + when(allowed != null, [{ run: '/in/validate', args: ['validate', path] + allowed }]) +
              [{ run: '/in/check-imports/bin/imports.wasm', args: ['imports', path] + importRules(args) }],
    },

  // The addition to a derivation that lists the files `names` of its output in `checksums.txt`.
  checksums(names):: {
    inputs+: { checksums: tools.checksums },
    steps+: [{
      run: '/in/checksums/bin/checksums.wasm',
      args: ['checksums'] + ['/out/' + name for name in std.sort(names)],
      stdout: '/out/checksums.txt',
    }],
  },

  oci(args):: (import 'oci.libsonnet')(assize, wasm, tools.oci, args),

  // Returns the module `NAME.wasm`, from C and C++ files and libraries.
  library(given)::
    local defaults = { files: [], libraries: [], ldflags: [], wasi: false, instructions: null, cc: packages.cc };
    local compiling = ['name', 'src', 'files', 'exclude', 'include', 'flags', 'limits'];
    local fields = std.objectFields(defaults) + compiling + ['exports', 'imports', 'wasmOpt', 'version', 'description'];
    local args = defaults + wasm.checked('wasm.library', given, fields, ['name', 'exports']);
    local allowed = wasm.features(args.instructions);
    local cc = args.cc {
      cflags+:: wasm.cflags(allowed),
      commonObjects:: when(!args.wasi, [cc.object({ name: 'no-wasi', src: assize.source('c'), file: 'no_wasi.c' })]),
      startup:: ['/in/sysroot/lib/%s/crt1-reactor.o' % self.target, '--entry=_initialize'],
      stackSize:: 1024 * 1024,
    };
    local linked = cc.program({
      name: args.name,
      objects: when(args.files != [], cc.units({ [it]: args[it] for it in compiling if it in args } + {
        dependencies: [it for it in args.libraries if !std.isString(it) && 'headers' in it],
      })),
      libraries: args.libraries,
      ldflags: ['--strip-debug'] + ['--export=' + it for it in args.exports] + args.ldflags,
    });
    local path = '/out/%s.wasm' % args.name;
    assize.derivation({
      inputs: { files: packages.tools.files, linked: linked, [if !args.wasi then 'validate']: packages.stage0.validate },
      steps: [packages.unix.files(['copy', '/in/linked/bin/%s.wasm' % args.name, path])] +
             when(!args.wasi, [{ run: '/in/validate', args: ['validate', path, '--no-wasi'] }]),
    } + wasm.finishing(args, path, if allowed == null then generic else allowed) + wasm.described(args)),
}
