// The commands `cc`, `c++`, `make` and their relatives, for scripts. Their flags are those of `packages.cc`.
function(assize, packages)
  local unix = packages.unix;
  local numbered(prefix, handles) = { [prefix + i]: handles[i] for i in std.range(0, std.length(handles) - 1) };
  local paths(format, list) = std.mapWithIndex(function(i, it) format % [i, it], list);
  {
    local this = self,

    dependencies:: [],
    flags:: [],
    exceptions:: std.any([std.member(std.get(std.get(it, 'build', it), 'needs', []), 'exceptions') for it in this.dependencies]),
    cc:: packages.cc { posix:: true, fullLibc:: true, setjmp:: true, exceptions:: this.exceptions },

    // Earlier sets pass these to other packages.
    missing:: unix.system,
    wrapped:: [],

    local cc = this.cc,
    local own = this.dependencies + if cc.fullLibc then [] else [unix.system],
    local headers = [it.headers for it in own] + if cc.fullLibc then [] else [cc.posixHeaders],
    // Every link gets all libraries, because a Makefile does not name those that its own ones need.
    local libraries = own + ['c-printscan-long-double'] + cc.librariesFor(['c++']),
    local archives = [it for it in libraries if !std.isString(it)],
    local flags(cxx) = cc.flagsFor(cxx) + paths('-isystem/in/headers%d%s', ['' for it in headers]) + this.flags,

    // The variables of compiler/cc.sh.
    settings:: {
      llvm: ['/in/clang/' + cc.module],
      c_flags: flags(false),
      cxx_flags: flags(true),
      link_flags: ['-Wl,--stack-first,-z,stack-size=%d' % cc.stackSize] + paths('-L/in/library%d/%s', ['lib' for it in archives]) + [
        '-Wl,' + it
        for it in cc.ldflags + std.flatMap(function(it) std.get(it, 'ldflags', []), cc.commonObjects) +
                  paths('/in/library%d/%s', [it.library for it in archives]) +
                  paths('/in/object%d/%s', [it.object for it in cc.commonObjects])
      ] + ['-Wl,-l' + it for it in libraries if std.isString(it)],
    },

    inputs:: numbered('headers', headers) + numbered('library', archives) + numbered('object', cc.commonObjects) + {
      clang: assize.asTool(cc.clang),
      sysroot: cc.sysroot,
      make: assize.asTool(packages.sh.make),
      cc: assize.derivation({
        name: 'cc',
        inputs: { files: packages.tools.files, driver: assize.source('compiler/cc.sh'), runtime: assize.source('compiler/runtime.sh') },
        stdin: {
          settings: std.lines([
            '%s=%s' % [it, std.escapeStringBash(std.join('\n', this.settings[it]))]
            for it in std.objectFields(this.settings)
          ]),
        },
        steps: [unix.files(['copy', '/in/driver', '/in/runtime', '/out/']), unix.files(['write', '--json-field', 'settings', '/out/settings'])] + [
          unix.files(['link', '../driver', '/out/bin/' + it])
          for it in unix.words('ar c++ c99 cc clang clang++ cpp g++ gcc ld nm objdump ranlib size strip')
        ] + [unix.files(['link', '../runtime', '/out/bin/' + it]) for it in unix.words('iwasm wasm3 wasmedge wasmer wasmtime wazero')],
      }),
    },
  }
