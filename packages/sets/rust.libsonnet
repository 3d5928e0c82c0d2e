// The Rust compiler, and programs that it builds.
local assize = import 'assize.libsonnet';

{
  local packages = self,

  // Hidden, because no registry has the compiler; see rust/README.md.
  rust:: (import '../rust/rust.libsonnet')(assize, packages.cc, packages.tools, packages.wasip2) +
         (import '../rust/macros.libsonnet')(assize, packages) +
         (import '../rust/modules.libsonnet')(assize, packages) + (import '../rust/npm.libsonnet')(assize, packages) + {
    rules:: 3,
    compilerFor(plan, args)::
      (import '../rust/link.libsonnet')(assize, packages, self)(plan, packages.wasm.features(std.get(args, 'instructions'))),
  },

  difft:: (import '../difftastic/difftastic.libsonnet')(assize, packages),
  fd:: (import '../fd/fd.libsonnet')(assize, packages),
  hexyl:: (import '../hexyl/hexyl.libsonnet')(assize, packages),
  'resvg-source':: (import '../resvg/source.libsonnet')(assize, packages),
  rg:: (import '../ripgrep/ripgrep.libsonnet')(assize, packages),
  ruff:: (import '../ruff/ruff.libsonnet')(assize, packages),
  tokei:: (import '../tokei/tokei.libsonnet')(assize, packages),
  typst:: (import '../typst/typst.libsonnet')(assize, packages),
}
