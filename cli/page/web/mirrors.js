// Downloads from mirrors, which may be slow, absent or hostile.

/** Time after which a silent mirror is given up, in milliseconds. */
const SILENCE_MAX = 10_000

/** Returns the bytes of a stream. `check(length)` is called after each piece, and can throw. */
export async function readAll (stream, check) {
  const reader = stream.getReader()
  const pieces = []
  let length = 0
  for (let next; !(next = await reader.read()).done;) {
    pieces.push(next.value)
    check(length += next.value.length)
  }
  const bytes = new Uint8Array(length)
  pieces.reduce((at, piece) => { bytes.set(piece, at); return at + piece.length }, 0)
  return bytes
}

/** Returns the bytes of a file, or `undefined` if the mirror does not have it. */
export async function download (mirror, path, { limit, seconds, onProgress }) {
  const controller = new AbortController()
  const giveUp = (reason, after) => setTimeout(() => controller.abort(new Error(reason)), after)
  const deadline = giveUp('it is too slow', seconds * 1000)
  let silence = giveUp('it does not answer', SILENCE_MAX)
  try {
    const response = await fetch(mirror + path, { signal: controller.signal, cache: 'no-store', credentials: 'omit' })
    if (response.status === 404) return undefined
    if (!response.ok) throw new Error(`it answers with status ${response.status}`)
    return await readAll(response.body, length => {
      clearTimeout(silence)
      silence = giveUp('it does not answer', SILENCE_MAX)
      if (length > limit) throw new Error(`it sends more than ${limit} bytes`)
      onProgress?.(length)
    })
  } finally {
    [deadline, silence].forEach(timer => clearTimeout(timer))
    controller.abort()
  }
}
