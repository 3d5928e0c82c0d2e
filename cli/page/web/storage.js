// The files that the browser keeps for this site. Without a secure context, nothing is kept.

export const BASE = new URL('.', import.meta.url).href

const cache = globalThis.caches?.open(`assize data ${BASE}`).catch(() => undefined)

/** Returns the bytes of a file, or `undefined`. */
export async function load (path) {
  const response = await (await cache)?.match(BASE + path)
  return response && new Uint8Array(await response.arrayBuffer())
}

/** Returns `false` if the browser refuses to keep the file. */
export async function save (path, content) {
  const opened = await cache
  return opened !== undefined && opened.put(BASE + path, new Response(content)).then(() => true, () => false)
}

export async function has (path) {
  return await (await cache)?.match(BASE + path) !== undefined
}

export async function loadJson (path) {
  const bytes = await load(path)
  return bytes && JSON.parse(new TextDecoder().decode(bytes))
}

/** Runs `work` while other tabs cannot do the same for this path. */
export function locked (path, work) {
  return navigator.locks?.request(BASE + path, work) ?? work()
}

/** Replaces a JSON file by `change(old)`. */
export function update (path, change) {
  return locked(path, async () => save(path, JSON.stringify(change(await loadJson(path)))))
}

/** Returns the path of the file for an id or a key. */
export function pathOf (directory, id) {
  return `${directory}/${id.split(':')[1]}`
}
