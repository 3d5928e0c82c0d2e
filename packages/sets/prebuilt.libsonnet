// Modules that were compiled outside Assize.
local assize = import 'assize.libsonnet';

{
  local packages = self,
  local fpga = (import '../fpga/nextpnr.libsonnet')(assize, packages),

  tools+:: { command:: (import '../command.libsonnet')(assize, packages.stage0) },

  pandoc: (import '../pandoc/pandoc.libsonnet')(assize, packages),
  resvg: (import '../resvg/resvg.libsonnet')(assize, packages),

  gmpack: fpga.gmpack,
  prjoxide: fpga.prjoxide,
}
