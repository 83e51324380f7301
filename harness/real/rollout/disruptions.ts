/**
 * The planned disruptions: what kubectl and Helm do to an application on an ordinary day. Each ends when the
 * old pods are gone and the application has settled.
 */
import { nodes } from '../../../lib/api/core/node.ts'
import { isPodReady, isPodTerminating, podCondition } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import { ApiError, isNotFound } from '../../../lib/api/meta/status.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { withDeadline } from '../../../lib/platform/clock.ts'
import { podsOfTarget, resolveAppTarget, VacantRole, workloadsOfTarget } from './app-targets.ts'
import type { Installation, ReleaseContent } from './installation.ts'
import {
  type CheckedSite,
  type Holdup,
  holdupOf,
  isUnschedulable,
  StepStuck,
  untilNoHoldup,
} from './settling.ts'
import { podsAt } from './site.ts'
import { type AppWorkload, workloadsAt } from './workloads.ts'

export type Disruption =
  | { readonly kind: 'delete' | 'restart' | 'drain'; readonly target: string; readonly durationMs?: number }
  | ({ readonly kind: 'upgrade' } & ReleaseContent)

/** What one disruption has done so far. */
export interface DisruptionLog {
  /** What the target stood for, such as the name of a pod or node. */
  subject?: string
  /** The pods that were there when it began. */
  before: readonly Pod[]
  /** The scheduler's message, if an evicted pod had to wait for its drained node. */
  waitedForNode?: string
}

/** How long an upgrade may take to begin replacing pods, for example through an operator. */
const reactionMs = 10_000
/** The maintenance of a drained node, during which a pod that can run nowhere else stays Pending. */
const maintenanceMs = 5_000
const tooManyRequests = 429

export class Disruptions {
  readonly #site: CheckedSite
  readonly #installation: Installation
  /** By the JSON of an upgrade, the workloads whose pods it has replaced. */
  readonly #upgraded = new Map<string, readonly AppWorkload[]>()

  constructor(site: CheckedSite, installation: Installation) {
    this.#site = site
    this.#installation = installation
  }

  /** @throws StepStuck, or VacantRole before it has changed anything */
  async apply(disruption: Disruption, log: DisruptionLog, deadlineMs: number): Promise<void> {
    switch (disruption.kind) {
      case 'delete':
        return this.#delete(disruption.target, log, deadlineMs)
      case 'restart':
        return this.#restart(await workloadsOfTarget(this.#site, disruption.target), log, deadlineMs)
      case 'upgrade':
        return this.#upgrade(disruption, log, deadlineMs)
      case 'drain':
        return this.#drain(disruption.target, disruption.durationMs || maintenanceMs, log, deadlineMs)
    }
  }

  async #delete(target: string, log: DisruptionLog, deadlineMs: number): Promise<void> {
    const { cluster, namespace } = this.#site
    const gone = await podsOfTarget(this.#site, target)
    log.subject = gone.map(({ metadata }) => metadata.name).join(', ')
    for (const { metadata } of gone) await cluster.client.resource(pods, namespace).delete(metadata.name)
    await this.#untilSettled(deadlineMs, { gone, countMin: log.before.length })
  }

  async #restart(workloads: readonly AppWorkload[], log: DisruptionLog, deadlineMs: number): Promise<void> {
    log.subject ??= workloads.map(({ name }) => name).join(', ')
    for (const workload of workloads) await workload.restart()
    await this.#untilSettled(deadlineMs, {
      gone: log.before.filter((pod) => workloads.some((one) => one.owns(pod))),
    })
  }

  async #upgrade(content: ReleaseContent, log: DisruptionLog, deadlineMs: number): Promise<void> {
    const site = this.#site
    const { cluster, internals } = site
    const deadline = {
      clock: internals.platform.clock,
      timeoutMs: deadlineMs - cluster.nowMs(),
      attempted: 'the upgrade',
      parent: internals.closed,
    }
    await withDeadline(deadline, (signal) => this.#installation.upgrade(content, signal)).catch(
      (cause: unknown) => {
        internals.closed.throwIfAborted()
        throw new StepStuck(messageOf(cause), { cause })
      },
    )
    const key = JSON.stringify(content)
    const earlier = this.#upgraded.get(key) ?? []
    const patienceEndMs = cluster.nowMs() + (earlier.length > 0 ? 0 : reactionMs)
    let replaced: readonly Pod[] = []
    await untilNoHoldup(site, deadlineMs, async () => {
      const holdup = await holdupOf(site)
      replaced = await replacedAmong(site, log.before)
      const mayBegin = replaced.length === 0 && cluster.nowMs() < Math.min(patienceEndMs, deadlineMs)
      return holdup ?? (mayBegin ? { reason: 'no pod has been replaced' } : undefined)
    })
    if (replaced.length > 0) {
      this.#upgraded.set(
        key,
        (await workloadsAt(site)).filter((workload) => replaced.some((pod) => workload.owns(pod))),
      )
    } else if (earlier.length > 0) {
      // Going back to the old version could be a downgrade, which the application need not survive.
      log.subject = 'already applied, so a restart'
      await this.#restart(earlier, log, deadlineMs)
    }
  }

  /** Evicts only the application's pods, because a shared cluster may have others on the node. */
  async #drain(target: string, pendingMsMax: number, log: DisruptionLog, deadlineMs: number): Promise<void> {
    const site = this.#site
    const [resolved = ''] = await resolveAppTarget(site, target, true)
    const node = resolved.replace(/^node\//, '')
    const gone = log.before.filter(
      (pod) => pod.spec.nodeName === node && controllerOf(pod)?.kind !== 'DaemonSet',
    )
    if (gone.length === 0)
      throw new VacantRole(`${node} has no pod of the application that a drain would evict`)
    log.subject = node
    const uncordon = await cordon(site, node)
    const expected = { gone, countMin: log.before.length }
    try {
      await untilNoHoldup(site, deadlineMs, () => evictAll(site, gone))
      let placedMs = site.cluster.nowMs()
      await untilNoHoldup(site, deadlineMs, async () => {
        const current = await podsAt(site)
        const waiting = current.find(isUnschedulable)
        if (waiting === undefined || current.some(isPodTerminating)) placedMs = site.cluster.nowMs()
        if (waiting === undefined || site.cluster.nowMs() - placedMs < pendingMsMax)
          return holdupOf(site, expected)
        log.waitedForNode = `${waiting.metadata.name}: ${podCondition(waiting, 'PodScheduled')?.message}`
        return undefined
      })
    } finally {
      if (!site.internals.closed.aborted) await uncordon()
    }
    await this.#untilSettled(deadlineMs, expected)
  }

  #untilSettled(deadlineMs: number, expected: Parameters<typeof holdupOf>[1]): Promise<void> {
    return untilNoHoldup(this.#site, deadlineMs, () => holdupOf(this.#site, expected))
  }
}

/** Those of `earlier` that are gone or terminating. */
export async function replacedAmong(site: CheckedSite, earlier: readonly Pod[]): Promise<readonly Pod[]> {
  const current = (await podsAt(site)).filter((pod) => !isPodTerminating(pod))
  return earlier.filter(({ metadata }) => !current.some((pod) => pod.metadata.uid === metadata.uid))
}

/** @returns the function that restores the node */
async function cordon({ cluster, internals }: CheckedSite, node: string): Promise<() => Promise<void>> {
  const client = cluster.client.resource(nodes)
  const { spec } = await client.get(node)
  const uncordon = async (): Promise<void> => {
    await client.patch(node, { spec: { unschedulable: spec?.unschedulable ?? null } }, { type: 'merge' })
    internals.cleanups?.delete(uncordon)
  }
  internals.cleanups?.add(uncordon)
  await client.patch(node, { spec: { unschedulable: true } }, { type: 'merge' })
  return uncordon
}

/** Asks once for the eviction of each of `evicted` that is not terminating yet. */
async function evictAll(site: CheckedSite, evicted: readonly Pod[]): Promise<Holdup | undefined> {
  const { cluster, namespace } = site
  const current = await podsAt(site)
  const refusals: string[] = []
  for (const pod of current) {
    const { name, uid } = pod.metadata
    if (isPodTerminating(pod) || !evicted.some(({ metadata }) => metadata.uid === uid)) continue
    const eviction = {
      apiVersion: 'policy/v1',
      kind: 'Eviction',
      metadata: { name, namespace },
      deleteOptions: { preconditions: { uid } },
    }
    try {
      await cluster.client.resource(pods, namespace).createSubresource(name, 'eviction', eviction)
    } catch (error) {
      if (!(error instanceof ApiError)) throw error
      const detail = error.code === tooManyRequests ? error.status.details?.causes?.[0]?.message : undefined
      if (!isNotFound(error)) refusals.push(`the eviction of ${name} is refused: ${detail ?? error.message}`)
    }
  }
  const isBlocked = current.every(
    (pod) => !isPodTerminating(pod) && (isPodReady(pod) || isUnschedulable(pod)),
  )
  return refusals.length === 0 ? undefined : { reason: refusals.join('; '), isBlocked }
}
