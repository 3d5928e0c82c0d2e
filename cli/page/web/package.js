// The view of one package.

import { age, button, count, element, fill, list, paragraph, row, saveFile, section, size, table } from './dom.js'
import { Terminal, read, words } from './terminal.js'

const names = voters => [...new Set(voters)].sort().join(', ')
const seconds = begun => `${((performance.now() - begun) / 1000).toFixed(1)} s`

export const badge = ({ state }) => element('strong', { className: state }, { unjudged: 'not judged', built: 'built here' }[state] ?? state)

export const version = it => it.version && [' ', element('span', { className: 'dim' }, it.version)]

/** Returns the elements of the view, and a function that updates them after new verdicts. */
export function packageView (site, runner, it, { args, isEmbedded }) {
  const verdict = element('div')
  const update = () => fill(verdict, describe(site, it))
  const run = runSection(site, runner, it, args)
  const elements = [
    element('h1', { tabIndex: -1 }, it.name, version(it)),
    element('p', { className: 'lead sentence' }, it.description),
    facts(site, it),
    it.prebuilt && paragraph(`Prebuilt: ${it.prebuilt}. Votes do not prove that this code matches its source.`),
    verdict,
    run,
    it.files.length > 0 && editSection(runner, it),
    rebuildSection(site, runner, it)
  ]
  return { title: it.name, elements: isEmbedded ? run : elements, update }
}

function describe (site, it) {
  const [verdict] = site.verdicts(it)
  const news = new Map(site.trust.voters.map(voter => [voter.name, voter.asOf]))
  const voter = ({ name, agreeing, differing, engines }) => [
    name === 'self' ? 'you' : name,
    [`agrees in ${agreeing} of ${verdict.actions}`, differing > 0 && element('span', { className: 'error' }, `, ${differing} different`)],
    engines.join(', '),
    name === 'self' ? '' : age(news.get(name))
  ]
  const result = verdict.outputs?.[it.output]
  return [
    element('div', { className: 'card' },
      paragraph('Verdict: ', badge(verdict), ` – ${verdict.reason.replace(/^accepted: |`/g, '')}`),
      list(verdict.dissent.map(text => element('span', { className: 'error' }, text.replaceAll('`', '')))),
      result && element('p', { className: 'dim' }, `The result has ${size(result.size)}, and the hash `, element('code', {}, result.nar), '.')),
    verdict.voters.length > 0 && table(['Builder', 'Builds', 'Engine', 'Last signed'], verdict.voters.map(voter), 'stacked')
  ]
}

/** Returns a link to a web address. Any other address stays text, because it could run a script. */
function address (text) {
  const isWeb = /^https?:\/\//i.test(text) && URL.canParse(text)
  return isWeb ? element('a', { href: text, rel: 'noreferrer' }, text) : element('code', {}, text)
}

/** Shows the package's own source, and the others on request. Sites of earlier releases name none. */
function sourceList ({ sources: [first, ...others] = [], sourceCount }) {
  const source = ({ name, location }) => location
    ? [`${name}, from `, address(location)]
    : name ? [element('code', {}, name), ' in the project of this site'] : 'the project of this site'
  const unnamed = sourceCount - others.length - 1
  return first && [
    source(first),
    others.length > 0 && element('details', {},
      element('summary', {}, count(sourceCount - 1, 'further source')),
      list([...others.map(source), ...unnamed > 0 ? [`and ${unnamed} more`] : []]))
  ]
}

function installation ({ group, builtin }, it) {
  const quoted = word => /^\w[\w.-]*$/.test(word) ? word : `'${word.replace(/[^ -~]|['\\]/g, '?')}'`
  const name = quoted(it.name)
  const steps = (commands, note) => [element('pre', { className: 'command' }, commands), element('span', { className: 'dim' }, note)]
  if (group) return steps(`assize join ${quoted(group)}\nassize install ${name}`, 'This needs a package that the group of this site supplies. Assize shows the builders, and asks first.')
  if (builtin) return steps(`assize install ${name}`, 'The package comes with Assize.')
  return steps(`assize install -f . ${name}`, 'Run this in a copy of the project of this site.')
}

function facts (site, it) {
  const rows = Object.entries({
    Version: it.version,
    Source: sourceList(it),
    Homepage: it.homepage && address(it.homepage),
    Licence: it.license,
    Install: it.program !== null && installation(site.index, it)
  })
  return element('dl', { className: 'facts' }, rows.map(([term, value]) => value && [element('dt', {}, term), element('dd', {}, value)]))
}

function acceptedArchive (site, it) {
  const [verdict] = site.verdicts(it)
  if (verdict.outputs) return verdict.outputs[it.output].nar
  throw new Error(`${verdict.state === 'unjudged' ? 'adopt a roster' : `your policy does not accept ${it.name}: wait for more votes`}, or build it here first`)
}

const argumentsField = value => element('input', { className: 'code', value, autocapitalize: 'off', spellcheck: false })

function form (submit, ...children) {
  return element('form', { onsubmit: event => { event.preventDefault(); submit() } }, ...children)
}

function runSection (site, runner, it, initial) {
  const terminal = new Terminal(runner)
  if (it.program === null) {
    const show = () => terminal.job(() => terminal.showFiles(acceptedArchive(site, it)).then(() => ['']))
    return section('Files', row(button('Show the files', show)), terminal.element)
  }
  const args = argumentsField(initial ?? '')
  const files = element('input', { type: 'file', multiple: true })
  const run = () => terminal.job(async () => {
    return terminal.run(acceptedArchive(site, it), it.program, [it.name, ...words(args.value)], await read(files.files))
  })
  const view = section('Run',
    form(run,
      row(element('label', {}, 'Arguments', args), element('label', {}, 'Files (choose or drop; they stay in this tab)', files)),
      row(element('button', { className: 'main' }, 'Run'))),
    terminal.element)
  for (const type of ['dragover', 'dragleave', 'drop']) {
    view.addEventListener(type, event => {
      event.preventDefault()
      view.classList.toggle('dragging', type === 'dragover')
      if (type === 'drop') files.files = event.dataTransfer.files
    })
  }
  return view
}

function editSection (runner, it) {
  const terminal = new Terminal(runner)
  const choice = element('select', { 'aria-label': 'File' }, it.files.map(file => element('option', {}, file.name)))
  const editor = element('textarea', { rows: 12, wrap: 'off', spellcheck: false, autocapitalize: 'off', 'aria-label': 'Source code' })
  const args = argumentsField('')
  let file
  const open = () => terminal.job(async () => {
    const chosen = it.files[choice.selectedIndex]
    await runner.load([chosen.nar])
    editor.value = new TextDecoder().decode(await runner.ask('file', chosen))
    file = chosen
    editing.hidden = false
    editor.focus()
    return ['']
  })
  const build = () => terminal.job(async () => {
    const begun = performance.now()
    const { nar } = (await runner.edit(it.derivation, file, editor.value))[it.output]
    const built = `Built in ${seconds(begun)}.`
    const [status, style] = it.program === null ? [''] : await terminal.run(nar, it.program, [it.name, ...words(args.value)])
    await terminal.showFiles(nar)
    await runner.ask('keep', { nars: [] })
    return [`${built} ${status}`, style]
  })
  editor.onkeydown = event => { if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) build() }
  const editing = form(build, editor,
    it.program !== null && row(element('label', {}, 'Arguments for your version', args)),
    row(element('button', { className: 'main' }, it.program === null ? 'Build' : 'Build and run'), element('span', { className: 'dim' }, 'Ctrl+Enter')))
  editing.hidden = true
  return section('Edit and build',
    paragraph('Change a source file, and build your own version in this tab.'),
    row(choice, button('Open', open)), editing, terminal.element)
}

function finding ({ name, action, agree, differ, copied, calls, trace }) {
  return element('div', { className: 'notice error' },
    differ.length > 0 && paragraph(`${name}: the result differs from that of ${names(differ)}.`, agree.length > 0 && ` It equals that of ${names(agree)}.`),
    copied.length > 0 && paragraph(`${name}: the execution proof of ${names(copied)} is wrong, so the result was copied or reached by other calls.`),
    calls && (list(calls) || paragraph('No mirror has a trace, so the first different call is unknown.')),
    paragraph(element('code', {}, action)),
    trace && row(button('Save the trace of this tab', () => saveFile(`${name}.trace`, trace))))
}

function rebuildSection (site, runner, it) {
  const terminal = new Terminal(runner)
  const rebuild = () => terminal.job(async () => {
    const begun = performance.now()
    const all = await runner.rebuild(it.derivation).finally(() => site.judge())
    const others = names(all.flatMap(it => [...it.differ, ...it.copied]))
    const unconfirmed = all.filter(it => it.agree.length === 0).length
    const done = `${count(all.length, 'build')} in ${seconds(begun)}`
    if (others) return [`Different from the results of ${others}. Finished ${done}.`, 'error']
    if (unconfirmed > 0) return [`Built: ${done}. For ${unconfirmed} of them, there is no vote to compare with.`, 'pending']
    return [`Identical: ${done}, with the same outputs as ${names(all.flatMap(it => it.agree))}.`, 'accepted']
  }, finding)
  const download = () => terminal.job(async () => {
    navigator.storage?.persist?.()
    await runner.download(it.derivation)
    return [`You can now run, edit and build ${it.name} offline.`, 'accepted']
  })
  const sign = () => terminal.job(async () => {
    if (Object.keys(site.executions).length === 0) throw new Error('build a package first')
    const { key, file } = await site.sign()
    saveFile('browser.evidence', file)
    terminal.add(element('pre', { tabIndex: 0 }, `assize trust add browser ${key}\nassize attest import browser.evidence`))
    return ['Signed all results of this browser. These commands count them on a node:']
  })
  return section('Build it here',
    paragraph('Repeat every build that leads to this package, and compare the results with those of the builders.'),
    row(button('Build it here', rebuild, 'main'), button('Save for offline use', download), button('Export my results', sign)),
    terminal.element)
}
