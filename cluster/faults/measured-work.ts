/** Injects a fault into a process other than a store member, and measures when its work resumes. */
import { isPodReady } from '../../api/core/pod-conditions.ts'
import { pods } from '../../api/core/pod.ts'
import type { Pod } from '../../api/types.ts'
import { listAll } from '../../client/index.ts'
import { messageOf } from '../../platform/assert.ts'
import { sleep } from '../../platform/clock.ts'
import { backoffs, deadlinesMs } from '../../platform/liveness.ts'
import type { Platform } from '../../platform/platform.ts'
import type { FoundCluster } from '../directory/location.ts'
import { withApi } from '../store/admin-clients.ts'
import type { Acted } from '../supervisor/supervisor.ts'
import { recoveryTimeoutMs } from './measured-fault.ts'
import { ProgressProbe } from '../../faults/progress/progress-probe.ts'
import { progressOptionsOf } from './probes.ts'
import type { ProgressKind } from '../../faults/progress/progress-record.ts'

/** The time from the fault until each kind of work resumed, or null. `move` is the move of a node's pods. */
export type Resumed = Readonly<Partial<Record<ProgressKind | 'move', number | null>>>

export interface WorkMeasurement<T> {
  readonly inject: () => Promise<T>
  /** Ends the wait. */
  readonly signal: AbortSignal
  readonly onWarning: (warning: string) => void
}

type Measured<T> = T & { readonly resumedMs?: Resumed }

/** A standby waits up to 15 s for the Lease of a leader that is not fenced, before it can recover. */
const workTimeoutMs = 2 * recoveryTimeoutMs

/** If the work is already stalled, the fault is injected without a measurement. */
export async function measureWork<T extends { readonly acted: Acted }>(
  platform: Platform,
  found: FoundCluster,
  kinds: readonly ProgressKind[],
  { inject, signal, onWarning }: WorkMeasurement<T>,
): Promise<Measured<T>> {
  const { clock } = platform
  const probe = new ProgressProbe(platform, { ...progressOptionsOf(platform, found), kinds })
  try {
    const obstacle = await probe
      .start()
      .then(() => probe.requireProgress(deadlinesMs.request, signal))
      .then(() => '', messageOf)
    signal.throwIfAborted()
    if (obstacle) onWarning(`the cluster's work cannot be measured: ${obstacle}`)
    const result = await inject()
    if (obstacle) return result
    const faultMs = clock.monotonicMs() - (clock.wallMs() - result.acted.atMs)
    await probe.awaitProgress(clock.monotonicMs(), workTimeoutMs, signal)
    const entries = probe
      .gaps(faultMs)
      .map(({ kind, resumedMs }) => [kind, resumedMs === undefined ? null : Math.round(resumedMs - faultMs)])
    return { ...result, resumedMs: Object.fromEntries(entries) }
  } finally {
    await probe
      .close()
      .catch((error: unknown) =>
        onWarning(`${messageOf(error)}; if it stays, run: kubectl delete namespace ${probe.namespace}`),
      )
  }
}

/**
 * Waits until the ready pods of ReplicaSets on `node` are ready elsewhere, unless they tolerate its loss for
 * long.
 */
export async function measureMove<T extends { readonly acted: Acted }>(
  platform: Platform,
  found: FoundCluster,
  node: string,
  { inject, signal, onWarning }: WorkMeasurement<T>,
): Promise<Measured<T>> {
  const { clock } = platform
  const ownerOf = (pod: Pod) => pod.metadata?.ownerReferences?.find(({ kind }) => kind === 'ReplicaSet')?.uid
  const toleratedSeconds = ({ spec }: Pod) =>
    spec?.tolerations?.find(({ key }) => key === 'node.kubernetes.io/unreachable')?.tolerationSeconds ??
    Number.POSITIVE_INFINITY
  return withApi(platform, found, async (api) => {
    const listReady = async () =>
      (await listAll(api.resource(pods), {})).items.filter(
        (pod) => ownerOf(pod) && isPodReady(pod) && !pod.metadata.deletionTimestamp,
      )
    const before = await listReady()
    const own = before.filter((pod) => pod.spec?.nodeName === node && Number.isFinite(toleratedSeconds(pod)))
    const seconds = Math.max(...own.map(toleratedSeconds))
    const result = await inject()
    if (own.length === 0) return result
    if (seconds * 1000 > recoveryTimeoutMs) {
      onWarning(
        `its pods move ${seconds} s after the node becomes NotReady; docs/failures.md shows how to shorten that`,
      )
      return result
    }
    const owners = new Set(own.map(ownerOf))
    const wanted = before.filter((pod) => owners.has(ownerOf(pod))).length
    const elapsedMs = () => clock.wallMs() - result.acted.atMs
    // By default a node becomes NotReady only after 50 s, and its pods' tolerations begin then.
    for (; !signal.aborted && elapsedMs() < 2 * workTimeoutMs; await sleep(clock, backoffs.urgent.maxMs)) {
      const elsewhere = (await listReady()).filter(
        (pod) => owners.has(ownerOf(pod)) && pod.spec?.nodeName !== node,
      )
      if (elsewhere.length >= wanted) return { ...result, resumedMs: { move: elapsedMs() } }
    }
    return { ...result, resumedMs: { move: null } }
  })
}
