/** Shows a cluster in memory to the dashboard's observer, as a supervisor shows a cluster of processes. */
import type { ClusterFile } from '../../cluster/definition/cluster-file.ts'
import { planCluster } from '../../cluster/definition/cluster-plan.ts'
import type { MemoryCluster } from '../../cluster/library/memory-cluster.ts'
import { adminIdentity, simApiClient } from '../../cluster/library/simulated/components.ts'
import type { ObserverClients } from '../../cluster/observer/cluster-observer.ts'
import type { ObservedCluster } from '../../cluster/observer/observed-cluster.ts'
import { type ClusterStatus, clusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import type { ProcessObservation } from '../../cluster/supervisor/observation.ts'
import { version } from '../../cluster/version.ts'
import type { ActiveFaults } from '../../lib/faults/active/active-faults.ts'
import { isMember, isOfKind, processKindOf } from '../../lib/faults/active/fault-target.ts'
import { defined } from '../../lib/platform/assert.ts'
import { createEtcdClient } from '../../store/client/index.ts'
import { detailOf } from '../../store/startup/member-detail.ts'

export class SimulatedCluster implements ObservedCluster {
  readonly cluster: ClusterFile
  readonly faults: ActiveFaults
  lastStoreFaultMs: number | undefined
  readonly #memory: MemoryCluster
  readonly #names: readonly string[]

  constructor(memory: MemoryCluster, machines: number) {
    this.#memory = memory
    this.#names = memory.faults.layout.processes.filter((name) => name !== 'supervisor')
    this.faults = memory.faults
    // A cluster with real containers has a kubelet on each machine, as this one does.
    this.cluster = planCluster({
      name: 'playground',
      id: 'playground',
      token: 'playground',
      createdAt: '',
      skediaVersion: version,
      shape: { members: machines, apiservers: machines, nodes: machines, fakeNodes: 0, hasMachines: true },
      basePort: 6443,
      runtime: { kind: 'runc' },
      networkIndex: 0,
    })
  }

  async observeAll(): Promise<readonly ProcessObservation[]> {
    const { isolated } = this.faults.wanted()
    return this.#names.map((name) => this.#observe(name, isolated.has(name)))
  }

  async status(observations: readonly ProcessObservation[]): Promise<ClusterStatus> {
    const status = clusterStatus({
      cluster: this.cluster,
      dir: '',
      endpoint: '',
      kubeconfig: '',
      observations,
      impairments: this.faults.impairments(),
      faults: this.faults.list(),
      nowMs: this.#memory.platform.clock.monotonicMs(),
    })
    const machines = status.machines?.map((machine) => ({ ...machine, address: 'simulated' }))
    // The remedies of problems are commands, and a page has no terminal.
    return { ...status, machines, problems: [] }
  }

  openClients(): ObserverClients {
    const { platform } = this.#memory
    const apiservers = this.#names.filter((name) => isOfKind(name, 'apiserver'))
    const clientOf = (names: readonly string[]) =>
      simApiClient({ platform, apiservers: names, isEager: true }, adminIdentity, 'skedia-dashboard')
    const memberClient = (name: string) =>
      createEtcdClient(platform, { endpoints: [this.#memory.clientAddressOf(name)], tls: undefined })
    return {
      store: this.#memory.openStore(platform),
      members: new Map(this.#names.filter(isMember).map((name) => [name, memberClient(name)])),
      api: clientOf(apiservers),
      apiservers: new Map(apiservers.map((name) => [name, clientOf([name])])),
    }
  }

  #observe(name: string, isCut: boolean): ProcessObservation {
    const { process, starts, component, member } = this.#memory.inspect(name)
    const isPaused = process?.isPaused ?? false
    const isKeptDown = this.faults.wanted().processes.has(name)
    const view = {
      name,
      kind: defined(processKindOf(name), name),
      phase: process ? 'running' : isKeptDown ? 'down' : 'waiting',
      // The dashboard notices a restart by a change of the pid.
      pid: process && starts,
      isPaused,
      restarts: 0,
      lastExit: 'failed',
      startedMs: undefined,
      failuresInRow: 0,
    } as const
    if (process === undefined && starts === 0)
      return { view: { ...view, phase: 'running', pid: 1 }, isCut, health: { name, ready: false } }
    if (process === undefined || isPaused) return { view, isCut, health: undefined }
    const isReady = member
      ? member.stall() === undefined
      : component !== undefined && (component.isReady?.() ?? true)
    const detail = member && detailOf(member)
    return { view, isCut, health: { name, ready: isReady, leading: component?.isLeading?.(), detail } }
  }
}
