// The child process to which esbuild's JavaScript API sends its requests. The API itself is the project's own copy.
const EventEmitter = require('events');
const { refuse, ESBUILD } = require('./sandbox.cjs');
const go = require('./go.cjs');

/** @typedef {(argument: string, reply: (bytes: Uint8Array) => void) => (request: Uint8Array) => void} Service */

/** Starts a process for each request. @type {Service} */
function oneAtATime(argument, reply) {
  let hasGreeted = false;
  return (request) => {
    const { status, stdout } = require('child_process').spawnSync(ESBUILD, [argument], {
      input: request,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    if (status) refuse("esbuild has failed; if the script uses a plugin or a context, set `compiler: 'esbuild-wasm'`");
    // Each process begins with its version, after a length.
    const answer = stdout.subarray(hasGreeted ? 4 + stdout.readUInt32LE(0) : 0);
    hasGreeted = true;
    setImmediate(reply, answer);
  };
}

/** Runs esbuild inside this process, so that it can call the script's plugins. @type {Service} */
function inProcess(argument, reply) {
  const fs = require('fs');
  let unread = Buffer.alloc(0);
  /** @type {(() => void) | undefined} */
  let resumeReading;
  /** @type {(fd: number, buffer: Uint8Array, offset: number, length: number, position: number | null, done: any) => void} */
  const read = (fd, buffer, offset, length, position, done) => {
    if (fd !== 0) return fs.read(fd, buffer, offset, length, position, done);
    resumeReading = unread.length ? undefined : () => read(fd, buffer, offset, length, position, done);
    if (resumeReading) return;
    const part = unread.subarray(0, length);
    buffer.set(part, offset);
    unread = unread.subarray(part.length);
    setImmediate(done, null, part.length);
  };
  /** @type {typeof read} */
  const write = (fd, buffer, offset, length, position, done) => {
    if (fd !== 1) return fs.write(fd, buffer, offset, length, position, done);
    setImmediate(reply, buffer.slice(offset, offset + length));
    setImmediate(done, null, length);
  };
  go.start([argument], { ...fs, read, write });
  return (request) => {
    unread = Buffer.concat([unread, request]);
    resumeReading?.();
  };
}

/** @type {(argument: string) => EventEmitter} */
module.exports = (argument) => {
  const ignore = () => {};
  const stream = () => Object.assign(new EventEmitter(), { destroy: ignore });
  const stdout = stream();
  const write = (go.isInstalled() ? inProcess : oneAtATime)(argument, (bytes) => stdout.emit('data', bytes));
  const stdin = Object.assign(stream(), { write });
  return Object.assign(new EventEmitter(), { stdin, stdout, ref: ignore, unref: ignore, kill: ignore });
};
