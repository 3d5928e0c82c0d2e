'use strict';

// The command `node` of a build script. It starts the runtime of applications, and adds what only a build can have.
/** @type {(host: any, argv: string[]) => void} */
const start = (host, [name, file]) => {
  const runtime = '/in/node/runtime/start.js';
  const fd = host.open(runtime, host.O_RDONLY);
  const source = new Uint8Array(host.fstat(fd)[4]);
  host.read(fd, source);
  host.close(fd);
  host.script(host.decode(source), runtime)(host, [name, runtime]);
  process.getBuiltinModule('module').createRequire(file)('./node.cjs')(host);
};
// The value of this script.
start;
