/**
 * Calls the extenders and handles their failures. A failed `filter` or `preempt` fails the scheduling
 * attempt, unless the extender is ignorable. A failed `prioritize` only contributes no scores.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { NodeInfo } from '../cache/node-info.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { QueueingHint } from '../framework/cluster-change.ts'
import { maxNodeScore } from '../framework/extension-points.ts'
import type { PluginScores } from '../framework/framework.ts'
import type { SchedulingRejection } from '../framework/rejection.ts'
import type { PreemptionCandidate } from '../preemption.ts'
import { extenderName, type ExtenderVerb, type HttpExtender, type PreemptionOffer } from './http-extender.ts'

const maxExtenderScore = 10

/** Extenders have no queueing hints, so almost any change requeues a pod that they rejected. */
export const extenderHints: readonly QueueingHint[] = [
  {
    resource: 'node',
    actions: [
      'add',
      'updateAllocatable',
      'updateAnnotation',
      'updateCondition',
      'updateLabel',
      'updateTaint',
    ],
  },
  { resource: 'assignedPod', actions: ['add', 'delete', 'updateLabel', 'updateScaleDown'] },
  { resource: 'ownPod', actions: ['updateLabel', 'updateScaleDown', 'updateTolerations'] },
  { resource: 'persistentVolumeClaim', actions: ['add', 'update'] },
  { resource: 'persistentVolume', actions: ['add', 'update'] },
]

export class Extenders {
  readonly #all: readonly HttpExtender[]
  readonly #log: Log

  constructor(all: readonly HttpExtender[], log: Log) {
    this.#all = all
    this.#log = log
  }

  /** Returns the rejected nodes by name. Each extender sees only the nodes that passed the previous ones. */
  async filter(
    pod: PodInfo,
    nodes: readonly NodeInfo[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, SchedulingRejection>> {
    const rejections = new Map<string, SchedulingRejection>()
    for (const extender of this.#handling('filterVerb', pod)) {
      const left = nodes.filter(({ name }) => !rejections.has(name))
      if (left.length === 0) break
      const refused = await this.#unlessIgnorable(extender, extender.filter(pod, left, signal))
      for (const [name, rejection] of refused ?? []) rejections.set(name, rejection)
    }
    return rejections
  }

  /** Calls all extenders concurrently and scales their scores to the plugins' range. */
  async score(
    pod: PodInfo,
    nodes: readonly NodeInfo[],
    signal: AbortSignal,
  ): Promise<readonly PluginScores[]> {
    const prioritizeWith = async (extender: HttpExtender): Promise<readonly PluginScores[]> => {
      const raw = await extender.prioritize(pod, nodes, signal).catch((error: unknown) => this.#skip(error))
      if (raw === undefined) return []
      const scores = raw.map((score) => (score * maxNodeScore) / maxExtenderScore)
      return [
        {
          plugin: `${extenderName}${this.#all.indexOf(extender) + 1}`,
          weight: extender.settings.weight,
          scores,
        },
      ]
    }
    return (await Promise.all(this.#handling('prioritizeVerb', pod).map(prioritizeWith))).flat()
  }

  /** The candidates that every extender accepts. */
  async preempt(offer: PreemptionOffer, signal: AbortSignal): Promise<readonly PreemptionCandidate[]> {
    let { candidates } = offer
    for (const extender of this.#handling('preemptVerb', offer.pod)) {
      if (candidates.length === 0) break
      candidates =
        (await this.#unlessIgnorable(extender, extender.preempt({ ...offer, candidates }, signal))) ??
        candidates
    }
    return candidates
  }

  /** The extender that binds this pod in place of the bind plugins. */
  binderOf(pod: PodInfo): HttpExtender | undefined {
    return this.#handling('bindVerb', pod)[0]
  }

  close(): void {
    for (const extender of this.#all) extender.close()
  }

  #handling(verb: ExtenderVerb, pod: PodInfo): readonly HttpExtender[] {
    return this.#all.filter((extender) => extender.handles(verb, pod))
  }

  #unlessIgnorable<T>({ settings }: HttpExtender, call: Promise<T>): Promise<T | undefined> {
    return settings.isIgnorable ? call.catch((error: unknown) => this.#skip(error)) : call
  }

  #skip(error: unknown): undefined {
    this.#log.warn('skipping a failed extender', { error: messageOf(error) })
    return undefined
  }
}
