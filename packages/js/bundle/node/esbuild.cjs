// The command `esbuild`.
const go = require('./go.cjs');
const { sandbox } = require('./sandbox.cjs');

const args = process.argv.slice(2);
if (go.isInstalled()) {
  // Go sets the real code. This one remains if it stops without an end.
  process.exitCode = 1;
  go.start(args, require('fs'));
} else {
  // A child takes `/` for its own directory (SPEC §7.11), whose tsconfig.json would then apply to all files.
  // Go needs only `PWD`, which the shell cannot set to another directory.
  const encoder = new TextEncoder();
  const ending = sandbox.spawn(
    encoder.encode(['/in/esbuild/esbuild.wasm', '/', 'esbuild', ...args, ''].join('\0')),
    encoder.encode(`PWD=${process.cwd()}\0${process.env.NODE_PATH ? `NODE_PATH=${process.env.NODE_PATH}\0` : ''}`),
    new Uint8Array(Uint32Array.of(0, 0, 1, 1, 2, 2).buffer),
  );
  process.exitCode = ending ? 1 : 0;
}
