// Opens the site, and shows the view that the address names.

import { Runner } from './builds.js'
import { button, count, element, fill, list, paragraph, row, sentence, table, tableRow } from './dom.js'
import { badge, packageView, version } from './package.js'
import { Site } from './site.js'
import { Terminal } from './terminal.js'
import { trustView } from './trust.js'

/** Minimum height of a row in the list, in pixels. */
const ROW_HEIGHT_MIN = 34

/** Maximum number of packages that are judged at a time, once the first screen is complete. */
const BATCH_ROWS_MAX = 40

const isEmbedded = location.search === '?embed'
const [nav, notices, content, footer] = ['nav', '#notices', '#view', 'footer'].map(selector => document.querySelector(selector))
const link = (href, text) => element('a', { href }, text)

const afterPaint = work => requestAnimationFrame(() => setTimeout(work))

/** Adds rows for the first `count` packages, and for the others after the browser has painted those. */
function addRows (site, body, packages, count) {
  site.verdicts(...packages.slice(0, count)).forEach((verdict, n) => body.append(tableRow([
    [link(`#/package?${new URLSearchParams({ name: packages[n].name })}`, packages[n].name), version(packages[n])],
    [badge(verdict), verdict.outputs && verdict.dissent.length > 0 && element('span', { className: 'error' }, ' with dissent')],
    verdict.voters.filter(voter => voter.agreeing === verdict.actions).map(({ name }) => name === 'self' ? 'you' : name).join(', '),
    packages[n].description
  ])))
  const hasMore = count < packages.length
  body.setAttribute('aria-busy', hasMore)
  if (hasMore) return afterPaint(() => body.isConnected && addRows(site, body, packages.slice(count), BATCH_ROWS_MAX))
  content.style.minHeight = ''
  performance.mark('all verdicts')
}

function listView (site) {
  const search = element('input', { type: 'search', oninput: () => update() })
  const found = element('div')
  const matches = it => `${it.name} ${it.description ?? ''}`.toLowerCase().includes(search.value.toLowerCase())
  const update = () => {
    // A shorter page would lose the position to which the visitor has scrolled.
    if (scrollY > 0) content.style.minHeight = `${content.offsetHeight}px`
    fill(found, table(['Package', 'Verdict', 'Reproduced by', 'Description'], [], 'packages stacked'))
    const body = found.querySelector('tbody')
    const visible = Math.max(1, Math.ceil((innerHeight - body.getBoundingClientRect().top) / ROW_HEIGHT_MIN))
    addRows(site, body, site.index.packages.filter(matches), visible)
  }
  const elements = [
    element('h1', { tabIndex: -1 }, 'Packages'),
    element('p', { className: 'lead' }, `This site has ${count(site.index.packages.length, 'package')}. See which builders got the same bytes, `,
      'run a program in this tab, or build it again from its source. Your browser checks every signature itself.'),
    row(element('label', {}, 'Search', search)),
    found
  ]
  return { title: 'Packages', elements, update }
}

function showNotices (site) {
  const notice = (className, ...children) => element('div', { className: `notice ${className}` }, ...children)
  const voters = site.trust.voters.map(voter => voter.name).join(', ') || 'nobody'
  const adopt = () => site.adopt(site.proposal).then(() => content.querySelector('h1, input')?.focus())
  const isChoosing = location.hash === '#/trust'
  fill(notices,
    !site.choice && !isChoosing && notice('',
      paragraph(element('strong', {}, 'Whose builds do you trust? '), `Nothing is accepted until you adopt a roster. This site proposes ${voters}.`),
      list([...site.trust.rules, ...site.trust.warnings.map(text => `warning: ${text}`)].map(sentence)),
      row(button('Adopt this roster', adopt, 'main'), link('#/trust', 'Check the keys, or choose others'))),
    site.choice && site.choice.proposal !== JSON.stringify(site.proposal) && notice('',
      paragraph('This site now proposes another roster or policy. Your choice is unchanged. ', link('#/trust', 'Compare them'), '.')),
    site.waiting.size > 0 && notice('', paragraph(`The verdicts may change, because ${[...new Set(site.waiting.values())].join(', ')} has not answered yet.`)),
    site.problems.size > 0 && element('div', { className: 'notice error', role: 'alert' }, list([...site.problems])))
}

/** Resolves as soon as the service worker controls this page, or cannot do so. */
async function startService (site) {
  const service = navigator.serviceWorker
  await service.register('service.js').catch(error => { if (!service.controller) throw error })
  const controlled = service.controller ?? new Promise(resolve => service.addEventListener('controllerchange', resolve))
  service.onmessage = () => Promise.resolve(site.saved).then(() => fill(footer, 'Available offline: this browser has saved the page and its verdicts.'))
  ;(await service.ready).active.postMessage(site.index.offline)
  await controlled
}

async function main () {
  document.body.classList.toggle('embedded', isEmbedded)
  const site = await Site.open()
  const runner = new Runner(site)
  let view
  const update = () => { showNotices(site); view.update() }
  const route = () => {
    Terminal.active?.runner.stop()
    const [path, query] = location.hash.split('?')
    const parameters = new URLSearchParams(query)
    const found = path === '#/package' && site.index.packages.find(it => it.name === parameters.get('name'))
    view = found ? packageView(site, runner, found, { args: parameters.get('args'), isEmbedded }) : path === '#/trust' ? trustView(site) : listView(site)
    document.title = `${view.title} – ${site.index.title}`
    fill(content, view.elements).style.minHeight = ''
    const introduction = content.querySelector('.facts') ?? content.querySelector('.lead')
    introduction?.after(notices)
    if (!notices.isConnected) content.before(notices)
    update()
  }
  fill(nav, element('strong', {}, site.index.title), link('#/', 'Packages'), link('#/trust', 'Trust'),
    site.index.manual?.startsWith('manual/') && link(site.index.manual, 'Manual'))
  afterPaint(() => performance.mark('verdicts'))
  route()
  addEventListener('hashchange', () => { route(); content.querySelector('h1')?.focus() })
  site.addEventListener('change', update)
  // The worker starts in advance, but after the service worker that provides its input.
  const service = Promise.race([startService(site), new Promise(resolve => setTimeout(resolve, 5000))])
  runner.startAfter(service.catch(() => site.report('This browser cannot save the page for offline use. That needs HTTPS or localhost.')))
}

main().catch(error => fill(content, element('p', { className: 'error', role: 'alert' }, `The page cannot start: ${error.message}`)))
