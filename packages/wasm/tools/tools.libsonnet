// Small programs that read finished modules. They are in C, so that they need no compiler from a recipe.
function(assize, packages)
  // Without the system layer, there is less to compile, and its changes repeat no build.
  local cc = packages.cc { commonObjects:: [] };
  local src = assize.source('.', exclude=['*.libsonnet']);
  local mbedtls = packages.tools.unpack({
    name: 'mbedtls-sha256-source',
    archive: assize.fetch(packages.mbedtls.archive),
    strip: 1,
    only: ['include/**', 'library/*.h', 'library/platform_util.c', 'library/sha256.c'],
  });
  local object(file, tree=src, flags=[]) =
    cc.object({ name: 'wasm-tool', src: tree, file: file, flags: ['-Wall', '-Werror'] + flags });
  local program(name, objects) = cc.program({ name: name, objects: [object('module.c')] + objects });
  local withMbedtls = packages.tools.tree({ name: 'wasm-tools-source', src: src, add: { '.': mbedtls } });
  local hashing(name) = program(name, [
    object(file, withMbedtls, ['-I/in/src', '-I/in/src/include', '-DMBEDTLS_CONFIG_FILE="sha256_only.h"'])
    for file in [name + '.c', 'library/platform_util.c', 'library/sha256.c']
  ]);
  { imports: program('imports', [object('imports.c')]), checksums: hashing('checksums'), oci: hashing('oci') }
