// Finishes the plugin that `graft` has made with ../go.wat. The arguments are its input and its output.
const fs = require('fs');

/** Moves the glue's imports to the module `assize`. @type {(module: Buffer) => Buffer} */
function withPluginImports(module) {
  const IMPORT_SECTION = 2;
  for (let section = 8; ;) {
    let [content, size] = [section + 1, 0];
    do size += (module[content] & 0x7f) << (7 * (content - section - 1));
    while (module[content++] & 0x80);
    if (module[section] === IMPORT_SECTION) {
      const entries = module
        .toString('latin1', content, content + size)
        .replaceAll('\x16wasi_snapshot_preview1', '\x06assize');
      const header = Uint8Array.of(IMPORT_SECTION, (entries.length & 0x7f) | 0x80, entries.length >> 7);
      return Buffer.concat([
        module.subarray(0, section),
        header,
        Buffer.from(entries, 'latin1'),
        module.subarray(content + size),
      ]);
    }
    section = content + size;
  }
}

fs.writeFileSync(process.argv[3], withPluginImports(fs.readFileSync(process.argv[2])));
