// The modules of Node.js. Each function returns one. Most of the code is in packages from npm.

const polyfill = (name) => runtime.require(`${name}/`);

const MESSAGES = {
  EACCES: 'permission denied',
  EEXIST: 'file already exists',
  EISDIR: 'illegal operation on a directory',
  ENOENT: 'no such file or directory',
  ENOTDIR: 'not a directory',
  ENOTEMPTY: 'directory not empty',
  EPERM: 'operation not permitted',
  EROFS: 'read-only file system',
};

// Makes a system call, and throws its error.
runtime.call = (syscall, ...args) => {
  const errno = host[syscall](...args);
  if (typeof errno !== 'number' || errno >= 0) return errno;
  // The remaining error of WASI is ENOTCAPABLE, for a path outside the granted directories.
  const code = Object.keys(host).find((key) => /^E[A-Z]+$/.test(key) && host[key] === -errno) ?? 'EACCES';
  const path = typeof args[0] === 'string' ? args[0] : undefined;
  const message = `${code}: ${MESSAGES[code] ?? 'system call failed'}, ${syscall}${path ? ` '${path}'` : ''}`;
  throw Object.assign(error(code, message), { errno, syscall, path });
};

// A module that can be imported, but whose functions fail. Many programs import more than they use.
const unavailable =
  (module, names, working = {}) =>
  () => ({
    ...Object.fromEntries(
      names.split(' ').map((name) => [
        name,
        function () {
          throw error('ERR_FEATURE_UNAVAILABLE_ON_PLATFORM', `${module}.${name} is not available in Assize`);
        },
      ]),
    ),
    ...working,
  });

function assert() {
  // A dependency of the package `util` imports the module `util`, which would be incomplete in the other order.
  require('util');
  return polyfill('assert');
}

function buffer() {
  const exports = polyfill('buffer');
  // The package decodes UTF-8 in JavaScript, which is slow.
  const { toString } = exports.Buffer.prototype;
  exports.Buffer.prototype.toString = function (encoding, start, end) {
    const isUtf8 = /^utf-?8$/i.test(encoding ?? 'utf8');
    return isUtf8
      ? host.decode(this.subarray(Math.max(start ?? 0, 0), end))
      : toString.call(this, encoding, start, end);
  };
  exports.constants = { MAX_LENGTH: exports.kMaxLength, MAX_STRING_LENGTH: 2 ** 30 - 1 };
  return exports;
}

function crypto() {
  const getRandomValues = (array) => {
    runtime.call('random', new Uint8Array(array.buffer, array.byteOffset, array.byteLength));
    return array;
  };
  const randomBytes = (size) => getRandomValues(Buffer.alloc(size));
  const randomUUID = () => {
    const bytes = randomBytes(16);
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    return bytes.toString('hex').replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  };
  function createHash(algorithm) {
    const name = algorithm.toLowerCase().replace('-', '');
    const hash = require(`@noble/hashes/${/^(md5|sha1)$/.test(name) ? 'legacy' : 'sha2'}.js`)[name]?.create();
    if (!hash) throw error('ERR_CRYPTO_INVALID_DIGEST', `unsupported hash function ${algorithm}`);
    return {
      update(data, encoding) {
        hash.update(Buffer.from(data, encoding));
        return this;
      },
      digest: (encoding) => (encoding ? Buffer.from(hash.digest()).toString(encoding) : Buffer.from(hash.digest())),
    };
  }
  const randomFillSync = (array, start = 0, size) =>
    getRandomValues(array.subarray(start).subarray(0, size)) && array;
  return unavailable('crypto', 'createCipheriv createDecipheriv createHmac pbkdf2Sync timingSafeEqual', {
    createHash,
    getHashes: () => ['md5', 'sha1', 'sha224', 'sha256', 'sha384', 'sha512'],
    getRandomValues,
    randomBytes,
    randomFillSync,
    randomUUID,
    webcrypto: { getRandomValues, randomUUID },
  })();
}

function path() {
  const exports = polyfill('path-browserify');
  // Archivers use these two to refuse dangerous names on every system.
  const rootOf = (it) => /^(?:[\\/]{2}[^\\/]+[\\/]+[^\\/]+|[a-z]:)?[\\/]?/i.exec(it)[0];
  const win32 = unavailable('path.win32', 'basename dirname extname format join normalize relative resolve', {
    sep: '\\',
    delimiter: ';',
    isAbsolute: (it) => /^([a-z]:)?[\\/]/i.test(it),
    parse(it) {
      const root = rootOf(it);
      const rest = exports.parse(it.slice(root.length).replaceAll('\\', '/'));
      return { ...rest, root, dir: it.slice(0, root.length + rest.dir.length) };
    },
  })();
  return Object.assign(exports, { win32, toNamespacedPath: (it) => it });
}

function url() {
  function fileURLToPath(value) {
    const { protocol, pathname } = new URL(value);
    if (protocol !== 'file:') throw error('ERR_INVALID_URL_SCHEME', `${value} is not a file URL`, TypeError);
    return decodeURIComponent(pathname);
  }
  function pathToFileURL(file) {
    const absolute = require('path')
      .resolve(file)
      .replace(/(?<!\/)$/, file.endsWith('/') ? '/' : '');
    return new URL(`file://${absolute.replace(/[%?#\\\s]/g, encodeURIComponent)}`);
  }
  const legacy = (name) => (...args) => polyfill('url')[name](...args);
  return {
    URL,
    URLSearchParams,
    fileURLToPath,
    pathToFileURL,
    Url: function () {
      return new (polyfill('url').Url)();
    },
    parse: legacy('parse'),
    resolve: legacy('resolve'),
    format: (it) => (it instanceof URL ? it.href : legacy('format')(it)),
    domainToASCII: (name) => require('punycode').toASCII(name.toLowerCase()),
  };
}

function util() {
  // The package lists the members of `Atomics`, which QuickJS lacks on WASI.
  globalThis.Atomics = {};
  const { inspect, format, formatWithOptions, stripVTControlCharacters } = require('node-inspect-extracted');
  delete globalThis.Atomics;
  function styleText(styles, text, { validateStream = true, stream = process.stdout } = {}) {
    if (validateStream && !stream.isTTY) return text;
    const codes = [styles]
      .flat()
      .filter((it) => it !== 'none')
      .map((it) => inspect.colors[it]);
    return codes.reduceRight((inner, [on, off]) => `\x1b[${on}m${inner}\x1b[${off}m`, text);
  }
  return {
    ...polyfill('util'),
    inspect,
    format,
    formatWithOptions,
    stripVTControlCharacters,
    styleText,
    aborted: (signal) => new Promise((done) => (signal.aborted ? done() : signal.addEventListener('abort', done))),
    TextDecoder,
    TextEncoder,
    parseArgs: (config) => require('@pkgjs/parseargs').parseArgs(config),
    isDeepStrictEqual: (a, b) => require('assert/build/internal/util/comparisons').isDeepStrictEqual(a, b),
  };
}

function zlib() {
  const exports = polyfill('browserify-zlib');
  const constants = Object.fromEntries(Object.entries(exports).filter(([key]) => key.startsWith('Z_')));
  return { ...exports, constants };
}

function consumers() {
  const buffer = async (stream) => Buffer.concat(await Array.fromAsync(stream, (it) => Buffer.from(it)));
  const text = async (stream) => (await buffer(stream)).toString();
  return { buffer, text, json: async (stream) => JSON.parse(await text(stream)) };
}

// Nothing can subscribe, so nothing needs to be published.
const channel = () => unavailable('Channel', 'subscribe', { hasSubscribers: false, publish() {} })();

// Programs create such objects when they are imported.
const inert = (name, methods) => class {
  constructor() {
    Object.assign(this, unavailable(name, methods)());
  }
};

const http = (name) =>
  unavailable(name, 'ClientRequest IncomingMessage Server ServerResponse createServer get request', {
    Agent: inert('Agent', 'addRequest'),
    METHODS: ['CONNECT', 'DELETE', 'GET', 'HEAD', 'OPTIONS', 'PATCH', 'POST', 'PUT', 'TRACE'],
    STATUS_CODES: {},
  });

const os = () => ({
  EOL: '\n',
  constants: { signals: runtime.signals, errno: {} },
  arch: () => process.arch,
  platform: () => process.platform,
  type: () => 'WASI',
  release: () => '0.0.0',
  endianness: () => 'LE',
  hostname: () => 'localhost',
  homedir: () => process.env.HOME ?? runtime.directory,
  tmpdir: () => process.env.TMPDIR ?? '/tmp',
  availableParallelism: () => 1,
  cpus: () => [],
});

// The marks of `performance` are only for profilers.
const ignore = () => {};
Object.assign(performance, { mark: ignore, measure: ignore, clearMarks: ignore, clearMeasures: ignore });

return {
  assert,
  buffer,
  crypto,
  os,
  path,
  url,
  util,
  zlib,
  'assert/strict': () => require('assert').strict,
  console: () => console,
  constants: () => require('fs').constants,
  events: () =>
    Object.assign(polyfill('events'), unavailable('events', 'addAbortListener on')(), {
      errorMonitor: Symbol('events.errorMonitor'),
      setMaxListeners: (count, ...all) => all.forEach((it) => it.setMaxListeners?.(count)),
    }),
  fs: () => unavailable('fs', 'unwatchFile watch watchFile', runtime.include('fs'))(),
  'fs/promises': () => require('fs').promises,
  module: () => runtime.Module,
  'path/posix': () => require('path'),
  perf_hooks: () => ({ performance }),
  process: () => process,
  punycode: () => polyfill('punycode'),
  querystring: () => ({ ...polyfill('querystring-es3'), escape: encodeURIComponent, unescape: decodeURIComponent }),
  readline: () => unavailable('readline', 'emitKeypressEvents', require('./readline.cjs'))(),
  'readline/promises': () => require('readline'),
  stream: () => Object.assign(polyfill('readable-stream'), require('readable-stream/lib/internal/streams/state')),
  'stream/consumers': consumers,
  'stream/promises': () => require('stream').promises,
  string_decoder: () => polyfill('string_decoder'),
  timers: () => ({ setTimeout, setInterval, setImmediate, clearTimeout, clearInterval, clearImmediate }),
  'timers/promises': () => ({
    setTimeout: (delay, value) => new Promise((resolve) => setTimeout(resolve, delay, value)),
    setImmediate: (value) => new Promise((resolve) => setImmediate(resolve, value)),
    scheduler: { wait: (delay) => require('timers/promises').setTimeout(delay), yield: () => new Promise(setImmediate) },
  }),
  tty: unavailable('tty', 'ReadStream WriteStream', { isatty: (fd) => host.isatty(fd) }),
  'util/types': () => require('util').types,

  async_hooks: unavailable('async_hooks', 'AsyncResource createHook executionAsyncId', {
    AsyncLocalStorage: inert('AsyncLocalStorage', 'enterWith getStore run'),
  }),
  child_process: unavailable('child_process', 'ChildProcess exec execFile execFileSync execSync fork spawn spawnSync'),
  cluster: unavailable('cluster', 'fork', { isPrimary: true, isMaster: true, isWorker: false }),
  dgram: unavailable('dgram', 'createSocket'),
  diagnostics_channel: unavailable('diagnostics_channel', 'subscribe', { channel, tracingChannel: channel }),
  dns: unavailable('dns', 'lookup resolve'),
  'dns/promises': () => require('dns'),
  http: http('http'),
  http2: unavailable('http2', 'connect createServer', { constants: {} }),
  https: http('https'),
  inspector: unavailable('inspector', 'Session open'),
  net: unavailable('net', 'Server Socket connect createConnection createServer isIP isIPv4 isIPv6'),
  'stream/web': unavailable('stream/web', 'ReadableStream TransformStream WritableStream'),
  tls: unavailable('tls', 'TLSSocket connect createSecureContext createServer'),
  v8: unavailable('v8', 'deserialize getHeapStatistics serialize'),
  vm: unavailable('vm', 'Script createContext runInContext runInNewContext runInThisContext'),
  worker_threads: unavailable('worker_threads', 'MessageChannel Worker', { isMainThread: true, parentPort: null, threadId: 0 }),
};
