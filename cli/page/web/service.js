// The service worker. It keeps the page for offline use, and lets programs wait for input.

const BASE = new URL('.', location).href
const CACHE = `assize page ${BASE}`
const FILES = `index.html site.json graph page.wasm style.css icon.svg app.js builds.js dom.js host.js mirrors.js
  package.js site.js storage.js terminal.js trust.js worker.js`.split(/\s+/)

/** Time after which the saved copy of a file is used, in milliseconds. */
const WAIT_MAX = 3000

const wait = milliseconds => new Promise(resolve => setTimeout(resolve, milliseconds))

/** Replaces all files of the page, or none. Files of two versions would not fit together. */
const refresh = cache => cache.addAll(FILES.map(path => new Request(BASE + path, { cache: 'no-cache' })))

async function keep (manual) {
  const cache = await caches.open(CACHE)
  if (!await cache.match(BASE + FILES[0])) await refresh(cache)
  for (const path of manual) {
    if (!await cache.match(BASE + path)) await cache.add(BASE + path)
  }
}

async function respond (event, path) {
  const cache = await caches.open(CACHE)
  if (!await cache.match(BASE + path)) return fetch(event.request)
  if (path === FILES[0] || !FILES.includes(path)) {
    const update = (path === FILES[0] ? refresh(cache) : cache.add(BASE + path)).catch(() => {})
    event.waitUntil(update)
    await Promise.race([update, wait(WAIT_MAX)])
  }
  // Navigations refuse a response that came from a redirect.
  const saved = await cache.match(BASE + path)
  return new Response(saved.body, saved)
}

// A running program cannot receive messages, but it can wait for the response to a request.
async function input (id) {
  const channel = new BroadcastChannel(BASE)
  const line = new Promise(resolve => { channel.onmessage = ({ data }) => data.id === id && 'text' in data && resolve(data.text) })
  channel.postMessage({ id })
  // Browsers end service workers that take long to respond.
  const text = await Promise.race([line, wait(15_000)])
  channel.close()
  return new Response(text, { status: text === undefined ? 202 : 200, headers: { 'assize-input': id } })
}

addEventListener('install', () => skipWaiting())

addEventListener('message', event => {
  event.waitUntil(clients.claim().then(() => keep([...FILES, ...event.data])).then(() => event.source.postMessage('kept')))
})

addEventListener('fetch', event => {
  const url = event.request.url.split(/[?#]/)[0]
  const path = url.slice(BASE.length) || 'index.html'
  if (event.request.method !== 'GET' || !url.startsWith(BASE)) return
  if (path.startsWith('input/')) event.respondWith(input(path))
  else if (FILES.includes(path) || path.startsWith('manual/')) event.respondWith(respond(event, path))
})
