// The view in which the visitor chooses a roster, a policy and mirrors.

import { age, button, element, fill, list, paragraph, row, section, sentence, table } from './dom.js'

const policyText = policy => typeof policy === 'string' ? policy : JSON.stringify(policy, null, 2)

function parsePolicy (text) {
  try {
    return /^[\w.-]+$/.test(text) ? text : JSON.parse(text)
  } catch (error) {
    throw new Error(`The policy is neither a name nor JSON: ${error.message}`)
  }
}

function parseMirror (text) {
  if (/^https?:\/\//.test(text) && URL.canParse(text)) return text
  throw new Error(`The mirror ${text} is not an HTTP address.`)
}

export function trustView (site) {
  const field = rows => element('textarea', { rows, wrap: 'off', spellcheck: false, autocapitalize: 'off' })
  const [roster, policy, mirrors] = [field(14), field(10), field(4)]
  const status = element('p', { role: 'status' })
  const current = element('div')
  const show = settings => {
    roster.value = settings.roster
    policy.value = policyText(settings.policy)
    mirrors.value = settings.mirrors.join('\n')
  }
  const adopt = async () => {
    try {
      await site.adopt({ roster: roster.value, policy: parsePolicy(policy.value.trim()), mirrors: mirrors.value.split(/\s+/).filter(Boolean).map(parseMirror) })
      Object.assign(status, { textContent: 'Adopted.', className: 'accepted' })
    } catch (error) {
      Object.assign(status, { textContent: error.message, className: 'error' })
    }
  }
  const voter = ({ name, key, asOf, ineligible }) => [
    [name, ineligible && element('span', { className: 'error' }, ` cannot vote: ${ineligible}`)],
    age(asOf),
    element('code', {}, key)
  ]
  const update = () => fill(current,
    section(site.choice ? 'Your roster' : 'The roster that this site proposes', table(['Builder', 'Last signed', 'Key'], site.trust.voters.map(voter), 'stacked')),
    list(site.trust.rules.map(sentence)),
    list(site.trust.warnings.map(text => element('span', { className: 'pending' }, sentence(`warning: ${text}`)))),
    section('Mirrors', list(site.mirrors.map(url => element('code', {}, url)))))
  show(site.settings)
  update()
  const elements = [
    element('h1', { tabIndex: -1 }, 'Trust'),
    element('p', { className: 'lead' }, 'A package is accepted if enough builders in your roster have signed the same result for every one of its builds. ',
      'This site can only propose keys. Compare them with keys that you have from the builders themselves.'),
    current,
    section('Your choice',
      paragraph('To count other builders, paste what ', element('code', {}, 'assize trust export'), ' writes. Your choice stays in this browser.'),
      row(element('label', {}, 'Roster, in the format of trust.json', roster)),
      row(element('label', {}, 'Policy: local-only, one, majority, two-thirds, strict, or rules in JSON', policy)),
      row(element('label', {}, 'Further mirrors, one address on each line', mirrors)),
      row(button('Adopt', adopt, 'main'), button('Show the proposal', () => show(site.proposal))),
      status)
  ]
  return { title: 'Trust', elements, update }
}
