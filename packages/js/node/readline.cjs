// `readline` without line editing, which the terminal does itself.

const EventEmitter = require('events');
const { StringDecoder } = require('string_decoder');

/** @typedef {NodeJS.WritableStream} Output */
/** @typedef {{ input: NodeJS.ReadableStream, output?: Output, prompt?: string }} Options */

class Interface extends EventEmitter {
  /** @type {((answer: string) => void)[]} */
  #questions = [];
  #prompt;
  closed = false;

  /** @param {Options} options */
  constructor({ input, output, prompt = '> ' }) {
    super();
    this.input = input;
    this.output = output;
    this.#prompt = prompt;
    const decoder = new StringDecoder();
    let rest = '';
    input.on('data', (data) => {
      const lines = (rest + (typeof data === 'string' ? data : decoder.write(data))).split(/\r?\n/);
      rest = lines.pop() ?? '';
      for (const line of lines) this.#pass(line);
    });
    input.on('error', (cause) => this.emit('error', cause));
    input.on('end', () => {
      rest += decoder.end();
      if (rest) this.#pass(rest);
      this.close();
    });
    input.resume();
  }

  /** @param {string} line */
  #pass(line) {
    const answer = this.#questions.shift();
    if (answer) answer(line);
    else this.emit('line', line);
  }

  /** @param {string} text @param {(answer: string) => void} [callback] */
  question(text, callback) {
    this.output?.write(text);
    return new Promise((resolve) => this.#questions.push(typeof callback === 'function' ? callback : resolve));
  }

  /** @param {string} text */
  setPrompt(text) {
    this.#prompt = text;
  }

  prompt() {
    this.output?.write(this.#prompt);
  }

  pause() {
    this.input.pause();
  }

  resume() {
    this.input.resume();
  }

  close() {
    if (this.closed) return;
    this.closed = true;
    this.pause();
    this.emit('close');
  }

  [Symbol.asyncIterator]() {
    const lines = new (require('stream').Readable)({ objectMode: true, read: () => this.closed || this.resume() });
    this.on('line', (line) => lines.push(line) || this.pause());
    this.on('close', () => lines.push(null)).on('error', (cause) => lines.destroy(cause));
    return lines[Symbol.asyncIterator]();
  }
}

/** @param {number} by @param {string} letters The commands for backwards and forwards. */
const move = (by, letters) => (by ? `\x1b[${Math.abs(by)}${letters[+(by > 0)]}` : '');

module.exports = {
  Interface,
  /** @param {Options | NodeJS.ReadableStream} input @param {Output} [output] */
  createInterface: (input, output) => new Interface('input' in input ? input : { input, output }),
  /** @param {Output} to @param {number} side */
  clearLine: (to, side) => to.write(`\x1b[${side < 0 ? 1 : side > 0 ? 0 : 2}K`),
  /** @param {Output} to */
  clearScreenDown: (to) => to.write('\x1b[0J'),
  /** @param {Output} to @param {number} x @param {number} [y] */
  cursorTo: (to, x, y) => to.write(typeof y === 'number' ? `\x1b[${y + 1};${x + 1}H` : `\x1b[${x + 1}G`),
  /** @param {Output} to @param {number} x @param {number} y */
  moveCursor: (to, x, y) => to.write(move(x, 'DC') + move(y, 'AB')),
};
