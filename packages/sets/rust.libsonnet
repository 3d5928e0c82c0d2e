// The Rust compiler, and programs that it builds.
local assize = import 'assize.libsonnet';

{
  local packages = self,

  // Hidden, because no registry has the compiler; see rust/README.md.
  rust:: (import '../rust/rust.libsonnet')(assize, packages.cc, packages.tools, packages.wasip2) +
         (import '../rust/macros.libsonnet')(assize, packages) + (import '../rust/bitcode.libsonnet')(assize, packages) +
         (import '../rust/modules.libsonnet')(assize, packages) + (import '../rust/npm.libsonnet')(assize, packages) +
         (import '../rust/published.libsonnet')(assize, packages) + {
    rules:: 4,
    // Whether mimalloc replaces musl's allocator in a native program.
    mimalloc:: true,
    targets+:: { [target]: {} for target in packages.linux.targets },
    compilerFor(plan, args)::
      local isNative = std.member(packages.linux.targets, plan.target);
      assert !isNative || !plan.modules : 'rust: a module is WebAssembly; for the target `%s`, use `rust.program`' % plan.target;
      if isNative then self + packages.linux.rust(self, plan)
      else (import '../rust/link.libsonnet')(assize, packages, self)(plan, packages.wasm.features(std.get(args, 'instructions'))),

    // The names of the crates whose code or macros go into a package. `assize init` finds the host by them.
    compiledCrates(args)::
      local modules = self.units(args { modules: true });
      local plan = (if modules != [] then modules else self.units(args))[0].plan;
      std.set([plan.packages[unit.package].name for unit in plan.units if !unit.isHost || unit.kind == 'macro']),
  },
  prepared:: (import '../prepared/prepared.libsonnet')(assize, packages),

  difft:: (import '../difftastic/difftastic.libsonnet')(assize, packages),
  fd:: (import '../fd/fd.libsonnet')(assize, packages),
  hexyl:: (import '../hexyl/hexyl.libsonnet')(assize, packages),
  'resvg-source':: (import '../resvg/source.libsonnet')(assize, packages),
  rg:: (import '../ripgrep/ripgrep.libsonnet')(assize, packages),
  ruff:: (import '../ruff/ruff.libsonnet')(assize, packages),
  tokei:: (import '../tokei/tokei.libsonnet')(assize, packages),
  typst:: (import '../typst/typst.libsonnet')(assize, packages),
}
