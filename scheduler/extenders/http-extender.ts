/**
 * The kube-scheduler extender protocol: JSON POSTed to `<urlPrefix>/<verb>`. Response fields are matched
 * case-insensitively, because Go's decoder does so and extenders rely on it.
 *
 * Source: k8s.io/kube-scheduler/extender/v1.
 */
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { isArray, isObject } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, withDeadline } from '../../lib/platform/clock.ts'
import type { HttpClient } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { readAll } from '../../lib/platform/async/read-all.ts'
import type { NodeInfo } from '../cache/node-info.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { SchedulingSnapshot } from '../cache/snapshot.ts'
import type { ExtenderSettings } from '../configuration/settings.ts'
import { type SchedulingRejection, unresolvable, unschedulable } from '../framework/rejection.ts'
import { byImportance, type PreemptionCandidate } from '../preemption.ts'

/** The plugin name in rejections by extenders. */
export const extenderName = 'Extender'

export type ExtenderVerb = 'filterVerb' | 'prioritizeVerb' | 'preemptVerb' | 'bindVerb'

/** A `filter` response can contain thousands of Node objects. */
const responseBytesMax = 128 * 1024 * 1024

/** The client of one extender. Its errors include the URL. */
export class HttpExtender {
  readonly settings: ExtenderSettings
  readonly #clock: Clock
  readonly #http: HttpClient

  constructor({ clock, network }: Pick<Platform, 'clock' | 'network'>, settings: ExtenderSettings) {
    this.settings = settings
    this.#clock = clock
    this.#http = network.httpClient({ tls: settings.tls, connectTimeoutMs: settings.timeoutMs })
  }

  /** Whether the extender implements the verb and is interested in the pod. */
  handles(verb: ExtenderVerb, { requests }: PodInfo): boolean {
    const { managedResources } = this.settings
    if (this.settings[verb] === undefined) return false
    return managedResources.length === 0 || managedResources.some(({ name }) => requests.scalars.has(name))
  }

  /** Returns the rejected nodes by name. An extender cannot add nodes. */
  filter(
    pod: PodInfo,
    nodes: readonly NodeInfo[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, SchedulingRejection>> {
    return this.#call('filterVerb', this.#offer(pod, nodes), signal, (response) => {
      const kept = new Set([
        ...listOf(field(response, 'NodeNames')),
        ...listOf(field(response, 'Nodes', 'items')).map((node) => field(node, 'metadata', 'name')),
      ])
      const failed = mapOf(field(response, 'FailedNodes'))
      const unresolvableNodes = mapOf(field(response, 'FailedAndUnresolvableNodes'))
      const rejectionOf = (name: string): SchedulingRejection =>
        unresolvableNodes.has(name)
          ? unresolvable(extenderName, String(unresolvableNodes.get(name)))
          : unschedulable(extenderName, String(failed.get(name) ?? 'node(s) were refused by an extender'))
      return new Map(nodes.filter(({ name }) => !kept.has(name)).map(({ name }) => [name, rejectionOf(name)]))
    })
  }

  /** The extender's score for each of `nodes`, nominally from 0 to 10. */
  prioritize(pod: PodInfo, nodes: readonly NodeInfo[], signal: AbortSignal): Promise<readonly number[]> {
    return this.#call('prioritizeVerb', this.#offer(pod, nodes), signal, (response) => {
      const scores = new Map(
        listOf(response).map((entry) => [field(entry, 'Host'), integerOf(field(entry, 'Score'))]),
      )
      return nodes.map(({ name }) => scores.get(name) ?? 0)
    })
  }

  /** Returns the accepted candidates, with the extender's choice of victims. */
  preempt(offer: PreemptionOffer, signal: AbortSignal): Promise<readonly PreemptionCandidate[]> {
    const { pod, candidates, snapshot } = offer
    const victimsAs = (form: (victim: PodInfo) => object) =>
      Object.fromEntries(
        candidates.map(({ nodeName, victims, budgetViolations }) => [
          nodeName,
          { Pods: victims.map(form), NumPDBViolations: budgetViolations },
        ]),
      )
    const body = this.settings.isNodeCacheCapable
      ? {
          Pod: pod.pod,
          NodeNameToVictims: null,
          NodeNameToMetaVictims: victimsAs(({ uid }) => ({ UID: uid })),
        }
      : { Pod: pod.pod, NodeNameToVictims: victimsAs((victim) => victim.pod), NodeNameToMetaVictims: null }
    return this.#call('preemptVerb', body, signal, (response) => {
      const kept = mapOf(field(response, 'NodeNameToMetaVictims'))
      return candidates
        .filter(({ nodeName }) => kept.has(nodeName))
        .map(({ nodeName }) => candidateOf(kept.get(nodeName), nodeName, snapshot))
    })
  }

  bind(pod: PodInfo, nodeName: string, signal: AbortSignal): Promise<void> {
    const body = { PodName: pod.name, PodNamespace: pod.namespace, PodUID: pod.uid, Node: nodeName }
    return this.#call('bindVerb', body, signal, () => undefined)
  }

  close(): void {
    this.#http.close()
  }

  #offer({ pod }: PodInfo, nodes: readonly NodeInfo[]): object {
    return this.settings.isNodeCacheCapable
      ? { Pod: pod, Nodes: null, NodeNames: nodes.map(({ name }) => name) }
      : { Pod: pod, Nodes: { metadata: {}, items: nodes.map(({ node }) => node) }, NodeNames: null }
  }

  async #call<T>(
    verb: ExtenderVerb,
    body: object,
    parent: AbortSignal,
    read: (response: unknown) => T,
  ): Promise<T> {
    const { urlPrefix, timeoutMs } = this.settings
    const url = `${urlPrefix}/${this.settings[verb]}`
    try {
      const deadline = { clock: this.#clock, timeoutMs, attempted: 'POST', parent }
      const response = await withDeadline(deadline, (signal) => this.#post(url, body, signal))
      const problem = field(response, 'Error')
      if (problem) throw new Error(String(problem))
      return read(response)
    } catch (cause) {
      throw new Error(`extender ${url}: ${messageOf(cause)}`, { cause })
    }
  }

  async #post(url: string, body: object, signal: AbortSignal): Promise<unknown> {
    const headers = { 'content-type': 'application/json' }
    const response = await this.#http.request({
      method: 'POST',
      url,
      headers,
      body: stringifyJson(body),
      signal,
    })
    const bytes = await readAll(response.body, { sizeBytesMax: responseBytesMax, signal })
    if (response.status !== 200) throw new Error(`it returned status ${response.status}`)
    return JSON.parse(new TextDecoder().decode(bytes))
  }
}

/** The preemption candidates for a pod. */
export interface PreemptionOffer {
  readonly pod: PodInfo
  readonly candidates: readonly PreemptionCandidate[]
  readonly snapshot: SchedulingSnapshot
}

function candidateOf(response: unknown, nodeName: string, snapshot: SchedulingSnapshot): PreemptionCandidate {
  const victims = listOf(field(response, 'Pods')).map((entry) => {
    const uid = field(entry, 'UID')
    const victim = snapshot.get(nodeName)?.pods.find((pod) => pod.uid === uid)
    if (victim === undefined)
      throw new Error(`it returned the victim ${uid}, which is not on node ${nodeName}`)
    return victim
  })
  if (victims.length === 0) throw new Error(`it returned no victim on node ${nodeName}`)
  return {
    nodeName,
    victims: victims.sort(byImportance),
    budgetViolations: integerOf(field(response, 'NumPDBViolations')),
  }
}

/** Undefined where the field is absent or null. */
function field(value: unknown, ...[name, ...rest]: readonly string[]): unknown {
  if (name === undefined) return value ?? undefined
  if (!isObject(value)) return undefined
  const key = Object.keys(value).find((one) => one.toLowerCase() === name.toLowerCase())
  return key === undefined ? undefined : field(value[key], ...rest)
}

function listOf(value: unknown): readonly unknown[] {
  const list = value ?? []
  return isArray(list) ? list : unexpected(list, 'a list')
}

function mapOf(value: unknown = {}): ReadonlyMap<string, unknown> {
  return isObject(value) ? new Map(Object.entries(value)) : unexpected(value, 'an object')
}

function integerOf(value: unknown = 0): number {
  return typeof value === 'number' && Number.isSafeInteger(value)
    ? value
    : unexpected(value, 'a whole number')
}

function unexpected(value: unknown, expected: string): never {
  throw new Error(`its response has ${JSON.stringify(value).slice(0, 60)} in place of ${expected}`)
}
