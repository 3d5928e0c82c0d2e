// Builds and runs packages in the worker.

import { randomHex } from './site.js'

const nars = outputs => Object.values(outputs).map(output => output.nar)

/** One worker. Its jobs take turns. */
export class Runner {
  /** Receives `{ log }`, `{ status }` and `{ finding }` from the current job. */
  #report = () => {}
  #worker
  #pending
  #turn = Promise.resolve()
  #stops = 0
  #isStopped = false
  /** The archives of the current job that exist only in the worker's memory. */
  #unsaved = []

  constructor (site) {
    this.site = site
  }

  /** Runs `work` after all earlier jobs. */
  job (report, work) {
    const stops = this.#stops
    const result = this.#turn.then(async () => {
      if (stops !== this.#stops) throw new Error('stopped')
      this.#unsaved = []
      this.#report = report
      this.#isStopped = false
      if (!this.#worker) await this.#start()
      return work()
    })
    this.#turn = result.catch(() => {})
    return result
  }

  /** Delays all jobs until a promise is fulfilled, and then starts the worker. */
  startAfter (promise) {
    this.#turn = promise
    this.job(() => {}, () => {}).catch(() => {})
  }

  /** Ends the current job, and those that are waiting. */
  stop () {
    this.#stops++
    this.#isStopped = true
    this.#end('stopped')
  }

  #end (reason) {
    this.#worker?.terminate()
    this.#worker = undefined
    this.#pending?.reject(new Error(reason))
  }

  #start () {
    this.#worker = new Worker(new URL('worker.js', import.meta.url), { type: 'module' })
    this.#worker.onerror = event => this.#end(`the worker has failed: ${event.message ?? 'it cannot be loaded'}`)
    this.#worker.onmessage = ({ data: { answer, problem, downloaded, log } }) => {
      if (problem) this.site.report(problem)
      else if (downloaded) this.#report({ status: `Downloading: ${Math.round(downloaded / 1e6)} MB` })
      else if (log) this.#report({ log })
      else if (answer.isBroken) this.#end(answer.error)
      else if (answer.error) this.#pending.reject(new Error(answer.error))
      else this.#pending.resolve(answer.bytes ?? answer.value)
    }
    return this.ask('start', { module: this.site.module })
  }

  /** Performs an operation of `worker.js`. Returns its bytes if it has any, or else its value. */
  ask (op, fields, bytes) {
    return new Promise((resolve, reject) => {
      if (this.#isStopped || !this.#worker) throw new Error('stopped')
      this.#pending = { resolve, reject }
      this.#worker.postMessage({ op, fields, bytes })
    })
  }

  load (nars) {
    return this.ask('load', { nars: [...nars, ...this.#unsaved], mirrors: this.site.mirrors })
  }

  /** Calls `visit` for each derivation that `root` needs. It returns the outputs, or nothing to stop. */
  async #walk (root, edits, visit) {
    const { host } = this.site
    const plan = host.request('plan', { root })
    const outputs = {}
    for (const [n, node] of plan.entries()) {
      const known = Object.fromEntries(node.dependencies.map(id => [id, outputs[id]]))
      const action = { ...host.request('action', { derivation: node.id, known, edits }), bytes: host.bytes }
      outputs[node.id] = await visit({ ...node, title: `${node.name} (${n + 1} of ${plan.length})` }, action)
      if (!outputs[node.id]) return undefined
    }
    return outputs[root]
  }

  async #execute (node, action) {
    this.#report({ status: `${action.isFetch ? 'Checking' : 'Building'} ${node.title}` })
    try {
      if (!action.isFetch) {
        await this.load(action.inputs)
        this.#report({ status: `Building ${node.title}` })
        return await this.ask('execute', {}, action.bytes)
      }
      // The hash in the action decides, so any claim will do.
      let failure = new Error('no builder has signed this download')
      for (const candidate of new Set(action.claimed.flatMap(nars))) {
        try {
          await this.load([candidate])
          return await this.ask('execute', { candidate }, action.bytes)
        } catch (error) {
          failure = error
        }
      }
      throw failure
    } catch (cause) {
      throw this.#isStopped ? cause : new Error(`cannot build ${node.name}: ${cause.message}`, { cause })
    }
  }

  /**
   * Builds a package from its sources, and compares each result with the claims. Skips the actions in `done`,
   * and adds the others. Stops at the first result that no voter has. Returns the comparisons.
   */
  async rebuild (root, done = new Map()) {
    const comparisons = []
    try {
      await this.#walk(root, {}, async (node, action) => {
        if (action.needsVotes && action.accepted) return action.accepted
        if (done.has(action.id)) return done.get(action.id)
        const result = await this.#execute(node, action)
        await this.ask('keep', { nars: nars(result.outputs) })
        const comparison = { name: node.name, action: action.id, ...this.site.record(action.id, result) }
        comparisons.push(comparison)
        done.set(action.id, result.outputs)
        if (comparison.differ.length + comparison.copied.length > 0) {
          if (!action.isFetch) Object.assign(comparison, { trace: await this.ask('trace'), calls: await this.#locate(action.id) })
          this.#report({ finding: comparison })
        }
        const isAlone = comparison.differ.length > 0 && comparison.agree.length === 0
        return isAlone ? undefined : result.outputs
      })
    } finally {
      await this.site.saveExecutions()
    }
    return comparisons
  }

  /** Compares the last build with the trace of each mirror. */
  async #locate (action) {
    const lines = []
    for await (const [mirror, trace] of this.site.traces(action)) {
      lines.push(await this.ask('firstDifference', {}, trace).then(
        call => call ? `First difference from the trace at ${mirror}: ${call}.` : `The trace at ${mirror} has the same calls as this tab.`,
        error => `The trace at ${mirror} is invalid: ${error.message}.`))
    }
    if (this.#isStopped) throw new Error('stopped')
    return lines
  }

  /** Builds a package with one changed file. Uses accepted outputs for everything that does not depend on it. */
  async edit (root, { nar, path }, text) {
    await this.load([nar])
    const edited = await this.ask('replace', { nar, path }, new TextEncoder().encode(text))
    this.#unsaved.push(edited.nar)
    return this.#walk(root, { [nar]: edited.nar }, async (node, action) => {
      if (action.accepted && !node.sources.includes(nar)) return action.accepted
      const { outputs } = await this.#execute(node, action)
      this.#unsaved.push(...nars(outputs))
      return outputs
    })
  }

  /** Saves every archive that is needed to run and to build a package. */
  async download (root) {
    const outputs = await this.#walk(root, {}, async (node, action) => {
      this.#report({ status: `Saving ${node.title}` })
      const outputs = action.accepted ?? action.claimed[0]
      if (!outputs) throw new Error(`no builder has signed ${node.name}`)
      await this.#save(action.inputs)
      return outputs
    })
    await this.#save(nars(outputs))
  }

  async #save (nars) {
    await this.load(nars)
    if (!await this.ask('keep', { nars })) throw new Error('the browser refuses to save the files')
  }

  /** Runs a program with files in its directory. Returns the directory's archive, and the failure if there is one. */
  async run (nar, program, args, files, session) {
    await this.load([nar])
    await this.ask('keep', { nars: [] })
    for (const [name, bytes] of files) await this.ask('drop', { name }, bytes)
    this.#report({ status: 'Running' })
    const { outputs, failure } = await this.ask('run', { nar, program, args, session, seed: randomHex() })
    return { nar: outputs.out.nar, failure }
  }
}
