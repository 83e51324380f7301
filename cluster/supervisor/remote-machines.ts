/** A supervisor's view of the other machines. `lifecycle/machine-api/machine-agent.ts` implements it. */
import type { MachineRecord, MachineRole, MachineRegistry } from '../definition/cluster-file.ts'
import type { RotationProgress } from '../definition/rotation-goal.ts'
import type { EtcdEndpointView } from '../state/store/etcd-engine.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import type { ProcessObservation } from './observation.ts'

export interface JoinedMachineRow {
  readonly address: string
  readonly role: MachineRole
  readonly node: string
  /** A worker does not know the state of other workers. */
  readonly state: 'up' | 'unreachable' | 'unknown'
  readonly version: string | null
}

export interface RemoteState {
  /** Includes this machine. */
  readonly machines: readonly JoinedMachineRow[]
  /** The supervisor has only just started, so a machine that it has not heard from may still be running. */
  readonly isNew: boolean
  readonly observations: readonly ProcessObservation[]
  readonly problems: readonly ReportedProblem[]
  /** The addresses of the machines that are replacing their store. */
  readonly rebuilding: readonly string[]
  /** The addresses of unreachable machines that were replacing their store when they last reported. */
  readonly lastSeenRebuilding: readonly string[]
  /** The progress of the key rotation on each reachable machine, by machine number. */
  readonly rotations: Readonly<Record<number, RotationProgress | undefined>>
  /** The external etcd as another machine reports it, because a worker has no access to that etcd. */
  readonly etcd: readonly EtcdEndpointView[] | undefined
}

export interface RemoteMachines {
  /** From the latest heartbeats, so it can be a few seconds old. */
  state(): RemoteState
  /** The numbers of the other machines that send heartbeats. */
  reachable(): readonly number[]
  /** Exchanges reports with the reachable machines now. @throws CliError if they have removed this one */
  announce(): Promise<void>
  /**
   * Sends the registry to the reachable control-plane machines. A machine that misses it gets it with a later
   * heartbeat.
   */
  sendRegistry(timeoutMs: number): Promise<void>
  /** Sends a control request to another control-plane machine. @throws CliError */
  forward<T>(
    machine: MachineRecord,
    route: '/act' | '/operate' | '/rotation' | '/elections',
    body: unknown,
    timeoutMs?: number,
  ): Promise<T>
  /** @throws StoreError without a quorum */
  changeRegistry(change: (registry: MachineRegistry) => MachineRegistry, timeoutMs?: number): Promise<void>
}
