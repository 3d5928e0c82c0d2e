// The global variables of Node.js that QuickJS lacks.

globalThis.global = globalThis;

// Libraries read these properties of a frame, of which QuickJS knows nothing.
Error.prepareStackTrace = (cause, [frame]) =>
  Object.assign(Object.getPrototypeOf(frame), { isEval: () => false, getThis() {}, getTypeName: () => null });
void new Error().stack;

const placeOf = (frame) => (frame.isNative() ? 'native' : `${frame.getFileName()}:${frame.getLineNumber()}`);
// Programs print `stack` alone, because it begins with the message in V8.
Error.prepareStackTrace = (cause, frames) =>
  [
    Error.prototype.toString.call(cause),
    ...frames.map((it) => `${it.getFunctionName() ?? '<anonymous>'} (${placeOf(it)})`),
  ].join('\n    at ');

const printer =
  (stream) =>
  (...args) => {
    const isPlain = args.length === 1 && typeof args[0] === 'string';
    process[stream].write(`${isPlain ? args[0] : require('util').format(...args)}\n`);
  };
const log = printer('stdout');
const warn = printer('stderr');
globalThis.console = {
  log,
  info: log,
  debug: log,
  warn,
  error: warn,
  dir: (value, options) => log(require('util').inspect(value, options)),
  trace: (...args) => warn(new Error(require('util').format(...args)).stack.replace('Error', 'Trace')),
  assert: (isTrue, ...args) => void (isTrue || warn('Assertion failed', ...args)),
};

globalThis.TextEncoder = class TextEncoder {
  encoding = 'utf-8';
  encode(text = '') {
    return host.encode(String(text).toWellFormed());
  }
};

globalThis.TextDecoder = class TextDecoder {
  encoding = 'utf-8';
  #decoder;
  constructor(label = 'utf-8', { fatal = false, ignoreBOM = false } = {}) {
    if (!/^utf-?8$/i.test(label))
      throw error('ERR_ENCODING_NOT_SUPPORTED', `unsupported encoding ${label}`, RangeError);
    Object.assign(this, { fatal, ignoreBOM });
  }
  decode(input = new Uint8Array(), { stream = false } = {}) {
    const bytes = ArrayBuffer.isView(input)
      ? Buffer.from(input.buffer, input.byteOffset, input.byteLength)
      : Buffer.from(input);
    const isWhole = !this.#decoder && !stream;
    const skipsMark = !this.#decoder && !this.ignoreBOM;
    const decoder = this.#decoder ?? new (require('string_decoder').StringDecoder)();
    this.#decoder = stream ? decoder : undefined;
    const text = stream ? decoder.write(bytes) : decoder.end(bytes);
    if (this.fatal && isWhole && !bytes.equals(Buffer.from(text))) {
      throw error('ERR_ENCODING_INVALID_ENCODED_DATA', 'the data is not valid UTF-8', TypeError);
    }
    return skipsMark ? text.replace(/^\uFEFF/, '') : text;
  }
};

function aborting() {
  const exports = require('abort-controller');
  exports.AbortSignal.prototype.throwIfAborted = function () {
    if (this.aborted) throw Object.assign(error('ABORT_ERR', 'This operation was aborted'), { name: 'AbortError' });
  };
  return exports;
}

lazy(globalThis, {
  Buffer: () => require('buffer').Buffer,
  URL: () => require('whatwg-url-minimum').URL,
  URLSearchParams: () => require('whatwg-url-minimum').URLSearchParams,
  AbortController: () => aborting().AbortController,
  AbortSignal: () => aborting().AbortSignal,
  crypto: () => require('crypto'),
  EventTarget: () => require('event-target-shim').EventTarget,
  // The other parts need the data of each language.
  Intl: () => lazy({}, { Segmenter: () => require('unicode-segmenter/intl-adapter').Segmenter }),
});
// The package prefers a global function of this name, so it cannot use its own entry point.
globalThis.structuredClone = (value) => {
  const codec = (name) => require(`./node_modules/@ungap/structured-clone/cjs/${name}.js`)[name];
  return codec('deserialize')(codec('serialize')(value));
};
