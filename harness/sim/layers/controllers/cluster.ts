/**
 * Controller-managers, schedulers and kubelets, with users and invariants. The same cluster runs on the model
 * API and on real apiservers.
 */
import { leases } from '../../../../lib/api/coordination/lease.ts'
import { pods } from '../../../../lib/api/core/pod.ts'
import { resourceQuotas } from '../../../../lib/api/core/resource-quota.ts'
import { fieldOf, isArray } from '../../../../lib/api/meta/json.ts'
import type { ComponentClient } from '../../../../lib/client/index.ts'
import type { ApiBackend, RequestOrigin } from '../../../../lib/client/model/api-backend.ts'
import type { ObjectChange, ObjectLog } from '../../../../lib/client/model/object-log.ts'
import {
  type Placement,
  startSimControllers,
  startSimKubelet,
  startSimScheduler,
} from '../../../../cluster/library/simulated/components.ts'
import { controllerManagerLeaseName } from '../../../../controllers/index.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import type { Component, Platform } from '../../../../lib/platform/platform.ts'
import { type SimProcess, simTokenKey } from '../../../../lib/platform/sim/index.ts'
import { guardService } from '../../../../lib/platform/sim/zombie-guard.ts'
import { describeDifference, isAlike } from '../../../checkers/audit/write-checks.ts'
import { type UserAction, workloadsOf } from '../../../workloads/actions.ts'
import { garbageCollectorName } from '../../../workloads/applications.ts'
import { networkPoliciesWorkload } from '../../../workloads/network-policies.ts'
import type { RequestFaults } from '../../faults/request-faults.ts'
import { withErrorsAsViolations, ActionPlayback } from '../../run/playback.ts'
import { type RaceOptions, Races } from '../../faults/races/races.ts'
import { planeNames } from '../../scenarios/scenario.ts'
import type { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { FakeNodeContainers } from './containers.ts'
import { LeaseHolders } from './lease-holders.ts'
import { ModelProxy } from './model-proxy.ts'
import { PendingRetries } from './pending-retries.ts'

/** The cluster is quiet after this long without a change. It exceeds any workload's `minReadySeconds`. */
const quietMs = 1500
/** The default `podMaxBackoffSeconds`. A scheduler corrects a nomination only at the pod's next attempt. */
const schedulerBackoffMsMax = 10_000
/** Ends a run in which components keep undoing each other's work, which could take hours to simulate. */
const changesMax = 5000
/** The shortest certificate that the API accepts: two empty sequences and a signature. */
const certificate = '-----BEGIN CERTIFICATE-----\nMAcwADAAAwEA\n-----END CERTIFICATE-----\n'
/** Expected after a restart: a controller-manager creates its controllers' accounts and tokens. */
const startupWrites = /\/namespaces\/kube-system\/serviceaccounts/
const candidateNames = [...planeNames.controllerManagers, ...planeNames.schedulers]
/** The controller-managers share one Lease, and the schedulers share another. */
const leaseCount = 2

export interface ControllersClusterOptions {
  readonly objects: ObjectLog
  readonly actions: readonly UserAction[]
  readonly userClients: readonly ComponentClient[]
  /**
   * Returns the client that a component uses. With real apiservers it wraps `client`, and otherwise it is a
   * client of the model API. In both cases, `adjust` wraps the backend of the returned client.
   */
  readonly connect: (
    process: SimProcess,
    client: ComponentClient,
    originOf: () => RequestOrigin,
    adjust: (backend: ApiBackend) => ApiBackend,
  ) => ComponentClient
  readonly faults: RequestFaults
  readonly targetState?: RaceOptions['targetState']
  readonly terminateMs: number
  /** Controllers to enable even if no action needs them. */
  readonly controllers?: readonly string[]
}

export class ControllersCluster {
  readonly leaseHolders: LeaseHolders
  readonly races: Races
  readonly #simulation: Simulation
  readonly #options: ControllersClusterOptions
  readonly #proxy: ModelProxy | undefined
  readonly #containers: FakeNodeContainers
  readonly #playback: ActionPlayback
  readonly #retries: PendingRetries

  /** Only the controllers that the actions need are enabled. */
  constructor(simulation: Simulation, options: ControllersClusterOptions) {
    const { objects, actions, userClients: clients, faults } = options
    const needed = workloadsOf(actions).flatMap((workload) => workload.controllers)
    const controllers = [...new Set(['node-lifecycle-controller', ...(options.controllers ?? []), ...needed])]
    this.#simulation = simulation
    this.#options = options
    this.#retries = new PendingRetries(simulation, faults)
    this.leaseHolders = new LeaseHolders(simulation, objects)
    this.races = new Races(simulation, {
      objects,
      faults,
      api: defined(clients.at(-1), 'a client'),
      targetState: options.targetState,
      hasGarbageCollector: controllers.includes(garbageCollectorName),
    })
    const hasPolicies = workloadsOf(actions).includes(networkPoliciesWorkload)
    this.#proxy = hasPolicies ? new ModelProxy(simulation, objects) : undefined
    this.#containers = new FakeNodeContainers(simulation, objects, options.terminateMs, this.#proxy)
    const components = [...controllers, 'scheduler', 'kubelet']
    this.#playback = new ActionPlayback(simulation, {
      objects,
      actions,
      clients,
      components,
      horizonMs: () => faults.horizonMs(),
      nodes: this.#containers,
    })
    const config = {
      controllers,
      certificateSigner: { sign: async () => certificate },
      clusterCidr: '10.245.0.0/16',
      serviceAccountPrivateKey: simTokenKey('service accounts').privateKey,
    }
    for (const name of planeNames.controllerManagers)
      this.#add(name, 'controller-manager', controllerManagerLeaseName, (placement) =>
        startSimControllers(placement, config),
      )
    for (const name of planeNames.schedulers)
      this.#add(name, 'scheduler', 'kube-scheduler', startSimScheduler)
    for (const [name, host] of this.#containers.hosts)
      this.#add(name, 'kubelet', undefined, (placement, process) =>
        startSimKubelet(
          { ...placement, networkPolicyAddress: this.#proxy?.address },
          guardService(process, host),
        ),
      )
  }

  start(faultsEndMs: number): void {
    this.#proxy?.start()
    for (const name of [...candidateNames, ...planeNames.nodes]) this.#simulation.slots.get(name)?.start()
    this.#playback.start(faultsEndMs)
    const { changes } = this.#options.objects
    let next = changes.length
    let count = 0
    this.#options.objects.onChange((change) => {
      // Count significant changes only once the log is long. `isSignificant` is costly, and most runs stay
      // far below the limit.
      if (changes.length <= changesMax / 2) return
      count += changes.slice(next).filter(isSignificant).length
      next = changes.length
      // Before reporting a violation, deliver the watch events that `races` is holding back. A controller
      // that has not seen an owner's deletion is right to keep replacing the objects that the garbage
      // collector deletes.
      if (count > changesMax / 2) this.races.releaseWatches()
      if (count > changesMax)
        this.#simulation.violate(
          'liveness',
          `objects keep changing, such as ${change.kind.kind} ${change.key}`,
        )
    })
  }

  /**
   * Waits for convergence, and then restarts every component. A restarted component examines all objects, so
   * if it changes any of them, the process before the restart had overlooked some work.
   */
  async settle(): Promise<void> {
    const simulation = this.#simulation
    const { objects, faults } = this.#options
    // The callback returns a reason to keep waiting, or undefined once the cluster has converged.
    await this.#playback.converge(() => {
      const isNominated = objects
        .list(pods)
        .some(({ spec, status }) => !spec.nodeName && status.nominatedNodeName)
      const waitMs = quietMs + (isNominated ? schedulerBackoffMsMax : 0)
      // Wait until the faults' delays are over. A component that waits for a lost response is quiet but not
      // done.
      if (simulation.world.nowMs < faults.recoveredMs() + waitMs) return 'a fault still has effects'
      if (simulation.world.nowMs < this.#retries.dueMs + quietMs) return 'a reconcile waits for its retry'
      const last = objects.changes.findLast(isSignificant)
      const isQuiet = !last || simulation.world.nowMs - last.atMs > waitMs
      if (!isQuiet) return `${last.kind.kind} ${last.key} keeps changing`
      return this.#containers.findMismatch()
    })
    objects.onChange((change) => {
      if (!isSignificant(change)) return
      const author = change.causes[0]?.origin.author
      simulation.violate(
        'restart',
        `after convergence and a restart, ${author} changed ${change.kind.kind} ${change.key}: ${describeDifference(change.before, change.after)}`,
      )
    })
    // From now on, any write is a violation, even one that fails or changes nothing. It shows that a
    // controller has not noticed that its work is done.
    this.leaseHolders.onWrite = (lease, request) => {
      // Allow attempts to create a pod in a namespace with a quota, because only the apiserver knows whether
      // the quota admits the pod.
      const isPodCreateUnderQuota = objects
        .list(resourceQuotas)
        .some(({ metadata }) => request.endsWith(`/${metadata.namespace}/pods`))
      if (lease === controllerManagerLeaseName && !isPodCreateUnderQuota && !startupWrites.test(request))
        simulation.violate('restart', `after convergence, ${request}`)
    }
    const slots = [...candidateNames, ...planeNames.nodes].map((name) => simulation.slots.get(name))
    // Stop all components.
    const restartCallbacks = slots.map((slot) => slot?.takeDown('stop'))
    await simulation.eventually(
      'the components to stop',
      60_000,
      () => slots.find((slot) => slot?.isAlive)?.name,
    )
    for (const restart of restartCallbacks) restart?.()
    await simulation.eventually('new leaders', 60_000, () =>
      this.leaseHolders.leaders().length === leaseCount ? undefined : 'not every Lease has a holder',
    )
    await simulation.sleep(quietMs)
  }

  /**
   * Adds a component. Its start may fail, as when the API is unavailable, but a failure after the start is a
   * violation.
   */
  #add(
    name: string,
    role: string,
    lease: string | undefined,
    start: (placement: Placement, process: SimProcess) => Promise<Component>,
  ): void {
    const placementOf = (process: SimProcess): Placement => {
      const platform: Platform = lease ? this.leaseHolders.watch(process, lease) : process.platform
      const wrap: Placement['wrap'] = (client, author = role) =>
        this.#options.connect(
          process,
          client,
          () => ({
            author,
            process: name,
            term: this.leaseHolders.termOf(process),
          }),
          (backend) => {
            const withRaces = this.races.wrap(backend, { process, role, author })
            const withTrackedWrites = this.#playback.writes.wrap(withRaces, process)
            return this.#playback.notingDecisions(withTrackedWrites)
          },
        )
      const recordingPlatform = this.#playback.writes.recordUrls(platform, name)
      return {
        platform: withErrorsAsViolations(this.#simulation, this.#retries.watch(recordingPlatform), process),
        name,
        apiservers: planeNames.apiservers,
        wrap,
      }
    }
    const isExpected = (_error: unknown, phase: string): boolean => phase === 'start'
    const slot = new Slot(this.#simulation.world, {
      name,
      start: (process) => start(placementOf(process), process),
      isExpected,
    })
    this.#simulation.slots.set(name, slot)
  }
}

/**
 * Whether a change shows that a component still has work. Ignores heartbeats, a node's list of images, a
 * condition's `message`, and the ServiceAccounts that controllers create for themselves in kube-system.
 */
function isSignificant({ kind, key, before, after }: ObjectChange): boolean {
  if (
    kind.storagePath === leases.storagePath ||
    (kind.kind === 'ServiceAccount' && key.startsWith('kube-system/'))
  )
    return false
  const withoutIgnoredFields = (object: unknown): unknown =>
    JSON.parse(JSON.stringify(object, comparedValueOf))
  return !before || !after || !isAlike(withoutIgnoredFields(before), withoutIgnoredFields(after))
}

/** The value of a field for comparison. Conditions are a map by type, so their order means nothing. */
function comparedValueOf(field: string, value: unknown): unknown {
  if (field === 'message' || field === 'images') return undefined
  if (field !== 'conditions' || !isArray(value)) return value
  return Object.fromEntries(value.map((condition) => [String(fieldOf(condition, 'type')), condition]))
}
