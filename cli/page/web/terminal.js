// The output of a job, the input of a program, and the files that it has written.

import { button, element, fill, list, paragraph, row, saveFile, size } from './dom.js'
import { randomHex } from './site.js'
import { BASE } from './storage.js'

const LOG_CHARACTERS_MAX = 1 << 17
const FILES_MAX = 200
const PREVIEWS_MAX = 3
const PREVIEW_BYTES_MAX = 1 << 20

/** Splits a line into words. Quotes and backslashes work as in a shell. */
export function words (line) {
  const part = /'([^']*)'|"((?:\\.|[^"\\])*)"|\\(.)|([^\s'"\\]+)|(\s+)|./gs
  const all = []
  let isOpen = false
  for (const [, single, double, escaped, plain, space] of line.matchAll(part)) {
    const text = single ?? double?.replace(/\\(["\\$`])/g, '$1') ?? escaped ?? plain
    if (text === undefined && !space) throw new Error('a quote in the arguments is not closed')
    if (!space) all.push((isOpen ? all.pop() : '') + text)
    isOpen = !space
  }
  return all
}

/** Returns the bytes of the files that a visitor has chosen, by name. */
export async function read (files) {
  return new Map(await Promise.all([...files].map(async file => [file.name, new Uint8Array(await file.arrayBuffer())])))
}

/** Shows the jobs of one section of the page. */
export class Terminal {
  #text = ''
  #isBusy = false
  #lines = []
  #log = element('pre', { className: 'log', tabIndex: 0, role: 'log', 'aria-label': 'Output' })
  #status = element('p', { role: 'status' })
  #findings = element('div')
  #stop = Object.assign(button('Stop', () => this.runner.stop()), { hidden: true })
  #field = element('input', { className: 'code', 'aria-label': 'Input', placeholder: 'Input', autocapitalize: 'off', autocomplete: 'off', spellcheck: false })
  #form = element('form', { hidden: true }, row(this.#field, element('button', {}, 'Send'), button('End input', () => this.#send(''))))

  constructor (runner) {
    this.runner = runner
    this.element = element('div', {}, this.#log, this.#form, this.#status, this.#stop, this.#findings)
    this.#form.onsubmit = event => {
      event.preventDefault()
      this.#send(`${this.#field.value}\n`)
      this.#field.value = ''
    }
    this.#field.onkeydown = event => {
      if (!event.ctrlKey || event.key !== 'd') return
      event.preventDefault()
      this.#send('')
    }
  }

  /** Runs a job, which returns its final status. Stops the job of another section first. */
  async job (work, onFinding) {
    if (this.#isBusy) return
    Terminal.active?.runner.stop()
    Terminal.active = this
    this.#isBusy = true
    this.#log.textContent = this.#text = ''
    this.#stop.hidden = false
    fill(this.#findings)
    this.#show('Starting')
    const report = ({ log, status, finding }) => log ? this.#write(log) : status ? this.#show(status) : this.add(onFinding(finding))
    try {
      this.#show(...await this.runner.job(report, work))
    } catch (error) {
      this.#show(error.message.replace(/^./, letter => letter.toUpperCase()), 'error')
    }
    if (Terminal.active === this) Terminal.active = undefined
    this.#isBusy = false
    this.#stop.hidden = true
  }

  add (...children) {
    this.#findings.append(element('div', {}, ...children))
  }

  #show (text, className = '') {
    Object.assign(this.#status, { textContent: text, className })
  }

  #write (text) {
    this.#text = (this.#text + text).slice(-LOG_CHARACTERS_MAX)
    this.frame ??= setTimeout(() => {
      this.frame = undefined
      // Removes escape sequences, and the text that a carriage return overwrites.
      this.#log.textContent = this.#text.replace(/\x1b\[[0-?]*[ -/]*[@-~]/g, '').split('\n').map(it => it.split('\r').findLast(Boolean) ?? '').join('\n')
      this.#log.scrollTop = this.#log.scrollHeight
    }, 10)
  }

  #send (text) {
    this.#write(text)
    this.channel.postMessage({ id: `input/${this.session}/${this.#lines.length}`, text })
    this.#lines.push(text)
  }

  /** Runs a program as a part of a job, and shows the files that it has created or changed. */
  async run (nar, program, args, files = new Map()) {
    Object.assign(this, { session: randomHex(), channel: new BroadcastChannel(BASE) })
    this.#lines = []
    this.channel.onmessage = ({ data: { id, text } }) => {
      const [, session, n] = id.split('/')
      if (session !== this.session || text !== undefined) return
      if (n in this.#lines) return this.channel.postMessage({ id, text: this.#lines[n] })
      if (this.#form.hidden) {
        this.#form.hidden = false
        this.#field.focus()
      }
    }
    try {
      const { nar: directory, failure } = await this.runner.run(nar, program, args, files, this.session)
      await this.showFiles(directory, files)
      return failure ? [`The program has failed: ${failure}`, 'error'] : ['The program has finished.']
    } finally {
      this.channel.close()
      this.#form.hidden = true
    }
  }

  /** Offers the files of an archive for download, except those that equal their version in `known`. */
  async showFiles (nar, known = new Map()) {
    await this.runner.load([nar])
    const all = await this.runner.ask('files', { nar })
    const items = []
    let previews = 0
    for (const { path } of all.slice(0, FILES_MAX)) {
      const bytes = await this.runner.ask('file', { nar, path })
      const old = known.get(path)
      if (old?.length === bytes.length && old.every((byte, n) => byte === bytes[n])) continue
      const shown = previews < PREVIEWS_MAX && bytes.length <= PREVIEW_BYTES_MAX && preview(path, bytes)
      if (shown) previews++
      const name = path || 'output'
      items.push([button(`Save ${name}`, () => saveFile(name, bytes)), ` ${size(bytes.length)}`, shown])
    }
    this.add(list(items), all.length > FILES_MAX && paragraph(`Only ${FILES_MAX} of ${all.length} files are shown.`))
  }
}

function preview (path, bytes) {
  const type = { png: 'png', jpg: 'jpeg', gif: 'gif', svg: 'svg+xml' }[path.split('.').pop()]
  if (type) {
    // A `data:` address has no origin, so an SVG file gets no rights.
    return element('img', { alt: path, src: `data:image/${type};base64,${btoa(Array.from(bytes, it => String.fromCharCode(it)).join(''))}` })
  }
  return !bytes.includes(0) && element('pre', { className: 'log', tabIndex: 0 }, new TextDecoder().decode(bytes.subarray(0, 1 << 14)))
}
