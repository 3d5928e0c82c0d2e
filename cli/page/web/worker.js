// The worker, which loads archives and runs guests. The page ends it to stop a guest.

import { Host } from './host.js'
import { download } from './mirrors.js'
import { BASE, has, load, pathOf, save } from './storage.js'

const ARCHIVE_BYTES_MAX = 1 << 30

/** Maximum number of characters that wait to be shown. Older ones are dropped. */
const LOG_CHARACTERS_MAX = 1 << 17

/** Maximum number of messages with output in a tenth of a second. More would block the page. */
const BURST_MAX = 100

const terminal = {
  decoder: new TextDecoder(),
  waiting: '',
  burst: { begun: 0, count: 0 },
  /** The unread part of the last line. */
  line: new Uint8Array(),

  log (bytes) {
    this.waiting += this.decoder.decode(bytes.subarray(-LOG_CHARACTERS_MAX), { stream: true })
    if (this.waiting.length > 2 * LOG_CHARACTERS_MAX) this.waiting = this.waiting.slice(-LOG_CHARACTERS_MAX)
    if (Date.now() > this.burst.begun + 100) this.burst = { begun: Date.now(), count: 0 }
    if (this.burst.count++ < BURST_MAX) this.flush()
  },

  flush () {
    if (this.waiting) postMessage({ log: this.waiting })
    this.waiting = ''
  },

  input (length) {
    this.flush()
    if (this.line.length === 0) this.line = new TextEncoder().encode(this.nextLine())
    const bytes = this.line.subarray(0, length)
    this.line = this.line.subarray(length)
    return bytes
  },

  nextLine () {
    const id = `input/${this.session}/${this.lines++}`
    try {
      for (;;) {
        const request = new XMLHttpRequest()
        request.open('GET', BASE + id, false)
        request.send()
        if (request.getResponseHeader('assize-input') !== id) throw new Error('no service worker')
        if (request.status === 200) return request.responseText
      }
    } catch {
      postMessage({ log: '\n[Input needs a service worker, and therefore HTTPS or localhost.]\n' })
      return ''
    }
  }
}

let host

/** The files that are being saved. */
const saving = []

/** The mirrors that have sent a wrong archive. They are asked last. */
const liars = new Set()

async function loadArchive (nar, mirrors) {
  const path = pathOf('archives', nar)
  const add = bytes => host.request('addArchive', { nar }, bytes)
  try {
    const saved = await load(path)
    if (saved) return add(saved)
  } catch (error) {
    if (host.isBroken) throw error
  }
  for (const mirror of mirrors.toSorted((a, b) => liars.has(a) - liars.has(b))) {
    let shown = 0
    const onProgress = bytes => { if (bytes > shown + 2e6) postMessage({ downloaded: shown = bytes }) }
    const bytes = await download(mirror, path, { limit: ARCHIVE_BYTES_MAX, seconds: 3600, onProgress }).catch(error => {
      postMessage({ problem: `${mirror} is not available: ${error.message}` })
    })
    if (!bytes) continue
    try {
      add(bytes)
      return saving.push(save(path, bytes))
    } catch (error) {
      if (host.isBroken) throw error
      liars.add(mirror)
      postMessage({ problem: `${mirror} has sent a wrong archive for ${nar}: ${error.message}` })
    }
  }
  throw new Error(`${nar} is not saved in this browser, and no mirror has sent it`)
}

const operations = {
  async start ({ module }) {
    host = await Host.create(module, terminal)
  },

  async load ({ nars, mirrors }) {
    for (const nar of new Set(host.request('prepare', { nars }))) await loadArchive(nar, mirrors)
  },

  /** Saves archives that are in memory, and waits for all others. Returns `false` if the browser refuses. */
  async keep ({ nars }) {
    for (const nar of nars) {
      if (await has(pathOf('archives', nar))) continue
      host.request('archive', { nar })
      saving.push(save(pathOf('archives', nar), host.bytes))
    }
    return (await Promise.all(saving.splice(0))).every(Boolean)
  },

  run (fields) {
    Object.assign(terminal, { session: fields.session, lines: 0, line: new Uint8Array() })
    return host.request('run', fields)
  }
}

onmessage = async ({ data: { op, fields, bytes } }) => {
  let answer
  try {
    answer = op in operations ? { value: await operations[op](fields) } : { value: host.request(op, fields, bytes), bytes: host.bytes }
  } catch (error) {
    answer = { error: error.message, isBroken: host?.isBroken ?? true }
  }
  terminal.flush()
  postMessage({ answer }, answer.bytes ? [answer.bytes.buffer] : [])
}
