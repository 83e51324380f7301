/**
 * The processes above the store: apiservers, controller-managers, schedulers, and kubelets on the fake OCI
 * runtime. All are production code, each on a machine of its own.
 */
import type { NodeHost } from '../../../kubelet/index.ts'
import type { Component } from '../../../platform/platform.ts'
import type { SimProcess } from '../../../platform/sim/index.ts'
import {
  createSimNodeHost,
  startSimApiserver,
  startSimControllers,
  startSimKubelet,
  startSimScheduler,
} from '../components.ts'
import { planeNames } from '../scenario.ts'
import type { Simulation } from '../simulation.ts'
import { Slot } from '../slot.ts'
import type { StoreCluster } from '../store/cluster.ts'
import { guardService } from '../zombie-guard.ts'
import { LeaseHolders } from './lease-holders.ts'
import { gateWatches } from './watch-gate.ts'

export class PlaneCluster {
  readonly watchGates = new Map<string, { isClosed: boolean }>(
    planeNames.apiservers.map((name) => [name, { isClosed: false }]),
  )
  readonly nodeHosts = new Map<string, NodeHost>()
  readonly leaseHolders: LeaseHolders
  readonly #simulation: Simulation
  readonly #store: StoreCluster

  constructor(simulation: Simulation, store: StoreCluster) {
    this.#simulation = simulation
    this.#store = store
    this.leaseHolders = new LeaseHolders(simulation)
  }

  start(): void {
    const { apiservers, controllerManagers, schedulers, nodes } = planeNames
    const { world } = this.#simulation
    const candidate = (process: SimProcess) => ({
      platform: this.leaseHolders.watch(process),
      name: process.name,
      apiservers,
    })
    for (const [name, gate] of this.watchGates)
      this.#add(name, (process) => this.#startApiserver(process, gate))
    for (const name of controllerManagers)
      this.#add(name, (process) => startSimControllers(candidate(process)))
    for (const name of schedulers) this.#add(name, (process) => startSimScheduler(candidate(process)))
    for (const name of nodes) {
      const hardware = world.startProcess({
        name: `${name}-hardware`,
        machine: world.machine(`${name}-hardware`),
      })
      const host = createSimNodeHost(hardware.platform, name)
      this.nodeHosts.set(name, host)
      this.#add(name, (process) =>
        startSimKubelet({ platform: process.platform, name, apiservers }, guardService(process, host)),
      )
    }
  }

  /** A component may fail to start, when the store has no quorum for example, but not once it serves. */
  #add(name: string, start: (process: SimProcess) => Promise<Component>): void {
    const slot = new Slot(this.#simulation.world, {
      name,
      start,
      isExpected: (_error, phase) => phase === 'start',
    })
    this.#simulation.slots.set(name, slot)
    slot.start()
  }

  /** One apiserver uses the native protocol and the other etcd's gRPC. Their results must agree. */
  #startApiserver(process: SimProcess, gate: { readonly isClosed: boolean }): Promise<Component> {
    const { name, platform } = process
    const store =
      name === planeNames.apiservers[0]
        ? this.#store.nativeClient(platform)
        : this.#store.etcdClient(platform, this.#store.names)
    gateWatches(store, gate, platform)
    return startSimApiserver(platform, { name, store })
  }
}
