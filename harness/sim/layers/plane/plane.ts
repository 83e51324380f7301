/**
 * The whole control plane on a simulated store. It has the users, invariants and audit of the layers `api`
 * and `controllers`, and also audits the requests of every component.
 */
import type { ApiBackend } from '../../../../lib/client/model/api-backend.ts'
import { ObjectLog } from '../../../../lib/client/model/object-log.ts'
import { pick, seededRandom } from '../../../../lib/platform/random.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import type { KeyValue, StoreClient } from '../../../../store/client/index.ts'
import type { Injection } from '../../../../lib/faults/fault.ts'
import { type UserAction, sampleActions } from '../../../workloads/actions.ts'
import { clusterWorkloads } from '../../../workloads/catalog.ts'
import { objectsWorkload } from '../../../workloads/requests.ts'
import { drawSettings } from '../../scenarios/action-scenario.ts'
import { addApiservers, auditOf, type ApiserverGate, userClients } from '../api/apiservers.ts'
import { apiserverLimits, limitChoices, withClientLimits } from '../api/limits.ts'
import { ControllersCluster } from '../controllers/cluster.ts'
import { noRequestFaults, RequestFaults } from '../../faults/request-faults.ts'
import { planeNames, type SimScenario } from '../../scenarios/scenario.ts'
import type { TargetState } from '../../faults/races/target-state.ts'
import type { Simulation } from '../../run/simulation.ts'
import type { SimStoreCluster } from '../store/cluster.ts'
import { gateWatches } from './watch-gate.ts'

const startMs = 1500

/** The API layer's limits, except those that would keep a whole cluster's informers from ever syncing. */
const choices = {
  ...limitChoices,
  compactEveryMs: [300_000],
  inFlightMax: [400],
  requestTimeoutMs: [60_000],
  watchSeconds: [300, 7],
  clientPage: [500],
  storePage: [500, 20],
} as const

/**
 * The scenario's actions. If it lists none, as in a scenario that an earlier release saved, they are
 * generated from its seed.
 */
export function actionsOf(scenario: SimScenario): readonly UserAction[] {
  const { seed, settings } = scenario
  if (scenario.scope === 'plane' && scenario.actions) return scenario.actions
  const random = seededRandom(BigInt(seed)).fork('actions')
  const drawn = [objectsWorkload, ...Array.from({ length: 3 }, () => pick(random, clusterWorkloads))]
  const endMs = Math.max(settings.faultsEndMs, startMs + 1000)
  return sampleActions(
    { workloads: [...new Set(drawn)], startMs, endMs, bursts: 12, burstMax: 3 },
    random.int(2 ** 31),
  )
}

/**
 * Tells the invariants that a cache may be late whenever its watch breaks. With a small event queue, the
 * apiserver ends a watch at every burst of events, and the cache falls behind while the bursts continue. With
 * the default queue, a watch that ends excuses nothing. Leases are left out, because their renewals never
 * stop and no invariant needs them promptly.
 */
function notingBrokenWatches(backend: ApiBackend, faults: RequestFaults): ApiBackend {
  return {
    ...backend,
    watch: async (collection, options) => {
      const stream = await backend.watch(collection, options)
      if (collection.kind.kind === 'Lease') return stream
      const cancel = (): void => {
        if (!options.signal?.aborted) faults.noteDelay(0)
        stream.cancel()
      }
      return { read: () => stream.read(), cancel }
    },
  }
}

/** A store, real or modelled. */
export interface PlaneStore {
  onChange(listener: (kv: KeyValue, isDeleted: boolean) => void): void
  /** A client whose watches deliver nothing while `gate` is closed. */
  connect(process: SimProcess, gate: ApiserverGate): StoreClient
}

export class Plane {
  readonly watchGates: ReadonlyMap<string, ApiserverGate>
  readonly #simulation: Simulation
  readonly #cluster: ControllersCluster

  constructor(
    simulation: Simulation,
    store: PlaneStore,
    { actions, aim }: { readonly actions: readonly UserAction[]; readonly aim?: TargetState },
    faults: RequestFaults,
  ) {
    const { world } = simulation
    const objects = new ObjectLog(() => world.nowMs)
    const audit = auditOf(simulation, objects)
    const limits = drawSettings(choices, world.random.fork('limits'))
    const hasSmallQueues = limits.watcherEvents < limitChoices.watcherEvents[0]
    store.onChange((kv, isDeleted) => objects.recordKey(kv, isDeleted))
    this.#simulation = simulation
    this.watchGates = addApiservers(simulation, (process, gate) => {
      const client = store.connect(process, gate)
      this.#cluster.races.holdCommits(client, process)
      return { ...apiserverLimits(limits), store: client }
    })
    this.#cluster = new ControllersCluster(simulation, {
      objects,
      actions,
      userClients: userClients(simulation, audit, (backend) => withClientLimits(backend, limits)),
      connect: (_process, client, originOf, adjust) =>
        audit.client(client, originOf, (backend) =>
          adjust(hasSmallQueues ? notingBrokenWatches(backend, faults) : backend),
        ),
      faults,
      targetState: aim,
      terminateMs: 50,
      // The real apiserver mounts the CA's ConfigMap into every pod, so the publisher must run. Like
      // kube-apiserver, the apiserver also marks a pod as terminating before it removes the pod. If the
      // request ends between those steps, only the pod collector removes an unbound pod.
      controllers: ['root-ca-certificate-publisher-controller', 'pod-garbage-collector-controller'],
    })
  }

  start(faultsEndMs: number): void {
    for (const name of planeNames.apiservers) this.#simulation.slots.get(name)?.start()
    this.#cluster.start(faultsEndMs)
  }

  /** Resolves when the cluster has converged. */
  settle(): Promise<void> {
    return this.#cluster.settle()
  }
}

export function planeOnMembers(
  simulation: Simulation,
  members: SimStoreCluster,
  scenario: SimScenario,
  injections: () => readonly Injection[],
): Plane {
  const store: PlaneStore = {
    onChange: (listener) => members.replicas.onChange(listener),
    // One apiserver uses the native protocol and the other etcd's gRPC. Their results must agree.
    connect: ({ name, platform }, gate) => {
      const isNative = name === planeNames.apiservers[0]
      const client = isNative ? members.nativeClient(platform) : members.etcdClient(platform, members.names)
      gateWatches(client, gate, platform)
      return client
    },
  }
  const timing = { startMs, endMs: 0, usualLagMs: 1000, recoveryMs: 30_000, injections }
  const faults = new RequestFaults(simulation, { ...timing, rates: noRequestFaults })
  return new Plane(simulation, store, { actions: actionsOf(scenario) }, faults)
}
