// Creates elements. All text goes into text nodes, so no data is ever parsed as HTML.

export function element (tag, properties, ...children) {
  const created = document.createElement(tag)
  for (const [name, value] of Object.entries(properties ?? {})) {
    if (name.includes('-')) created.setAttribute(name, value)
    else created[name] = value
  }
  return fill(created, ...children)
}

/** Replaces the children of an element. Arrays are flattened, and empty values are left out. */
export function fill (parent, ...children) {
  parent.replaceChildren(...children.flat(Infinity).filter(child => child || child === 0))
  return parent
}

export const paragraph = (...children) => element('p', {}, ...children)
export const row = (...children) => element('div', { className: 'row' }, ...children)
export const list = items => items.length > 0 && element('ul', {}, items.map(item => element('li', {}, item)))
export const section = (title, ...children) => element('section', { 'aria-label': title }, element('h2', {}, title), ...children)
export const button = (text, onclick, className = '') => element('button', { type: 'button', onclick, className }, text)

/** Turns a message of the program into a sentence. Its backticks mark code. */
export function sentence (text) {
  return `${text[0].toUpperCase()}${text.slice(1)}.`.split('`').map((part, n) => n % 2 ? element('code', {}, part) : part)
}

export const tableRow = cells => element('tr', {}, cells.map(cell => element('td', {}, cell)))

export function table (titles, rows, className = '') {
  const head = element('thead', {}, element('tr', {}, titles.map(title => element('th', { scope: 'col' }, title))))
  const body = element('tbody', {}, rows.map(tableRow))
  return element('div', { className: 'scroll', tabIndex: 0 }, element('table', { className }, head, body))
}

export function saveFile (name, bytes) {
  // With another type, the browser could open the file with the rights of this page.
  const href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }))
  element('a', { href, download: name.split('/').pop() }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}

export const count = (n, noun) => `${n} ${noun}${n === 1 ? '' : 's'}`

export function size (bytes) {
  return bytes < 1e4 ? count(bytes, 'byte') : bytes < 1e7 ? `${Math.round(bytes / 1e3)} kB` : `${Math.round(bytes / 1e6)} MB`
}

/** Describes the time at which a feed was last known to be complete. */
export function age (time) {
  if (time === null || time === undefined) return 'none'
  const seconds = Math.max(0, Date.now() / 1000 - time)
  const [unit, length] = [['day', 86400], ['hour', 3600], ['minute', 60]].find(([, length]) => seconds >= length) ?? []
  return unit ? `${count(Math.floor(seconds / length), unit)} ago` : 'just now'
}
