/** Sends sequences to one server. Each gets an object with a new name, which is deleted afterwards. */
import { fieldOf, valueAt, withValueAt } from '../../../lib/api/meta/json.ts'
import { patchTypes } from '../requests.ts'
import type { ServerUnderTest } from '../servers.ts'
import type { ServerReply } from '../trials.ts'
import { AdmissionLog } from './admission-log.ts'
import { type ReplyObservation, observeReply } from './observation.ts'
import { withEdits, jsonPatchOf, patchOf, type RequestSequence, type SequenceStep } from './sequence.ts'
import { type SequenceTarget, sequenceTargetOf } from './targets.ts'

export interface SequenceStepResult {
  readonly observation: ReplyObservation
  /** Why a request was refused. Shown in reports, not compared. */
  readonly message: unknown
}

interface Run extends SequenceTarget {
  readonly name: string
  /** The last state that a write returned. */
  current: unknown
  firstVersion: unknown
}

const servedPollsMax = 600

export class SequencePlayer {
  readonly #server: ServerUnderTest
  readonly #prerequisites = new Map<string, ServerReply>()
  #admissions: AdmissionLog | undefined
  #count = 0

  constructor(server: ServerUnderTest) {
    this.#server = server
  }

  /** Creates the subject's namespace or definition, once. */
  async prepare(subject: RequestSequence['subject']): Promise<ServerReply> {
    const { collection, prerequisite } = sequenceTargetOf(subject)
    const { send, wait } = this.#server
    const known = this.#prerequisites.get(collection)
    if (known) return known
    const reply = await send('POST', prerequisite.collection, prerequisite.object)
    for (let poll = 0; reply.status === 201 && (await send('GET', collection)).status !== 200; poll += 1) {
      if (poll === servedPollsMax) throw new Error(`timed out waiting for ${collection} to be served`)
      await wait(50)
    }
    this.#prerequisites.set(collection, reply)
    return reply
  }

  /** The outcome of each step, or only that of the definition if it was refused. */
  async play({ subject, steps }: RequestSequence): Promise<readonly SequenceStepResult[]> {
    const target = sequenceTargetOf(subject)
    const outcomeOf = (reply: ServerReply) => ({
      observation: observeReply(reply, target.type),
      message: fieldOf(reply.body, 'message'),
    })
    const prepared = await this.prepare(subject)
    if (prepared.status !== 201) return [outcomeOf(prepared)]
    if (steps.some(({ verb }) => verb === 'reviews'))
      this.#admissions ??= await AdmissionLog.install(this.#server)
    this.#count += 1
    const name = `generated-${this.#count}`
    const object = withValueAt(target.object, ['metadata', 'name'], name)
    const run: Run = {
      ...target,
      name,
      object,
      current: { ...object, status: undefined },
      firstVersion: undefined,
    }
    const outcomes: SequenceStepResult[] = []
    for (const step of steps) {
      if (step.verb !== 'reviews') this.#admissions?.take()
      const reply = await this.#send(run, step)
      if (fieldOf(reply.body, 'kind') === object.kind && step.verb !== 'delete') run.current = reply.body
      run.firstVersion ??= valueAt(run.current, ['metadata', 'resourceVersion'])
      outcomes.push(outcomeOf(reply))
    }
    if (valueAt(run.current, ['metadata', 'finalizers']) || steps.some(({ verb }) => verb === 'delete'))
      await this.#send(run, { verb: 'merge', edits: [{ path: ['metadata', 'finalizers'] }] })
    await this.#send(run, { verb: 'delete', suffix: '?gracePeriodSeconds=0&propagationPolicy=Background' })
    return outcomes
  }

  #send(
    { collection, name, object: whole, current, firstVersion }: Run,
    step: SequenceStep,
  ): Promise<ServerReply> {
    const { verb, edits = [], suffix = '' } = step
    const { send } = this.#server
    const url = `${collection}/${name}${suffix}`
    const identity = { apiVersion: whole.apiVersion, kind: whole.kind, metadata: { name } }
    const status = suffix.startsWith('/status') ? whole['status'] : undefined
    const object = status ? { ...identity, status } : { ...whole, status }
    const patch = (body: unknown) => send('PATCH', url, body, { 'content-type': patchTypes[verb] ?? '' })
    switch (verb) {
      case 'create':
        return send('POST', `${collection}${suffix}`, withEdits(object, edits))
      case 'update':
        return send('PUT', url, withEdits(status ? withValueAt(current, ['status'], status) : current, edits))
      case 'merge':
      case 'strategic':
        return patch(patchOf(object, edits))
      case 'json':
        return patch(jsonPatchOf(step))
      case 'apply':
        if (!step.isPartial) return patch(withEdits(object, edits))
        return patch(withValueAt({ ...identity, ...patchOf(object, edits) }, ['metadata', 'name'], name))
      case 'reviews':
        return Promise.resolve({ status: 200, body: this.#admissions?.take(), warnings: [] })
      case 'delete':
        return send('DELETE', url)
      case 'list':
      case 'watch': {
        const query = typeof firstVersion === 'string' ? suffix.replace('FIRST', firstVersion) : '?'
        return send('GET', `${collection}${query}&fieldSelector=metadata.name=${name}`)
      }
    }
  }
}
