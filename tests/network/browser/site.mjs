// Tests the pages of `assize site` in real browsers. `../site.rs` writes the sites, and runs this script.
//
//     node site.mjs SCENARIO DIRECTORY [ARGUMENT...]
//
// DIRECTORY contains the sites. If ASSIZE_SCREENSHOTS is set, screenshots are written to that directory.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { gunzipSync, gzipSync } from 'node:zlib'

import { chromium } from 'playwright-core'

const [scenario, directory, ...rest] = process.argv.slice(2)
const CHROMIUM = process.env.CHROMIUM ?? '/usr/bin/chromium'
const FIREFOX = process.env.FIREFOX ?? 'firefox-esr'
const TYPES = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css', '.svg': 'image/svg+xml' }

// Chromium's sandbox needs privileges that root lacks in a container. The browser only opens our own pages.
const FLAGS = ['--no-sandbox', '--disable-gpu']

/** Repeats the builds of each package until the time is up, and posts the results. */
const CHECK = `<script type="module">
  import { Runner } from './builds.js'
  import { Site } from './site.js'
  const post = (path, value) => fetch(path, { method: 'POST', body: JSON.stringify(value) })
  const site = await Site.open().catch(error => post('/end', error.message))
  const runner = new Runner(site)
  const done = new Map()
  for (const { name, derivation } of site.index.packages) {
    const begun = performance.now()
    const result = await runner.job(() => {}, () => runner.rebuild(derivation, done)).then(
      builds => ({ builds: builds.map(({ trace, ...build }) => build) }), error => ({ error: error.message }))
    await post('/package', { name, seconds: (performance.now() - begun) / 1000, ...result })
  }
  await post('/end', null)
</script>`

/** A static web server. `change(path, bytes)` can falsify a file. */
const server = createServer(async (request, response) => {
  const path = decodeURI(request.url.split('?')[0]).replace(/\/$/, '/index.html')
  if (path.startsWith('/silent/')) return
  // Some hosts remove the name of the index from addresses.
  if (request.url.endsWith('/index.html')) return response.writeHead(308, { location: './' }).end()
  if (request.method === 'POST') server.emit(path, JSON.parse(await text(request)))
  let bytes = path.endsWith('/check.html') ? CHECK : await readFile(join(directory, path)).catch(() => {})
  if (bytes && server.change) bytes = server.change(path, bytes)
  response.writeHead(bytes ? 200 : 404, { 'content-type': TYPES[extname(path)] ?? 'application/octet-stream' })
  response.end(bytes)
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const origin = `http://127.0.0.1:${server.address().port}`

/** Runs a browser without Playwright, until the page posts to /end or the time is up. */
async function launch (name, url, seconds) {
  const profile = mkdtempSync(join(tmpdir(), 'assize-browser-'))
  const quiet = ['--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']
  const [program, ...args] = name === 'firefox'
    ? [FIREFOX, '--headless', '--no-remote', '--profile', profile, url]
    : [CHROMIUM, '--headless', '--remote-debugging-port=0', '--window-size=1000,1040', ...FLAGS, ...quiet, `--user-data-dir=${profile}`, url]
  const browser = spawn(program, args, { stdio: 'ignore', detached: true, env: { ...process.env, HOME: profile } })
  const [failure] = await Promise.race([
    once(server, '/end'),
    once(browser, 'exit').then(() => [`${program} has exited`]),
    new Promise(resolve => setTimeout(resolve, seconds * 1000, []))
  ])
  if (browser.exitCode === null) process.kill(-browser.pid, 'SIGKILL')
  rmSync(profile, { recursive: true, maxRetries: 10 })
  assert.ifError(failure)
}

/** Prints one line of JSON for each package that a browser has built. */
async function engines (name, seconds) {
  server.on('/package', result => console.log(JSON.stringify(result)))
  await launch(name, `${origin}/site/check.html`, seconds)
}

/**
 * Prints the seconds until the first screen has been painted with its verdicts, and until the last
 * verdict. Playwright would compete with the page for the processors.
 */
async function speed () {
  // Each host has its own storage and its own process. The first visit waits for the browser's start.
  const [hosts, times] = [10, []]
  const report = `;new PerformanceObserver(marks => marks.getEntriesByName('all verdicts').length && setTimeout(async () => {
    const times = ['verdicts', 'all verdicts'].map(it => Math.round(performance.getEntriesByName(it)[0].startTime) / 1000)
    await fetch('/times', { method: 'POST', body: JSON.stringify(times) })
    const next = Number(location.hash.slice(3)) + 1
    if (next === ${2 * hosts}) fetch('/end', { method: 'POST', body: 'null' })
    else location.replace('http://host' + next % ${hosts} + '.localhost:' + location.port + '/site/#/?' + next)
  }, 800)).observe({ type: 'mark', buffered: true })`
  server.change = (path, bytes) => path.endsWith('/app.js') ? bytes + report : bytes
  server.on('/times', it => times.push(it))
  await launch('chromium', `http://host0.localhost:${server.address().port}/site/#/?0`, 200)
  assert.equal(times.length, 2 * hosts)
  console.log(JSON.stringify({ first: times.slice(1, hosts), again: times.slice(hosts + 1) }))
}

const browser = !['engines', 'speed'].includes(scenario) && await chromium.launch({ executablePath: CHROMIUM, args: FLAGS })
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

/** A person with a new browser profile. */
class Visitor {
  static async open (url) {
    const visitor = new Visitor()
    const page = visitor.page = await browser.newPage({ viewport: { width: 1000, height: 900 } })
    page.setDefaultTimeout(scenario === 'story' ? 30_000 : 240_000)
    page.on('pageerror', assert.ifError)
    page.on('dialog', dialog => assert.fail(`dialog: ${dialog.message()}`))
    await page.goto(url)
    return visitor
  }

  async sees (text) {
    await this.page.getByText(text).filter({ visible: true }).first().waitFor().catch(async () => {
      assert.fail(`expected ${text} in:\n${await this.page.innerText('body')}`)
    })
  }

  /** Uses a link or a button with the keyboard. */
  async press (name) {
    const named = role => this.page.getByRole(role, { name, exact: true })
    await named('button').or(named('link')).first().press('Enter')
  }

  async visit (name) {
    await this.press('Packages')
    await this.press(name)
    await this.page.getByRole('heading', { name, level: 1 }).waitFor()
  }

  /** Presses a button, waits for the end of its job, and returns the text of its section. */
  async job (section, name) {
    const region = this.page.getByRole('region', { name: section, exact: true })
    await region.getByRole('button', { name, exact: true }).press('Enter')
    await region.getByRole('button', { name: 'Stop' }).waitFor({ state: 'hidden' })
    await this.page.waitForTimeout(30)
    return region.innerText()
  }

  async type (label, line) {
    await this.page.getByRole('textbox', { name: label, exact: true }).fill(line)
    await this.page.keyboard.press('Enter')
  }

  async edit (name, change, button = 'Build and run') {
    await this.visit(name)
    await this.job('Edit and build', 'Open')
    const editor = this.page.getByLabel('Source code')
    await editor.fill(change(await editor.inputValue()))
    return this.job('Edit and build', button)
  }

  async verdicts () {
    await this.press('Packages')
    await this.page.locator('.packages [aria-busy=false]').waitFor()
    const rows = await this.page.locator('.packages tbody tr').allInnerTexts()
    return Object.fromEntries(rows.map(row => row.split('\t').slice(0, 2)))
  }

  async choose (fields) {
    await this.press('Trust')
    for (const [label, value] of Object.entries(fields)) await this.page.getByRole('textbox', { name: label }).fill(value)
    await this.press('Adopt')
  }

  async save (press) {
    const [download] = await Promise.all([this.page.waitForEvent('download'), press()])
    await download.saveAs(join(directory, download.suggestedFilename()))
    return readFileSync(join(directory, download.suggestedFilename()), 'utf8')
  }

  /** Checks the accessibility in both colour schemes, and the width on a phone. */
  async check (name) {
    const { page } = this
    const shot = suffix => process.env.ASSIZE_SCREENSHOTS && page.screenshot({ path: join(process.env.ASSIZE_SCREENSHOTS, `site-${name}-${suffix}.png`), fullPage: true })
    for (const colorScheme of ['dark', 'light']) {
      await page.emulateMedia({ colorScheme })
      await page.evaluate(axe)
      const { violations } = await page.evaluate(() => globalThis.axe.run({ iframes: false }))
      assert.deepEqual(violations.filter(it => ['serious', 'critical'].includes(it.impact)).map(it => `${it.id}: ${it.nodes[0].html}`), [])
      await shot(colorScheme)
    }
    const wide = page.viewportSize()
    await page.setViewportSize({ width: 360, height: 740 })
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, `${name} is too wide for a phone`)
    await shot('phone')
    await page.setViewportSize(wide)
  }

  /** Stops the server, and opens the page again. */
  async goOffline () {
    await this.sees('Available offline')
    server.close().closeAllConnections()
    await this.page.context().setOffline(true)
    // After the reload, Chromium's emulation can leave this flag set.
    await this.page.addInitScript(() => Object.defineProperty(navigator, 'onLine', { value: false }))
    await this.page.reload()
  }
}

/** `shout` is downloaded from `host`. `sly` is made from the project's files, and has a script as its homepage. */
async function facts (host) {
  const visitor = await Visitor.open(`${origin}/site/`)
  const { page } = visitor
  const shown = page.locator('.facts')
  const links = () => shown.locator('a').evaluateAll(all => all.map(link => link.href))
  assert.deepEqual(Object.keys(await visitor.verdicts()), ['shout 1.7', 'sly 1.7'])
  await visitor.sees('Available offline')
  assert.doesNotMatch(await page.innerText('nav'), /offline/)
  await visitor.check('versions')
  await visitor.visit('shout')
  assert.match(await shown.innerText(), /^Version\s+1\.7\s+Source\s+shout, from http.*Licence\s+<b>MIT<\/b>\s+Install\s+assize install -f \. shout/s)
  assert.deepEqual(await links(), [`http://${host}/shout.wasm`, 'https://example.org/shout'])
  const { y, height } = await shown.boundingBox()
  assert.ok(y + height < 500, 'the facts are on the first screen')
  await visitor.check('facts')
  await visitor.visit('sly')
  assert.match(await shown.innerText(), /in the project of this site.*javascript:alert/s)
  assert.deepEqual(await links(), [])
  await visitor.press('Trust')
  assert.ok((await page.getByRole('textbox', { name: 'Roster' }).boundingBox()).height > 200)
  await visitor.check('boxes')

  // Earlier releases have written none of these fields.
  const isNew = key => ['homepage', 'sources', 'sourceCount', 'builtin'].includes(key)
  server.change = (path, bytes) => path.endsWith('/site.json') ? JSON.stringify(JSON.parse(bytes), (key, value) => isNew(key) ? undefined : value) : bytes
  const early = await Visitor.open(`${origin}/site/`)
  await early.visit('shout')
  assert.match(await early.page.innerText('.facts'), /^Version\s+1\.7\s+Licence/)
}

/** `site` has all statements. `early` was written before Mallory lied. `node` is the address of a node. */
async function story (node) {
  const visitor = await Visitor.open(`${origin}/site/`)
  const { page } = visitor
  const hold = '{ "rule": { "atLeast": 2, "of": "everyone" }, "dissent": "hold" }'
  assert.deepEqual(new Set(Object.values(await visitor.verdicts())), new Set(['not judged']))
  await visitor.check('adopt')
  await visitor.visit('shout')
  assert.match(await visitor.job('Run', 'Run'), /Adopt a roster, or build it here first/)
  await visitor.press('Adopt this roster')
  await visitor.sees('alice, bob agree')
  const accepted = { a: 'accepted', b: 'accepted with dissent', c: 'pending', files: 'accepted', note: 'accepted', shout: 'accepted' }
  assert.deepEqual(await visitor.verdicts(), accepted)
  await visitor.sees('<img src=x onerror=alert(1)>')
  await visitor.visit('c')
  await visitor.sees(/alice.*1 of 1.*wasmtime-.*(just now|ago)/s)
  assert.match(await visitor.job('Files', 'Show the files'), /policy does not accept c/)

  await visitor.choose({ Policy: '{ "rule": { "atLeast": 5, "of": "everyone" } }' })
  await visitor.sees(/The policy is invalid.*at least 5 of 4/)
  assert.deepEqual(await visitor.verdicts(), accepted)
  await visitor.choose({ Policy: 'one' })
  await visitor.sees('alone can make this policy accept wrong outputs')
  await visitor.check('trust')
  await visitor.choose({ Policy: hold })
  await visitor.sees('Adopted')
  assert.equal((await visitor.verdicts()).b, 'disputed')

  const useTerminal = async () => {
    await visitor.visit('shout')
    await visitor.press('Run')
    await visitor.type('Input', 'hello')
    await visitor.sees(/hello\s+HELLO/)
    await visitor.type('Input', 'again')
    await visitor.sees('AGAIN')
    await page.keyboard.press('Control+d')
    await visitor.sees('The program has finished')
  }
  await useTerminal()
  await visitor.press('Run')
  await page.getByRole('textbox', { name: 'Input' }).waitFor()
  await visitor.press('Stop')
  await visitor.sees('Stopped')
  await visitor.visit('files')
  const dataTransfer = await page.evaluateHandle(() => {
    const dropped = new DataTransfer()
    dropped.items.add(new File(['dropped'], 'in file'))
    return dropped
  })
  await page.getByRole('region', { name: 'Run' }).dispatchEvent('drop', { dataTransfer })
  await page.getByLabel('Arguments', { exact: true }).fill('copy "in file" copied')
  assert.doesNotMatch(await visitor.job('Run', 'Run'), /Save in file/)
  assert.equal(await visitor.save(() => visitor.press('Save copied')), 'dropped')

  await visitor.visit('a')
  assert.match(await visitor.job('Build it here', 'Build it here'), /Identical: 1 build .* alice, bob, mallory/)
  await visitor.visit('note')
  assert.match(await visitor.job('Build it here', 'Build it here'), /the execution proof of mallory is wrong/)
  await visitor.job('Build it here', 'Save for offline use')
  await visitor.visit('b')
  assert.match(await visitor.job('Build it here', 'Build it here'), /differs from that of mallory.*has the same calls/s)
  // A trace in which the fourth call had another result.
  server.change = (path, bytes) => path.includes('/traces/') ? bytes.map((byte, n) => n === 15 + 32 + 4 * 8 + 1 ? ~byte : byte) : bytes
  assert.match(await visitor.job('Build it here', 'Build it here'), /call 4 of step 1, [a-z_]+, has other arguments or results/)
  await visitor.check('difference')
  await visitor.save(() => visitor.job('Build it here', 'Export my results'))
  await visitor.visit('c')
  await visitor.job('Build it here', 'Build it here')
  await visitor.save(() => visitor.job('Build it here', 'Export my results'))
  console.log(await page.getByText('assize trust add').innerText())

  // An uncompressed graph, in which one derivation is damaged.
  server.change = (path, bytes) => path.endsWith('/graph') ? Buffer.from(gunzipSync(bytes).toString('latin1').replace('/out/note', '/out/mote'), 'latin1') : bytes
  const damaged = await Visitor.open(`${origin}/site/`)
  assert.deepEqual(Object.entries(await damaged.verdicts()).filter(([, verdict]) => verdict !== 'not judged'), [['note', 'error']])
  await damaged.page.close()
  server.change = (path, bytes) => path.endsWith('/graph') ? gzipSync(Buffer.alloc(129 << 20)) : bytes
  const flooded = await Visitor.open(`${origin}/site/`)
  await flooded.sees('The page cannot start: the graph has more than 134217728 bytes')
  await flooded.page.close()

  // A mirror that flips one bit of each archive.
  server.change = (path, bytes) => path.includes('/archives/') ? bytes.map((byte, n) => n === 100 ? byte ^ 1 : byte) : bytes
  const second = await Visitor.open(`${origin}/site/`)
  await second.press('Adopt this roster')
  await second.visit('a')
  assert.match(await second.job('Files', 'Show the files'), /no mirror has sent it/)
  await second.sees(`${origin}/site/ has sent a wrong archive`)
  await second.choose({ mirrors: node })
  await second.sees('Adopted')
  await second.visit('a')
  assert.match(await second.job('Files', 'Show the files'), /Save text/)

  server.change = (path, bytes) => path.includes('/feeds/') ? bytes.map((byte, n) => n === bytes.length - 40 ? byte ^ 1 : byte) : bytes
  await (await Visitor.open(`${origin}/site/`)).sees(/The feed of bob from .* is forged or damaged/)
  server.change = undefined

  // A site that withholds Mallory's dissent.
  const third = await Visitor.open(`${origin}/early/`)
  await third.choose({ Policy: hold })
  await third.sees('Adopted')
  assert.equal((await third.verdicts()).b, 'accepted')
  await third.choose({ mirrors: node })
  await third.sees(/The feed of mallory from .*early\/ has only 1 of 3 entries/)
  assert.equal((await third.verdicts()).b, 'disputed')
  await third.choose({ mirrors: '' })
  await third.sees('Adopted')
  await third.page.reload()
  await third.sees('has only 1 of 3 entries')
  assert.equal((await third.verdicts()).b, 'disputed')

  await third.choose({ mirrors: `${origin}/silent/` })
  await third.sees('silent/ has not answered yet')

  const local = await Visitor.open(node)
  await local.press('Adopt this roster')
  await local.press('Manual')
  await local.page.getByText('in this tab').click()
  await local.page.frameLocator('iframe').getByRole('button', { name: 'Run' }).click()
  await local.page.frameLocator('iframe').getByRole('textbox', { name: 'Input' }).waitFor()

  // An update that arrives only in part.
  server.change = (path, bytes) => path.endsWith('site.json') ? '{}' : path.endsWith('graph') ? null : bytes
  await page.reload()
  assert.equal((await visitor.verdicts()).shout, 'accepted')

  await visitor.goOffline()
  await visitor.sees('You are offline')
  await useTerminal()
  assert.match(await visitor.edit('note', text => `${text}and more`, 'Build'), /a note\s+and more/)
  await visitor.press('Manual')
  await visitor.press('second page')
  await visitor.sees('The end')
  await visitor.check('manual')
}

/** Checks that all packages are accepted, and prints their number. */
async function catalogue () {
  const visitor = await Visitor.open(`${origin}/site/`)
  await visitor.sees('Available offline')
  await visitor.press('Adopt this roster')
  await visitor.page.getByText('Adopt this roster').waitFor({ state: 'hidden' })
  await visitor.page.reload()
  const verdicts = Object.values(await visitor.verdicts())
  assert.deepEqual(new Set(verdicts), new Set(['accepted']))
  await visitor.page.getByLabel('Search').fill('compress')
  await visitor.check('packages')
  console.log(JSON.stringify({ packages: verdicts.length }))
}

/** Uses a part of the project's own site, and prints the measured times in seconds. */
async function tour () {
  const visitor = await Visitor.open(`${origin}/site/`)
  const { page } = visitor
  const times = {}
  await visitor.press('Adopt this roster')
  await visitor.sees('Available offline')

  await visitor.visit('lua')
  times.prompt = await page.evaluate(() => new Promise(resolve => {
    const [begun, log] = [performance.now(), document.querySelector('[role=log]')]
    new MutationObserver(() => log.textContent.endsWith('> ') && resolve((performance.now() - begun) / 1000)).observe(log, { childList: true })
    document.querySelector('form').requestSubmit()
  }))
  await visitor.type('Input', 'print(0/0, 6 * 7, os.time() > 1.7e9)')
  await visitor.sees(/\nnan\s+42\s+true/)
  await visitor.check('lua')

  const compile = async name => {
    const text = await visitor.edit('hello', text => text.replace('from wasm', name))
    assert.match(text, new RegExp(`hello ${name}`))
    return Number(text.match(/Built in ([\d.]+) s/)[1])
  }
  times.firstC = await compile('from a tab')
  times.nextC = [await compile('again'), await compile('once more'), await compile('from your browser')]
  assert.match(await visitor.job('Build it here', 'Build it here'), /Identical/)
  await visitor.check('hello')
  assert.match(await visitor.edit('hello', () => 'int main() { return x; }'), /undeclared identifier 'x'.*Cannot build hello-object/s)
  const scripts = async () => {
    assert.match(await visitor.edit('primes', () => 'print(("lua"):rep(2))', 'Build'), /lualua/)
    assert.match(await visitor.edit('calendar', () => 'print(2 ** 70)', 'Build'), /1180591620717411303424/)
  }
  await scripts()
  await visitor.goOffline()
  await compile('offline')
  await scripts()
  await visitor.press('Manual')
  await page.goto(`${origin}/site/manual/docs/guides/site.html`)
  await page.getByText(/Try .*lua/).click()
  await page.frameLocator('details[open] iframe').getByRole('button', { name: 'Run' }).click()
  await page.frameLocator('details[open] iframe').getByRole('log').getByText('42').waitFor()
  await visitor.check('docs')
  console.log(JSON.stringify(times))
}

async function rust () {
  const visitor = await Visitor.open(`${origin}/site/`)
  await visitor.press('Adopt this roster')
  const text = await visitor.edit('hello-rust', () => 'fn main() { println!("{:?}", (1..5).map(|n| n * n).collect::<Vec<_>>()) }')
  assert.match(text, /\[1, 4, 9, 16\]/)
  console.log(text.match(/Built in [\d.]+ s/)[0])
}

await { engines, speed, facts, story, catalogue, tour, rust }[scenario](...rest)
if (browser) await browser.close()
process.exit()
