// Hosts the build of esbuild for browsers, a Go program, as a plugin (SPEC §7.8). ../go.wat is the other side.
// Go's own `wasm_exec.js` cannot do this, because it needs the program's memory as an `ArrayBuffer`.
const fs = require('fs');
const { sandbox, refuse } = require('./sandbox.cjs');

const MODULE = '/in/esbuild/esbuild.wasm';
const IMPORTS = '/in/esbuild/imports.json';

// The operations of go.wat.
const [SET_FIRST, SET_SECOND, GET_STACK, RESUME, RUN, COPY] = [0, 1, 2, 3, 4, 5];

// Go's linker leaves these addresses free for the arguments.
const [ARGUMENTS_START, ARGUMENTS_END] = [4096, 12288];

// Go stores a reference to a JavaScript value as a NaN, with the type in the high half and a number in the low half.
const NAN = 0x7ff80000;
/** @type {Record<string, number>} */
const TYPES = { object: 1, string: 2, symbol: 3, function: 4 };

let instance = 0;
/** @type {any[]} */
const values = [];
/** @type {Map<any, number>} */
const numbers = new Map();
/** @type {number[]} */
const references = [];
/** @type {Map<number, NodeJS.Timeout>} */
const timers = new Map();
let timerCount = 0;

/** @type {(address: number, size: number) => Uint8Array} */
function read(address, size) {
  const bytes = new Uint8Array(size);
  sandbox.read(instance, address, bytes);
  return bytes;
}

/** @type {(address: number, bytes: Uint8Array) => void} */
function write(address, bytes) {
  sandbox.call(instance, SET_FIRST, sandbox.address(bytes));
  sandbox.call(instance, SET_SECOND, address);
  sandbox.call(instance, COPY, bytes.length);
}

const word = new DataView(new ArrayBuffer(8));
const wordBytes = new Uint8Array(word.buffer);

/** Returns the low half of a word, and leaves all of it in `word`. @type {(address: number) => number} */
function readInteger(address) {
  sandbox.read(instance, address, wordBytes);
  return word.getUint32(0, true);
}

/** @type {(address: number, value: number) => void} */
function writeInteger(address, value) {
  word.setBigInt64(0, BigInt(Math.floor(value)), true);
  write(address, wordBytes);
}

/** @type {(address: number) => Uint8Array} */
const readSlice = (address) => read(readInteger(address), readInteger(address + 8));

/** @type {(address: number) => string} */
const readString = (address) => Buffer.from(readSlice(address).buffer).toString();

/** @type {(address: number) => any} */
function readValue(address) {
  const number = readInteger(address);
  const float = word.getFloat64(0, true);
  return Number.isNaN(float) ? values[number] : float || undefined;
}

/** @type {(address: number) => any[]} */
function readValues(address) {
  const start = readInteger(address);
  return Array.from({ length: readInteger(address + 8) }, (_, index) => readValue(start + 8 * index));
}

/** @type {(value: any) => number} */
function reference(value) {
  const number = numbers.get(value) ?? values.push(value) - 1;
  numbers.set(value, number);
  references[number] = (references[number] ?? 0) + 1;
  return number;
}

/** @type {(address: number, value: any) => void} */
function writeValue(address, value) {
  if (value === undefined || (typeof value === 'number' && value)) {
    word.setFloat64(0, value ?? 0, true);
  } else {
    word.setUint32(0, reference(value), true);
    word.setUint32(4, NAN | (value === null ? 0 : (TYPES[typeof value] ?? 0)), true);
  }
  write(address, wordBytes);
}

/** Stores a result or an exception, and which it is. @type {(offset: number, action: () => any) => void} */
function writeOutcome(offset, action) {
  let outcome;
  let isResult = 1;
  try {
    outcome = action();
  } catch (cause) {
    [outcome, isResult] = [cause, 0];
  }
  // The action may have called Go, which may have moved its stack.
  const address = sandbox.call(instance, GET_STACK, 0) + offset;
  writeValue(address, outcome);
  write(address + 8, Uint8Array.of(isResult));
}

/** @type {(stack: number, count: number) => void} */
function writeCopied(stack, count) {
  writeInteger(stack + 40, count);
  write(stack + 48, Uint8Array.of(1));
}

const resume = () => void sandbox.call(instance, RESUME, 0);

/**
 * Each function finds its arguments on Go's stack, and its results follow them.
 * @type {Record<string, (stack: number) => unknown>}
 */
const imports = {
  wasmExit: (stack) => process.exit(readInteger(stack + 8)),
  wasmWrite: (stack) => fs.writeSync(readInteger(stack + 8), readSlice(stack + 16)),
  resetMemoryDataView() {},
  debug() {},
  nanotime1: (stack) => writeInteger(stack + 8, (performance.now() + 1) * 1e6),
  walltime(stack) {
    const now = Date.now();
    writeInteger(stack + 8, now / 1e3);
    write(stack + 16, new Uint8Array(Uint32Array.of((now % 1e3) * 1e6).buffer));
  },
  scheduleTimeoutEvent(stack) {
    // An idle service must not keep the script alive.
    timers.set(++timerCount, setTimeout(resume, readInteger(stack + 8) + 1).unref());
    write(stack + 16, new Uint8Array(Uint32Array.of(timerCount).buffer));
  },
  clearTimeoutEvent: (stack) => clearTimeout(timers.get(readInteger(stack + 8))),
  getRandomData: (stack) => write(readInteger(stack + 8), require('crypto').randomBytes(readInteger(stack + 16))),
  finalizeRef(stack) {
    const number = readInteger(stack + 8);
    if (--references[number] > 0) return;
    numbers.delete(values[number]);
    values[number] = undefined;
  },
  stringVal: (stack) => writeValue(stack + 24, readString(stack + 8)),
  valueGet: (stack) => writeValue(stack + 32, readValue(stack + 8)[readString(stack + 16)]),
  valueSet: (stack) => Reflect.set(readValue(stack + 8), readString(stack + 16), readValue(stack + 32)),
  valueIndex: (stack) => writeValue(stack + 24, readValue(stack + 8)[readInteger(stack + 16)]),
  valueSetIndex: (stack) => Reflect.set(readValue(stack + 8), readInteger(stack + 16), readValue(stack + 24)),
  valueLength: (stack) => writeInteger(stack + 16, readValue(stack + 8).length),
  valueCall: (stack) => writeOutcome(56, () => readValue(stack + 8)[readString(stack + 16)](...readValues(stack + 32))),
  valueNew: (stack) => writeOutcome(40, () => Reflect.construct(readValue(stack + 8), readValues(stack + 16))),
  valuePrepareString(stack) {
    const bytes = new TextEncoder().encode(String(readValue(stack + 8)));
    writeValue(stack + 16, bytes);
    writeInteger(stack + 24, bytes.length);
  },
  valueLoadString: (stack) => write(readInteger(stack + 16), readValue(stack + 8)),
  copyBytesToGo(stack) {
    const bytes = readValue(stack + 32).subarray(0, readInteger(stack + 16));
    write(readInteger(stack + 8), bytes);
    writeCopied(stack, bytes.length);
  },
  copyBytesToJS(stack) {
    const bytes = readValue(stack + 8).subarray(0, readInteger(stack + 24));
    sandbox.read(instance, readInteger(stack + 16), bytes);
    writeCopied(stack, bytes.length);
  },
};

/** @typedef {{ id: number, args: unknown[], result?: unknown }} Call */

// Go takes each call of one of its functions from `_pendingEvent`.
const events = {
  /** @type {Call | null} */
  _pendingEvent: null,
  _makeFuncWrapper: (/** @type {number} */ id) => callGo.bind(null, id),
};

/** @type {(id: number, ...args: unknown[]) => unknown} */
const callGo = (id, ...args) => {
  /** @type {Call} */
  const call = { id, args };
  events._pendingEvent = call;
  resume();
  return call.result;
};

/** Stores `argv` and the variables, and returns the address of their table. @type {(argv: string[]) => number} */
function writeArguments(argv) {
  const variables = process.env.NODE_PATH ? [`NODE_PATH=${process.env.NODE_PATH}`] : [];
  const strings = [...argv, null, ...variables, null];
  let address = ARGUMENTS_START + 8 * strings.length;
  for (const [index, string] of strings.entries()) {
    const bytes = new TextEncoder().encode(`${string}\0`);
    if (address + bytes.length > ARGUMENTS_END) refuse('the arguments of `esbuild` are longer than 8 KiB');
    writeInteger(ARGUMENTS_START + 8 * index, string === null ? 0 : address);
    write(address, bytes);
    address += bytes.length;
  }
  return ARGUMENTS_START;
}

/** Runs esbuild until it waits. It uses `files` as the module `fs`. @type {(args: string[], files: object) => void} */
function start(args, files) {
  /** @type {string[]} */
  const names = JSON.parse(fs.readFileSync(IMPORTS, 'utf8'));
  const functions = names.map((name) => imports[name.replace(/.*\./, '')]);
  sandbox.onCall = (number, stack) => void functions[number](stack);
  // Go reads these fields, which the runtime lacks.
  Object.assign(fs.Stats.prototype, { rdev: 0, blksize: 4096, blocks: 0 });
  // Go takes 0 for `O_RDONLY`, as Linux does.
  /** @type {(file: string, flags: number, mode: number, done: any) => void} */
  const open = (file, flags, mode, done) =>
    fs.open(file, flags & fs.constants.O_WRONLY ? flags : flags | fs.constants.O_RDONLY, mode, done);
  // A child takes `/` for its own directory (SPEC §7.11), whose tsconfig.json would then apply to all files.
  /** @type {(directory: string, done: any) => unknown} */
  const readdir = (directory, done) => (directory === '/' ? setImmediate(done, null, []) : fs.readdir(directory, done));
  const globals = {
    Array,
    Date,
    Object,
    Uint8Array,
    console,
    process,
    fs: { ...files, open, readdir },
    path: require('path'),
  };
  // Go knows the numbers of these values.
  for (const value of [NaN, 0, null, true, false, globals, events]) references[reference(value)] = Infinity;
  instance = sandbox.load(new TextEncoder().encode(MODULE));
  const table = writeArguments(['esbuild', ...args]);
  sandbox.call(instance, SET_FIRST, 1 + args.length);
  sandbox.call(instance, RUN, table);
}

module.exports = { start, isInstalled: () => fs.existsSync(IMPORTS) };
