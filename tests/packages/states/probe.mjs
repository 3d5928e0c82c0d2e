// Prints what this run sees.
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'

console.log(JSON.stringify({
  saved: '/.node/prepare.cjs' in createRequire(import.meta.url).cache,
  args: process.argv.slice(2),
  variable: process.env.PROBE_A ?? null,
  cwd: process.cwd(),
  time: Date.now() / 1e3,
  start: Date.now() / 1e3 - process.uptime(),
  zone: new Date().getTimezoneOffset() * 60,
  random: [Math.random(), randomUUID(), process.pid],
  input: readFileSync(0, 'utf8')
}))
