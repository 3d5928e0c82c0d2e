// An instance of page.wasm. `../src/host.rs` is the other side.

const encoder = new TextEncoder()
const decoder = new TextDecoder()

// In the order of `Export` in `../src/engine.rs`.
const EXPORTS = ['assize:start', '_start', '_call']

export class Host {
  /** Set after a trap in page.wasm itself, which leaves its state undefined. */
  isBroken = false
  /** The bytes of the last answer. */
  bytes

  #exports
  #queue = []
  #answer
  #failure = null
  /** Modules and instances, by handle. */
  #objects = new Map()
  #handles = 0
  /** The imports of guests. They are exports of page.wasm, so their calls involve no JavaScript. */
  #imports = {}

  /** `terminal` needs the functions `log(bytes)` and `input(length)` if the instance runs guests. */
  static async create (module, terminal) {
    const host = new Host()
    host.#exports = (await WebAssembly.instantiate(module, { host: host.#functions(terminal) })).exports
    for (const [name, value] of Object.entries(host.#exports)) {
      const [from, field] = name.split(':')
      if (field && from !== 'page') (host.#imports[from] ??= {})[field] = value
    }
    return host
  }

  /** Performs an operation of `../src/requests.rs`, and returns its value. */
  request (op, fields = {}, bytes = new Uint8Array()) {
    this.#queue = [encoder.encode(JSON.stringify({ ...fields, op })), bytes]
    this.bytes = undefined
    try {
      this.#exports['page:request']()
    } catch (cause) {
      this.isBroken = true
      throw new Error(`the browser has run out of memory or stack space (${cause.message})`, { cause })
    }
    if (this.#answer.error) throw new Error(this.#answer.error)
    return this.#answer.value
  }

  /** Returns the result of `work`, or records its exception. No guest may catch it. */
  #attempt (work, otherwise) {
    try {
      return work()
    } catch (error) {
      // Everything but a trap keeps the name of its class, which `is_own_trap` looks for.
      const message = error instanceof WebAssembly.RuntimeError ? error.message : error
      this.#failure = error instanceof WebAssembly.Exception ? 'uncaught exception' : String(message)
      return otherwise
    }
  }

  #add (object) {
    this.#objects.set(++this.#handles, object)
    return this.#handles
  }

  #functions (terminal) {
    // Addresses arrive as signed numbers.
    const own = (at, length) => new Uint8Array(this.#exports.memory.buffer, at >>> 0, length >>> 0)
    const buffer = instance => this.#objects.get(instance).memory.buffer
    return {
      next_len: () => this.#queue[0].length,
      next_copy: to => own(to, this.#queue[0].length).set(this.#queue.shift()),
      send: (channel, from, length) => {
        const bytes = own(from, length)
        if (channel === 0) this.#answer = JSON.parse(decoder.decode(bytes))
        else if (channel === 1) this.bytes = bytes.slice()
        else terminal.log(bytes)
      },
      compile: (from, length) => this.#attempt(() => this.#add(new WebAssembly.Module(own(from, length))), 0),
      instantiate: module => this.#attempt(() => {
        return this.#add(new WebAssembly.Instance(this.#objects.get(module), this.#imports).exports)
      }, 0),
      call: (instance, n, argument) => this.#attempt(() => this.#objects.get(instance)[EXPORTS[n]](argument) ?? 0n, 0n),
      release: handle => this.#objects.delete(handle),
      has_failed: () => {
        if (this.#failure === null) return false
        this.#queue.push(encoder.encode(this.#failure))
        this.#failure = null
        return true
      },
      size: instance => buffer(instance).byteLength,
      read: (instance, at, to, length) => own(to, length).set(new Uint8Array(buffer(instance), at, length >>> 0)),
      write: (instance, at, from, length) => new Uint8Array(buffer(instance), at, length >>> 0).set(own(from, length)),
      input: length => this.#queue.push(terminal.input(length >>> 0)),
      now: () => Date.now(),
      // `Atomics.wait` needs response headers that a static server does not send.
      sleep: milliseconds => { for (const end = performance.now() + milliseconds; performance.now() < end;); }
    }
  }
}
