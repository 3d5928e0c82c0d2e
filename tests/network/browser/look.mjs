// Tests the dashboard in a real browser: Chromium, controlled by playwright-core. `../dashboard.rs` runs
// this script.
//
//     node look.mjs URL [DIRECTORY]
//
// The script opens every page through its links, in light and dark mode, on a wide screen and on a phone, with
// and without JavaScript. It follows disagreements to the differences between outputs, tries another policy, and
// navigates with the keyboard. axe checks each page. For each page, the script prints a line of JSON with its
// `title`, its `text`, and a list of problems in `wrong`: errors in the console, dialogs, requests to other
// sites, serious findings by axe, and excessive width. Screenshots are written to DIRECTORY, if given. The
// script exits with 0 if it has opened all pages.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'

import { chromium } from 'playwright-core'

const [url, screenshots] = process.argv.slice(2)
const origin = new URL(url).origin
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

const WIDE = { width: 1200, height: 800 }
const PHONE = { width: 360, height: 740 }

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
  // Chromium's sandbox needs privileges that root lacks in a container. The browser only opens our own pages.
  args: ['--no-sandbox', '--disable-gpu']
})

/** Opens a browser window that records all problems. */
async function open (options) {
  const context = await browser.newContext({ viewport: WIDE, ...options })
  const page = await context.newPage()
  const wrong = []
  page.on('console', entry => { if (['error', 'warning'].includes(entry.type())) wrong.push(`console: ${entry.text()}`) })
  page.on('pageerror', error => wrong.push(`error: ${error}`))
  page.on('dialog', dialog => { wrong.push(`dialog: ${dialog.message()}`); dialog.dismiss() })
  page.on('request', request => { if (!request.url().startsWith(origin)) wrong.push(`request to another site: ${request.url()}`) })
  return { context, page, wrong }
}

/** Checks a page in its current state, and reports its text and its problems. */
async function checkPage (view, name) {
  const { page, wrong } = view
  for (const scheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme: scheme })
    await page.evaluate(axe)
    const { violations } = await page.evaluate(() => globalThis.axe.run())
    for (const { id, impact, nodes } of violations) {
      if (['serious', 'critical'].includes(impact)) wrong.push(`axe, ${scheme}: ${id}: ${nodes[0].html}`)
    }
    if (screenshots) await page.screenshot({ path: join(screenshots, `${name}-${scheme}.png`), fullPage: name === 'difference-double' })
  }
  await page.emulateMedia({ colorScheme: 'light' })
  await page.setViewportSize(PHONE)
  const width = await page.evaluate(() => document.documentElement.scrollWidth)
  if (width > PHONE.width) wrong.push(`${width} pixels wide on a phone`)
  if (screenshots) await page.screenshot({ path: join(screenshots, `${name}-phone.png`), fullPage: name === 'overview' })
  await page.setViewportSize(WIDE)
  await report(view, name)
}

async function report ({ page, wrong }, name) {
  const text = await page.locator('main').innerText()
  const line = { name, title: await page.title(), text, wrong: wrong.splice(0) }
  process.stdout.write(`${JSON.stringify(line)}\n`)
}

const view = await open({})
const { page } = view
await page.goto(url)
if (page.url() !== `${origin}/`) throw new Error(`the token is still in the address: ${page.url()}`)

// With the keyboard: skip the header, then open another page through the header.
const focused = () => page.evaluate(() => document.activeElement.textContent)
await page.keyboard.press('Tab')
if (await focused() !== 'Skip to the content') throw new Error(`the first focused element is ${await focused()}`)
await page.keyboard.press('Enter')
if (await page.evaluate(() => document.activeElement.id) !== 'content') throw new Error('the link does not skip to the content')
await page.goto(`${origin}/`)
for (let n = 0; await focused() !== 'Packages'; n++) {
  if (n === 5) throw new Error('the keyboard does not lead to the packages')
  await page.keyboard.press('Tab')
}
await page.keyboard.press('Enter')
await page.waitForURL(`${origin}/packages`)

const pages = await page.locator('header nav a').evaluateAll(links => links.map(link => [link.textContent, link.href]))
for (const [name, address] of pages) {
  await page.goto(address)
  await checkPage(view, name.toLowerCase())
}

// In a group, from each kind of cell in the first page's picture to its evidence.
for (const kind of ['agrees', 'missing', 'dissents']) {
  await page.goto(`${origin}/`)
  const cell = page.locator(`.picture a.${kind}`).first()
  if (await cell.count() === 0) continue
  await cell.click()
  await checkPage(view, `cell-${kind}`)
}

// From each disagreement to the differences between the outputs.
for (const name of await (async () => {
  await page.goto(`${origin}/disagreements`)
  return page.locator('tbody tr td:nth-child(2) a').allTextContents()
})()) {
  await page.goto(`${origin}/disagreements`)
  await page.locator('tbody a', { hasText: name }).first().click()
  const download = page.getByRole('button', { name: /^Download/ })
  if (await download.count() > 0) {
    await download.click()
    await page.locator('.diff').waitFor()
  }
  await checkPage(view, `difference-${name}`)
  await page.getByRole('link', { name: 'Verdict and reasons' }).click()
  await checkPage(view, `package-${name}`)
}

// The pages of all attesters.
await page.goto(`${origin}/attesters`)
for (const address of await page.locator('tbody a').evaluateAll(links => links.map(link => link.href))) {
  await page.goto(address)
  await checkPage(view, `attester-${address.split('/').pop()}`)
}

// Another policy.
await page.goto(`${origin}/policy`)
await page.getByLabel('Rule').selectOption('k')
await page.getByLabel(/^At least/).fill('3')
await page.getByRole('button', { name: 'Try' }).click()
await page.getByRole('status').waitFor()
await checkPage(view, 'policy-tried')

// A search without results.
await page.goto(`${origin}/packages?q=nothing+is+called+that`)
await checkPage(view, 'nothing')

// Without JavaScript, all links and pages still work.
const plain = await open({ javaScriptEnabled: false })
await plain.page.goto(url)
for (const [name, address] of pages) {
  await plain.page.goto(address)
  await report(plain, `${name.toLowerCase()}-plain`)
}

await browser.close()
