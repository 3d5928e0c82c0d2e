// `child_process`. A child runs to its end at once, with files in place of pipes.
const EventEmitter = require('events');
const fs = require('fs');
const path = require('path');
const { sandbox, refuse, ESBUILD } = require('./sandbox.cjs');

/**
 * @typedef {object} Options
 * @property {string} [cwd]
 * @property {NodeJS.ProcessEnv} [env]
 * @property {string | Uint8Array} [input]
 * @property {BufferEncoding | 'buffer'} [encoding]
 * @property {string | boolean} [shell]
 * @property {string | (string | number | null)[]} [stdio]
 *
 * @typedef {{ status: number, stdout: Buffer | string, stderr: Buffer | string }} Result
 */

const NOT_FOUND = 127;

/** @type {(strings: string[]) => Uint8Array} */
const terminated = (strings) => new TextEncoder().encode(strings.map((string) => `${string}\0`).join(''));

/** Sorts the optional arguments. @type {(rest: any[]) => [string[], Options, Function | undefined]} */
const parameters = (rest) => [
  rest.find(Array.isArray) ?? [],
  rest.find((value) => value && typeof value === 'object' && !Array.isArray(value)) ?? {},
  rest.find((value) => typeof value === 'function'),
];

/**
 * Returns the child's stream `number`, and its file if it stands for a pipe.
 * @type {(number: number, options: Options, directory: string) => { fd: number, file?: string }}
 */
function openStream(number, { stdio, input }, directory) {
  const kind = Array.isArray(stdio) ? stdio[number] : stdio;
  if (typeof kind === 'number') return { fd: kind };
  if (kind === 'inherit' && (number > 0 || input === undefined)) return { fd: number };
  const file = `${directory}/${number}`;
  fs.writeFileSync(file, number === 0 ? (input ?? '') : '');
  return { fd: fs.openSync(file, 'r+'), file };
}

/** @type {(command: string, ...rest: any[]) => Result} */
function spawnSync(command, ...rest) {
  const [args, options] = parameters(rest);
  const words = [command, ...args];
  const cwd = path.resolve(options.cwd ?? '.');
  const directory = fs.mkdtempSync('/tmp/.child');
  const streams = [0, 1, 2].map((number) => openStream(number, options, directory));
  const variables = Object.entries({ PATH: process.env.PATH, ...(options.env ?? process.env), PWD: cwd });
  // The shell searches the `PATH`, and reads `#!`.
  const script = options.shell ? [`. ${__dirname}/missing.sh; ${words.join(' ')}`] : ['exec "$@"', 'sh', ...words];
  const ending = sandbox.spawn(
    terminated(['/in/shell/busybox.wasm', cwd, 'sh', '-c', ...script]),
    terminated(variables.filter(([, value]) => value !== undefined).map((pair) => pair.join('='))),
    new Uint8Array(Uint32Array.from(streams.flatMap(({ fd }, number) => [number, fd])).buffer),
  );
  const [, stdout, stderr] = streams.map(({ fd, file }) => {
    if (!file) return '';
    fs.closeSync(fd);
    return options.encoding && options.encoding !== 'buffer'
      ? fs.readFileSync(file, options.encoding)
      : fs.readFileSync(file);
  });
  fs.rmSync(directory, { recursive: true });
  const status = ending % 256 ? 128 + ending : ending / 256;
  if (status === NOT_FOUND && !options.shell) refuse(`\`${words.join(' ')}\` needs a program that a build lacks`);
  return { status, stdout, stderr };
}

/** @type {(command: string, result: Result) => Error | null} */
const toError = (command, result) =>
  result.status
    ? Object.assign(new Error(`Command failed: ${command}\n${result.stderr}`), result, { code: result.status })
    : null;

/** @type {(command: string, ...rest: any[]) => Buffer | string} */
function execFileSync(command, ...rest) {
  const result = spawnSync(command, ...rest);
  if (!parameters(rest)[1].stdio) process.stderr.write(result.stderr);
  if (result.status) throw toError(command, result);
  return result.stdout;
}

/** @type {(command: string, ...rest: any[]) => EventEmitter} */
function spawn(command, ...rest) {
  const [args, options] = parameters(rest);
  if (command === ESBUILD && args[0]?.startsWith('--service')) return require('./service.cjs')(args[0]);
  const { PassThrough } = require('stream');
  const child = Object.assign(new EventEmitter(), { stdout: new PassThrough(), stderr: new PassThrough() });
  setImmediate(() => {
    const { status, stdout, stderr } = spawnSync(command, args, options);
    child.stdout.end(stdout);
    child.stderr.end(stderr);
    setImmediate(() => ['exit', 'close'].forEach((event) => child.emit(event, status, null)));
  });
  return child;
}

/** Returns `exec` or `execFile`. @type {(shell: boolean) => Function} */
function withCallback(shell) {
  /** @type {(command: string, ...rest: any[]) => void} */
  const start = (command, ...rest) => {
    const [args, options, callback] = parameters(rest);
    const result = spawnSync(command, args, { encoding: 'utf8', shell, ...options });
    setImmediate(() => callback?.(toError(command, result), result.stdout, result.stderr));
  };
  /** @type {(command: string, ...rest: any[]) => Promise<Result>} */
  const promised = async (command, ...rest) => {
    const [args, options] = parameters(rest);
    const result = spawnSync(command, args, { encoding: 'utf8', shell, ...options });
    if (result.status) throw toError(command, result);
    return result;
  };
  return Object.defineProperty(start, require('util').promisify.custom, { value: promised });
}

module.exports = {
  spawn,
  spawnSync,
  execFileSync,
  /** @type {(command: string, options?: Options) => Buffer | string} */
  execSync: (command, options) => execFileSync(command, { ...options, shell: true }),
  // `util` needs the variables, which are not set yet when this file is loaded.
  get exec() {
    return withCallback(true);
  },
  get execFile() {
    return withCallback(false);
  },
};
