/**
 * The scheduled faults of one application run, on the clock of its history, and the pods that they have hit.
 */
import type { ProcessLayout } from '../../../lib/faults/active/fault-target.ts'
import {
  completed,
  type Fault,
  hasHarm,
  type Injection,
  type Schedule,
  type WrittenSchedule,
} from '../../../lib/faults/fault.ts'
import { type Miss, missesOf } from '../../../lib/faults/misses.ts'
import { localMachinesOf } from '../../../cluster/definition/machines.ts'
import { clusterInternals } from '../../../cluster/library/internals.ts'
import { requireRunnableFault } from '../../../cluster/library/scheduled-faults.ts'
import type { InjectedFault } from '../../checkers/application-record.ts'
import { hitsControlPlane, type PlacedPod, podsTouchedBy } from './fault-reach.ts'
import type { RecordedCluster } from './recorder.ts'

/** Carries out a schedule, as `cluster.faults.run` does. */
export type FaultInjection = (onInjection: (injection: Injection) => void) => Promise<readonly Injection[]>

export class FaultLog {
  readonly schedules: Schedule[] = []
  readonly misses: Miss[] = []
  readonly #cluster: RecordedCluster
  readonly #zeroMs: number
  readonly #injections: { readonly dueMs: number; injection: Injection }[] = []
  #layout: ProcessLayout = { processes: [], machines: [] }

  constructor(cluster: RecordedCluster, zeroMs: number) {
    this.#cluster = cluster
    this.#zeroMs = zeroMs
  }

  /**
   * Must precede `play`, because a target such as `n1` means a machine in one cluster and a kubelet in
   * another.
   */
  async readLayout(hasMachines: boolean): Promise<void> {
    const names = ((await this.#cluster.status?.()) ?? []).map(({ name }) => name)
    this.#layout = {
      processes: [...names, 'supervisor'],
      machines: hasMachines ? localMachinesOf(names) : [],
    }
  }

  /** A fault is recorded as soon as it begins, so an interrupted run has it too. */
  async play(
    schedule: Schedule,
    inject: FaultInjection = (onInjection) => this.#cluster.faults.run(schedule, { onInjection }),
  ): Promise<void> {
    const startMs = this.#cluster.nowMs() - this.#zeroMs
    const entries = new Map<Fault, { readonly dueMs: number; injection: Injection }>()
    const onInjection = (injection: Injection): void => {
      const entry = entries.get(injection.fault) ?? { dueMs: startMs + injection.fault.atMs, injection }
      if (!entries.has(injection.fault)) this.#injections.push(entry)
      entries.set(injection.fault, Object.assign(entry, { injection }))
    }
    this.schedules.push(schedule)
    const injections = await inject(onInjection)
    for (const injection of injections.filter(({ targets }) => targets.length > 0)) onInjection(injection)
    this.misses.push(...missesOf(schedule, injections))
  }

  /** The injected faults, with their targets and times. One that is still active ends at `endMs`. */
  injections(endMs: number): readonly Injection[] {
    return this.#injections.map(({ injection }) => ({ ...injection, ...this.#spanOf(injection, endMs) }))
  }

  /**
   * The faults, with the replicas that each has touched. Unless the user has selected the `replicas`, the
   * application may also be Skedia's own API, so a fault of the control plane counts too.
   */
  injectedFaults(
    replicas: readonly PlacedPod[],
    areSelected: boolean,
    endMs: number,
  ): readonly InjectedFault[] {
    return this.#injections.map(({ dueMs, injection }) => {
      const { kind, durationMs } = injection.fault
      const pods = podsTouchedBy(injection, replicas, this.#layout)
      const mayHitApi = !areSelected && (replicas.length === 0 || hitsControlPlane(injection, this.#layout))
      const touched = pods.length === 0 && mayHitApi ? injection.targets : pods
      // The cluster counts the packets of nodes and pods, which the processes of the API do not depend on.
      const isUncounted = pods.length === 0 && mayHitApi && hasHarm(kind, 'partition', 'bad-network')
      const witness = isUncounted && !injection.witness?.isSeen ? undefined : injection.witness
      return {
        kind,
        durationMs,
        dueMs,
        ...this.#spanOf(injection, endMs),
        touched,
        ...(witness && { witness }),
      }
    })
  }

  /** The name of a pod once for each fault that has killed its containers. */
  kills(pods: readonly PlacedPod[]): readonly string[] {
    return this.#injections
      .filter(({ injection }) => hasHarm(injection.fault.kind, 'crash', 'power-loss'))
      .flatMap(({ injection }) => podsTouchedBy(injection, pods, this.#layout))
  }

  #spanOf({ startMs, endMs }: Injection, runEndMs: number) {
    return { startMs: startMs - this.#zeroMs, endMs: Math.min(endMs - this.#zeroMs, runEndMs) }
  }
}

/** Refuses a malformed schedule before a run has anything to save. @throws as `cluster.faults.run` would */
export async function requireRunnable(cluster: RecordedCluster, schedule: WrittenSchedule): Promise<void> {
  const settings = clusterInternals.get(cluster)?.settings
  if (settings === undefined) return
  const processes = ((await cluster.status?.()) ?? []).map(({ name }) => name)
  for (const fault of completed(schedule)) requireRunnableFault(settings, fault, processes)
}
