// All packages. `assize eval -f packages --list` lists them, `assize build -f packages lua` builds Lua.
// WebAssembly alone builds everything, from files that are named here by their hashes.
local assize = import 'assize.libsonnet';

// Packages refer to each other through `$`, so that an overlay applies to all of them.
{
  // The tools with which all builds begin. stage0/README.md is their manual.
  stage0:: {
    [name]: assize.source('stage0/seeds/%s.wasm' % name) {
      prebuilt:: 'Compiled by the Assize project; `.ci/prove tests/seeds` repeats that',
    }
    for name in ['files', 'graft', 'hasten', 'includes', 'unpack', 'validate', 'wat']
  },

  local stage0 = $.stage0,
  local tools = assize.tools(stage0.files, stage0.unpack),
  local compiler = (import 'clang.libsonnet')(assize, stage0, tools),

  // For use in other projects; see README.md.
  tools:: tools,
  // Programs from this compiler start in the `cwd` of their step, and use the system layer.
  cc:: assize.c {
    clang:: $.clang,
    // Declares and links all of POSIX. libc/README.md describes it.
    fullLibc:: false,
    baseSysroot:: $.sysroot,
    sysroot:: if self.fullLibc then $.libc.sysroot(self) else self.baseSysroot,
    posix:: self.fullLibc,
    tools:: tools,
    module:: 'llvm.core.wasm',
    scanner:: stage0.includes,
    posixHeaders:: assize.source('posix', exclude=if self.fullLibc then ['*'] else []),
    libcxx:: $.libcxx,
    largeBuffers:: true,
    layerObjects:: (import 'system/system.libsonnet').c($.cc { fullLibc:: false }, self.largeBuffers),
    commonObjects:: self.layerObjects + if self.fullLibc then $.libc.objects(self) else [],
    // The linker only warns of a call that disagrees with the function's definition, although it traps.
    allowSignatureMismatch:: false,
    runtime+:: if self.allowSignatureMismatch then [] else ['--fatal-warnings'],
  } + $.linux.cc,

  // The same packages with a frozen copy of the system layer, for programs that builds run. A change to the layer
  // therefore repeats none of their work. See system/README.md.
  frozen:: $ {
    local set = self,
    frozen:: self,
    hasExtras:: false,
    // The same change for a single compiler.
    layer:: { layerObjects:: (import 'system/frozen/objects.libsonnet')(set.cc { fullLibc:: false }, self.largeBuffers) },
    cc+:: set.layer,
  },

  sources:: (import 'sources/sources.libsonnet')(assize, $),
  libc:: (import 'libc/libc.libsonnet')(assize, $),
  fast:: (import 'fast/fast.libsonnet')(assize, $),
  wasm:: (import 'wasm/wasm.libsonnet')(assize, $),
  linux:: (import 'linux/linux.libsonnet')(assize, $),

  // In a project, the name `shell` belongs to `assize shell`.
  sh:: (import 'shell/shell.libsonnet')(assize, $),

  // The packages that need a compiler which no registry has. A group builds these, too.
  hiddenPackages:: ['gofmt', 'rg', 'fd', 'hexyl', 'tokei', 'difft', 'resvg-source', 'ruff', 'typst', 'hello-modules'],

  // The packages that take hours, and that a group builds only if it names them.
  optionalPackages:: ['llvm'],

  catalogue:: (import 'catalogue.libsonnet')($),
  packageIndex:: (import 'index.libsonnet')($),
  // For `assize info`, if the evaluation of a package needs builds. `.ci/prove` records them.
  packageContents:: import 'contents.json',
  'hello-rust':: (import 'hello-rust/hello-rust.libsonnet')(assize, $),
  local modules = (import 'hello-modules/hello-modules.libsonnet')(assize, $),
  'hello-modules':: modules.all,
  'crc64-module':: modules.crc64,

  clang: compiler.hastened { check:: $.hello.check },
  originalClang:: compiler.clang { check:: ($ { clang: self.originalClang }).hello.check },
  sysroot: compiler.sysroot { check:: $.hello.check },

  llvm:: (import 'llvm/llvm.libsonnet')(assize, $),

  // Needs only stage 0: a program in WebAssembly text, and the lists that it prints.
  numbers: (import 'numbers/numbers.libsonnet')(assize, stage0.wat),

  // Built by programs of this package set.
  primes: (import 'lua/primes.libsonnet')(assize, $.lua),
}
+ (import 'sets/c.libsonnet')
+ (import 'sets/apps.libsonnet')
+ (import 'sets/prebuilt.libsonnet')
+ (import 'sets/network.libsonnet')
+ (import 'sets/go.libsonnet')
+ (import 'sets/rust.libsonnet')
+ (import 'extras/extras.libsonnet')
// The names that other package managers use.
+ (
  local aliases = import 'aliases.json';
  std.foldl(function(others, alias) others { [alias]:: self[aliases[alias]] }, std.objectFields(aliases), {})
)
