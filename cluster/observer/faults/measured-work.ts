/** Injects a fault into a process other than a store member, and measures when its work resumes. */
import { isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import { listAll } from '../../../lib/client/index.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { parseDuration } from '../../../lib/platform/encoding/duration.ts'
import { backoffs, deadlinesMs } from '../../../lib/platform/timeouts/liveness.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { argumentsOf } from '../../definition/extra-args.ts'
import type { FoundCluster } from '../../state/directory/location.ts'
import { withApi } from '../../state/store/admin-clients.ts'
import type { Acted } from '../../supervisor/fault-commands.ts'
import { recoveryTimeoutMs } from './measured-fault.ts'
import { ProgressProbe } from '../../../lib/faults/progress/progress-probe.ts'
import { progressOptionsOf } from './probes.ts'
import type { ProgressKind } from '../../../lib/faults/progress/progress-record.ts'

/** The time from the fault until each kind of work resumed, or null. `move` is the move of a node's pods. */
export type Resumed = Readonly<Partial<Record<ProgressKind | 'move', number | null>>>

export interface WorkMeasurement<T> {
  /** Injects the fault. It may await `untilResumed` before any costly work that would delay the failover. */
  readonly inject: (untilResumed?: () => Promise<unknown>) => Promise<T>
  /** Ends the wait for the work to resume. */
  readonly signal: AbortSignal
  readonly onWarning: (warning: string) => void
}

/** When the cluster will react to the loss of nodes, counted from the fault. */
export interface Forecast {
  readonly notReadyMs: number
  /** The number of pods that will be evicted. */
  readonly pods: number
  readonly evictionMs: number
}

type Measured<T> = T & { readonly resumedMs?: Resumed; readonly forecast?: Forecast }

/** A standby first waits up to 15 s for the Lease to expire if the leader's writes are not fenced. */
const workTimeoutMs = 2 * recoveryTimeoutMs
/** The default of `--node-monitor-grace-period`. */
const defaultGraceMs = 50_000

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
    if (obstacle) return await inject()
    let resumed: Promise<unknown> | undefined
    const untilResumed = () => (resumed ??= probe.awaitProgress(clock.monotonicMs(), workTimeoutMs, signal))
    const result = await inject(untilResumed)
    const faultMs = clock.monotonicMs() - (clock.wallMs() - result.acted.atMs)
    await untilResumed()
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
 * Waits until the ready pods of ReplicaSets on `nodes` are ready elsewhere. If the pods tolerate the loss for
 * long, the result has a forecast of their move instead.
 */
export async function measureMove<T extends Measured<{ readonly acted: Acted }>>(
  platform: Platform,
  found: FoundCluster,
  nodes: readonly string[],
  { inject, signal }: WorkMeasurement<T>,
): Promise<Measured<T>> {
  const { clock } = platform
  const ownerOf = (pod: Pod) => pod.metadata.ownerReferences?.find(({ kind }) => kind === 'ReplicaSet')?.uid
  const isLost = ({ spec }: Pod) => nodes.includes(spec.nodeName ?? '')
  const toleratedSeconds = ({ spec }: Pod) =>
    spec.tolerations?.find(({ key }) => key === 'node.kubernetes.io/unreachable')?.tolerationSeconds ??
    Number.POSITIVE_INFINITY
  const args = argumentsOf(found.cluster.extraArgs?.['controller-manager']).join(' ')
  const notReadyMs =
    parseDuration(/--node-monitor-grace-period=(\S+)/.exec(args)?.[1] ?? '') ?? defaultGraceMs
  return withApi(platform, found, async (api) => {
    const listReady = async () =>
      (await listAll(api.resource(pods), {})).items.filter(
        (pod) => isPodReady(pod) && !pod.metadata.deletionTimestamp,
      )
    const before = await listReady()
    const own = before.filter((pod) => isLost(pod) && Number.isFinite(toleratedSeconds(pod)))
    const toleratedMsOf = (some: readonly Pod[]) => 1000 * Math.max(0, ...some.map(toleratedSeconds))
    const owners = new Set(own.filter(ownerOf).map(ownerOf))
    const result = await inject()
    if (owners.size === 0 || toleratedMsOf(own.filter(ownerOf)) > recoveryTimeoutMs)
      return {
        ...result,
        forecast: { notReadyMs, pods: own.length, evictionMs: notReadyMs + toleratedMsOf(own) },
      }
    const wanted = before.filter((pod) => owners.has(ownerOf(pod))).length
    const elapsedMs = () => clock.wallMs() - result.acted.atMs
    const movedAfter = (move: number | null) => ({ ...result, resumedMs: { ...result.resumedMs, move } })
    const limitMs = notReadyMs + workTimeoutMs
    for (; !signal.aborted && elapsedMs() < limitMs; await sleep(clock, backoffs.urgent.maxMs)) {
      // The connection may have led to the apiserver of a lost machine.
      const ready = await listReady().catch(() => [])
      if (ready.filter((pod) => owners.has(ownerOf(pod)) && !isLost(pod)).length >= wanted)
        return movedAfter(elapsedMs())
    }
    return movedAfter(null)
  })
}
