// The functions of ../sandbox.c, and what the processes of one build share.
const fs = require('fs');

/**
 * @typedef {object} Sandbox
 * @property {(args: Uint8Array, env: Uint8Array, pairs: Uint8Array) => number} spawn
 * @property {(path: Uint8Array) => number} load
 * @property {(instance: number, operation: number, value: number) => number} call
 * @property {(instance: number, from: number, to: Uint8Array) => void} read
 * @property {(bytes: Uint8Array) => number} address
 * @property {(operation: number, value: number) => void} onCall
 */

/** @type {Sandbox} */
const sandbox = Reflect.get(globalThis, 'sandbox');

// The build fails if this file exists, even if the project's script has ignored the error.
const REFUSAL = '/tmp/.refusal';

/** @type {(reason: string) => never} */
function refuse(reason) {
  fs.appendFileSync(REFUSAL, `${reason}\n`);
  process.exit(1);
}

module.exports = { sandbox, refuse, REFUSAL, ESBUILD: '/tmp/.commands/esbuild' };
