// The state of the page: the packages, the feeds, the visitor's choices, and the verdicts.

import { Host } from './host.js'
import { download, readAll } from './mirrors.js'
import { BASE, load, loadJson, locked, pathOf, save, update } from './storage.js'

const FEED_BYTES_MAX = 64 << 20
const GRAPH_BYTES_MAX = 128 << 20
const TRACE_BYTES_MAX = 65 << 20
const GZIP_MAGIC = 0x1f

/** Time after which verdicts are shown although a mirror has not answered, in milliseconds. */
const WAIT_MAX = 2000

/** The source of the feeds from earlier visits. It is often out of date, which is no defect. */
const SAVED = 'this browser'

export const hex = bytes => Array.from(bytes, byte => byte.toString(16).padStart(2, '0')).join('')
export const randomHex = () => hex(crypto.getRandomValues(new Uint8Array(32)))

async function own (path) {
  const response = await fetch(BASE + path)
  if (!response.ok) throw new Error(`cannot load ${path}: status ${response.status}`)
  return new Uint8Array(await response.arrayBuffer())
}

function decompress (graph) {
  if (graph[0] !== GZIP_MAGIC) return graph
  return readAll(new Response(graph).body.pipeThrough(new DecompressionStream('gzip')), length => {
    if (length > GRAPH_BYTES_MAX) throw new Error(`the graph has more than ${GRAPH_BYTES_MAX} bytes`)
  })
}

function engine () {
  const engines = { Firefox: 'spidermonkey', Chrome: 'v8', Version: 'javascriptcore' }
  const [, browser, version] = navigator.userAgent.match(/(Firefox|Chrome|Version)\/(\d+)/) ?? []
  return browser ? `${engines[browser]}-${version}` : 'unknown'
}

/** Dispatches `change` whenever the verdicts or the problems may have changed. */
export class Site extends EventTarget {
  /** The visitor's `{ roster, policy, mirrors }`, or `undefined` before the adoption. */
  choice
  problems = new Set()
  #asked = new Map()
  #verdicts = new Map()
  /** The mirror of each unanswered request. */
  waiting = new Map()

  static async open () {
    const site = new Site()
    const [module, index, graph, choice, executions] = await Promise.all([
      own('page.wasm').then(bytes => WebAssembly.compile(bytes)), own('site.json'), own('graph').then(decompress),
      loadJson('choice'), loadJson('executions')
    ])
    site.index = JSON.parse(new TextDecoder().decode(index))
    if (site.index.version !== 1) throw new Error(`site.json has the unsupported version ${site.index.version}`)
    Object.assign(site, { module, host: await Host.create(module), choice, executions: executions ?? {} })
    try {
      if (choice) site.host.request('trust', choice)
    } catch (error) {
      site.problems.add(`Your saved settings are ignored. ${error.message}`)
      site.choice = undefined
    }
    Object.values(site.executions).forEach(execution => site.host.request('record', execution))
    // The feeds arrive while the graph is read.
    const updated = site.#update()
    site.host.request('graph', {}, graph)
    await updated
    return site
  }

  /** Loads the feeds, and judges. If that takes long, judges early and again at the end. */
  #update () {
    return new Promise((resolve, reject) => {
      const early = setTimeout(() => resolve(this.judge()), WAIT_MAX)
      this.#loadFeeds(this.settings).finally(() => clearTimeout(early)).then(() => this.judge()).then(resolve, reject)
    })
  }

  get proposal () {
    return { roster: this.index.roster, policy: this.index.policy, mirrors: [] }
  }

  get settings () {
    return this.choice ?? this.proposal
  }

  get mirrors () {
    return this.#mirrorsOf(this.settings)
  }

  #mirrorsOf ({ mirrors }) {
    return [...new Set([BASE, ...mirrors, ...this.index.mirrors].map(url => url.replace(/\/?$/, '/')))]
  }

  /** Asks every mirror for the feed of every key, and then for those of their successors. */
  async #loadFeeds (settings) {
    const add = (source, key, bytes) => this.host.request('addFeed', { source, key }, bytes)
    const ask = async (source, key) => {
      const path = pathOf('feeds', key)
      this.waiting.set(source + key, source)
      try {
        add(source, key, await (source === SAVED ? load(path) : download(source, path, { limit: FEED_BYTES_MAX, seconds: 60 })))
      } catch (error) {
        const isOffline = !navigator.onLine
        this.problems.add(isOffline ? 'You are offline, so the verdicts rest on saved feeds.' : `${source} is not available: ${error.message}`)
      }
      this.waiting.delete(source + key)
    }
    const askOnce = (source, key) => this.#asked.get(source + key) ?? this.#asked.set(source + key, ask(source, key)).get(source + key)
    const sources = [SAVED, ...this.#mirrorsOf(settings)]
    let keys = new Map()
    for (let found; (found = this.host.request('keys', settings)).some(([key]) => !keys.has(key));) {
      keys = new Map([...keys, ...found])
      await Promise.all(found.flatMap(([key]) => sources.map(source => askOnce(source, key))))
    }
    for (const { source, key, text } of this.host.request('problems')) {
      if (source !== SAVED && keys.has(key)) this.problems.add(`The feed of ${keys.get(key)} from ${source} ${text}.`)
    }
    this.saved = Promise.all([...keys.keys()].map(key => locked(key, async () => {
      // Another tab may have saved more in the meantime.
      add(SAVED, key, await load(pathOf('feeds', key)))
      this.host.request('feed', { key })
      await save(pathOf('feeds', key), this.host.bytes)
    })))
  }

  #applySettings () {
    this.trust = this.host.request('trust', { ...this.settings, isAdopted: this.choice !== undefined })
  }

  /** Discards the verdicts, because the settings, the feeds or the executions have changed. */
  judge () {
    this.#applySettings()
    this.#verdicts.clear()
    this.dispatchEvent(new Event('change'))
  }

  /** Returns the verdicts on some packages, and judges those that have none yet. */
  verdicts (...packages) {
    const roots = packages.map(it => it.derivation).filter(root => !this.#verdicts.has(root))
    try {
      this.host.request('judge', { roots }).forEach((verdict, n) => this.#verdicts.set(roots[n], verdict))
    } catch (error) {
      // An invalid derivation affects only the packages that need it.
      return packages.length > 1 ? packages.flatMap(it => this.verdicts(it)) : [{ state: 'error', reason: error.message, dissent: [], voters: [] }]
    }
    return packages.map(it => this.#verdicts.get(it.derivation))
  }

  /** Adopts a roster, a policy and further mirrors. Changes nothing if they are invalid. */
  async adopt (choice) {
    this.host.request('trust', { ...choice, isAdopted: false })
    // The old choice holds until the new feeds have arrived.
    this.#applySettings()
    this.choice = { ...choice, proposal: JSON.stringify(this.proposal) }
    if (!await save('choice', JSON.stringify(this.choice))) this.problems.add('This browser cannot save your choice. It lasts until you leave the page.')
    await this.#update()
  }

  report (problem) {
    this.problems.add(problem)
    this.dispatchEvent(new Event('change'))
  }

  /** Records an execution in this browser, and compares it with all claims. */
  record (action, { outputs, transcript }) {
    this.executions[action] = { action, outputs, transcript, engine: engine() }
    this.host.request('record', this.executions[action])
    return this.host.request('compare', { action })
  }

  saveExecutions () {
    return update('executions', saved => ({ ...saved, ...this.executions }))
  }

  /** Yields each mirror that has a trace of an action, along with the trace. */
  async * traces (action) {
    for (const mirror of this.mirrors) {
      const trace = await download(mirror, pathOf('traces', action), { limit: TRACE_BYTES_MAX, seconds: 60 }).catch(() => {})
      if (trace) yield [mirror, trace]
    }
  }

  /** Signs all executions. Returns the visitor's key and an evidence file. */
  async sign () {
    let result
    // The key and its feed are in one file. Continuing an older feed would be an equivocation.
    const isSaved = await update('identity', ({ secret, feed } = { secret: randomHex(), feed: [] }) => {
      result = { key: this.host.request('sign', { secret }, Uint8Array.from(feed)), file: this.host.bytes }
      return { secret, feed: Array.from(result.file) }
    })
    if (!isSaved) throw new Error('the browser refuses to save your key')
    return result
  }
}
