// The tools for modules that a release provides. README.md explains them.
function(assize, packages) {
  local prepared = self,
  local rust = packages.rust,

  // ../llvm replaces these two fields, and `tools`.
  pins:: import 'files.json',
  directory:: 'prepared',
  local pins = prepared.pins,

  local copy(name, input, path) =
    assize.run({ name: name, tool: packages.tools.files, inputs: { from: input }, args: ['copy', path, '/out/' + name] }),

  // Returns the output of `recipe`, which has only the file `name`. That file is downloaded only if this very derivation
  // has been pinned, so a changed compiler or an overlay still takes effect. If the recipe is costly to evaluate, the pin
  // names the derivation `key` instead.
  output(name, recipe, components, key=recipe)::
    local download = assize.fetch({ name: name, archive: pins[name].archive, hash: pins[name].hash }) {
      billOfMaterials:: { isComplete: true, components: components },
      prebuilt:: 'Built by the Assize project; `packages/%s/rebuild` repeats that' % prepared.directory,
    };
    if name in pins && pins[name].recipe == key.drv then copy(name, download, '/in/from') else recipe,

  // Returns a recipe that takes one program from a package.
  program(name, package, command):: copy(name, package, '/in/from/bin/%s.wasm' % command),

  local binaryen = packages.frozen['wasm-opt'],
  local wasmOptName = 'wasm-opt-%s.wasm' % binaryen.version,
  local wasmOpt = prepared.program(wasmOptName, binaryen, 'wasm-opt'),
  wasmOpt:: {
    name: wasmOptName,
    output: prepared.output(wasmOptName, wasmOpt, [{ name: 'binaryen', version: binaryen.version, license: binaryen.license }]),
  },

  local library(target, processor) = rust.bitcode(target, processor, 'strip') { cpuSeconds: 90 },
  local bindgen(version) = rust.bindgen(version, (import '../rust/bindgen.json')[version]) { cpuSeconds: 150 },
  tools::
    [{ name: wasmOptName, recipe: wasmOpt, cpuSeconds: 1500 }, library('wasm32-unknown-unknown', 'mvp')] +
    [library(target, 'generic') for target in std.objectFields(rust.libraries)] +
    std.map(bindgen, ['0.2.129', '0.2.130', '0.2.131']),

  recipes:: { [tool.name]: tool.recipe for tool in prepared.tools },
  // The script `rebuild` adds the hashes to these rows.
  rows:: std.lines(['%s %s %d' % [tool.name, std.get(tool, 'key', tool.recipe).drv, tool.cpuSeconds] for tool in prepared.tools]),
}
