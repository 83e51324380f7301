/** Plays one scenario, which has a namespace of its own and one pod, `p`. `README.md` describes the steps. */
import { type JsonObject, trusted } from '../../../lib/api/meta/json.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import type { Processes } from '../../../lib/platform/processes.ts'
import type { KubeApiserver } from '../../e2e/kube-apiserver.ts'
import { unexplained } from '../cluster/deliberate.ts'
import { parseFields } from '../cluster/manifests.ts'
import type { UpstreamScenario } from '../cluster/scenario.ts'
import { changes, type FieldSnapshot, type Transcript } from '../cluster/transcript.ts'
import { deliberateNodeDifferences } from './deliberate.ts'
import {
  containersOf,
  type ObservedField,
  observedFieldsOf,
  meetsCondition,
  type PodAndEvents,
  outputFields,
} from './observation.ts'
import type { TestImageRegistry } from './registry.ts'

export interface NodeUnderTest {
  readonly server: Pick<KubeApiserver, 'request'>
  readonly registry: TestImageRegistry
  readonly clock: Clock
  readonly processes: Processes
  readonly observe: (namespace: string) => PodAndEvents | undefined
}

export const testNodeName = 'node'
const timeoutMs = 150_000
const pollMs = 250
/** Events and statuses can follow a condition, so a recording waits until none has come for this long. */
const quietMs = 5000
/** A replay waits for the recorded result, so only a replay that differs takes this long. */
const lateMs = 45_000

export class NodeScenarioRun {
  readonly #machine: NodeUnderTest
  readonly #namespace: string
  /** With snapshots, if it is a replay. */
  readonly #scenario: UpstreamScenario | Transcript
  readonly #snapshots: FieldSnapshot[] = []
  readonly #results: ObservedField[] = []
  #observed: readonly ObservedField[] = []
  /** The pod, until it is created. */
  #draft: Record<'pod' | 'init' | 'container', JsonObject[]> | undefined = {
    pod: [],
    init: [],
    container: [],
  }

  constructor(machine: NodeUnderTest, ordinal: number, scenario: UpstreamScenario | Transcript) {
    this.#machine = machine
    this.#namespace = `run${String(ordinal).padStart(5, '0')}`
    this.#scenario = scenario
  }

  async play(): Promise<void> {
    const { steps } = this.#scenario
    const { server, registry } = this.#machine
    await server.request('POST', '/api/v1/namespaces', { metadata: { name: this.#namespace } })
    await registry.push(`${this.#namespace}/base:1`, {})
    for (const step of steps) {
      await this.#take(
        step
          .replaceAll('~', this.#namespace)
          .replace(/digest\((\S+?)\)/g, (_, name) => defined(registry.digestOf(name), name)),
      )
      this.#snapshots.push(this.#snapshot())
    }
    // A pod that cannot start would keep the kubelet busy. Stopping a running one would add Events.
    const { pod } = defined(this.#machine.observe(this.#namespace), 'the pod')
    const isStuck =
      pod.status?.phase === 'Pending' && containersOf(pod).every(({ restartCount }) => restartCount === 0)
    if (isStuck) await this.#send('DELETE', 'pods/p')
  }

  /**
   * A replay continues as soon as it matches the recording, so the Events that have arrived since are added
   * to its last step.
   */
  transcript(): Transcript {
    const { title, steps } = this.#scenario
    const last = 'snapshots' in this.#scenario ? this.#machine.observe(this.#namespace) : undefined
    if (last) this.#results.push(...observedFieldsOf(last).filter(([key]) => key.includes(' events.')))
    return { title, steps, snapshots: this.#snapshots.with(-1, this.#snapshot()) }
  }

  async #take(step: string): Promise<unknown> {
    const [, verb, all = '', target = '', rest = ''] = /^(\S+) ?((\S*) ?(.*))$/.exec(step) ?? []
    switch (verb) {
      case 'image':
        return await this.#machine.registry.push(
          target.includes(':') ? target : `${this.#namespace}/${target}:1`,
          trusted(parseFields(rest)),
        )
      case 'pod':
        return defined(this.#draft, 'a pod to create').pod.push(parseFields(all))
      case 'init':
      case 'container':
        return defined(this.#draft, 'a pod to create')[verb].push(this.#containerOf(target, rest))
      case 'create': {
        const [resource = '', name] = target.split('/')
        return await this.#send('POST', resource, { metadata: { name }, ...parseFields(rest) })
      }
      case 'patch':
        return await this.#send('PATCH', target, parseFields(rest))
      case 'delete':
        return await this.#send('DELETE', target)
      case 'get':
        return this.#note({ body: await this.#send('GET', target) })
      case '$': {
        const args = ['-c', `kubectl() { command kubectl -n ${this.#namespace} "$@"; }; ${all}`]
        const { code, stdout } = await this.#machine.processes.run({
          command: 'bash',
          args,
          timeoutMs,
          allowFailure: true,
        })
        return this.#note({ code: String(code), stdout })
      }
      case 'until':
        await this.#createPod()
        return await this.#until(all)
      default:
        throw new Error(`cannot read the step "${step}"`)
    }
  }

  #containerOf(name: string, text: string): JsonObject {
    const [fields = '', script] = text.split(/(?:^| )\$ (.*)/)
    const own = `${this.#namespace}/${name}:1`
    return {
      name,
      image: `registry.test/${this.#machine.registry.digestOf(own) ? own : `${this.#namespace}/base:1`}`,
      ...(script ? { command: ['/bin/sh', '-c', `exec 2>&1; PATH=/bin; ${script}\nexit`] } : {}),
      ...parseFields(fields),
    }
  }

  /** The finalizer keeps the last status of a deleted pod. */
  async #createPod(): Promise<void> {
    if (!this.#draft) return
    const { pod, init, container } = this.#draft
    const { labels, annotations, ...spec } = Object.assign({}, ...pod)
    this.#draft = undefined
    await this.#send('POST', 'pods', {
      metadata: { name: 'p', labels, annotations, finalizers: ['example.com/keep'] },
      spec: {
        nodeName: testNodeName,
        restartPolicy: 'Never',
        initContainers: init,
        containers: container,
        ...spec,
      },
    })
  }

  /** @throws Error if a write fails, which is a mistake in the scenario */
  async #send(method: string, path: string, sent?: object): Promise<string> {
    const headers = {
      'content-type': `application/${method === 'PATCH' ? 'strategic-merge-patch+' : ''}json`,
    }
    const { status, body } = await this.#machine.server.request(
      method,
      `/api/v1/namespaces/${this.#namespace}/${path}`,
      sent,
      headers,
    )
    if (status < 300) return typeof body === 'string' ? body : ''
    if (method === 'GET') return `refused: ${status}\n`
    throw new Error(`${this.#scenario.title}: ${method} ${path}: ${JSON.stringify(body)}`)
  }

  #note(outputs: Readonly<Record<string, string>>): void {
    for (const [name, output] of Object.entries(outputs))
      this.#results.push(...outputFields(`Step${this.#snapshots.length + 1} ${name}`, output))
  }

  async #until(condition: string): Promise<void> {
    const { clock } = this.#machine
    const isReplay = 'snapshots' in this.#scenario
    let last: { readonly snapshot: FieldSnapshot; readonly sinceMs: number } | undefined
    for (
      const endMs = clock.monotonicMs() + timeoutMs;
      clock.monotonicMs() < endMs;
      await sleep(clock, pollMs)
    ) {
      const observation = this.#machine.observe(this.#namespace)
      if (!observation || !meetsCondition(condition, observation)) continue
      await this.#observe(observation)
      if (this.#isAsRecorded()) return
      const snapshot = this.#snapshot()
      if (!last || changes(last.snapshot, snapshot).size > 0)
        last = { snapshot, sinceMs: clock.monotonicMs() }
      else if (clock.monotonicMs() - last.sinceMs > (isReplay ? lateMs : quietMs)) return
      else await sleep(clock, quietMs / 2)
    }
    await this.#observe(defined(this.#machine.observe(this.#namespace), 'the pod'))
    this.#note({ timeout: condition })
  }

  /** Kubernetes removes the logs of a deleted pod when it gets to it, so they are not compared. */
  async #observe(observation: PodAndEvents): Promise<void> {
    const fields = [...observedFieldsOf(observation)]
    for (const { name } of observation.pod.metadata?.deletionTimestamp ? [] : containersOf(observation.pod))
      fields.push(...outputFields(`${name} log`, await this.#send('GET', `pods/p/log?container=${name}`)))
    this.#observed = fields
  }

  #isAsRecorded(): boolean {
    if (!('snapshots' in this.#scenario)) return false
    const own = { ...this.#scenario, snapshots: [...this.#snapshots, this.#snapshot()] }
    return unexplained(this.#scenario, own, deliberateNodeDifferences).every(
      ({ step, key }) => step !== this.#snapshots.length || key.startsWith('Step'),
    )
  }

  /** Replaces what no two runs share. */
  #snapshot(): FieldSnapshot {
    const abstract = (text: string) =>
      this.#machine.registry
        .withoutDigests(text)
        .replaceAll(this.#namespace, '~')
        .replace(/[0-9a-f]{8}-[0-9a-f-]{27}/g, 'UID')
        .replace(/2\d{3}-\d\d-\d\dT[\d:.]+Z|(?<=\.\.)2\d{3}(_\d\d){5}\.\d+/g, 'TIME')
        .replace(/\b10\.2(44|51)\.\d+\.\d+/g, 'IP')
    return new Map(
      [...this.#observed, ...this.#results].map(([key, value]) => [abstract(key), abstract(value)]),
    )
  }
}
