/** The control plane on a simulated store: its processes, its workloads, and their expected final state. */
import type { ApiClient } from '../../../client/index.ts'
import type { Platform } from '../../../platform/platform.ts'
import { adminIdentity, simApiClient } from '../components.ts'
import { planeNames } from '../scenario.ts'
import type { Problem, Simulation } from '../simulation.ts'
import type { StoreCluster } from '../store/cluster.ts'
import { ApiConsistency } from './api-consistency.ts'
import { createClaims, readBindings } from './claims.ts'
import { PlaneCluster } from './cluster.ts'
import { ControllerWatch, crowd, readRuns, scheduleRuns } from './controller-checks.ts'
import { ObjectLog } from './object-log.ts'
import { findGarbage, replaceOwners } from './ownership.ts'
import { runStatefulSet, statefulSetProblem, watchPods } from './pod-safety.ts'
import { readRollout, rollOut } from './rollout.ts'

const restWithinMs = 90_000

const adminClient = (platform: Platform, apiservers: readonly string[]): ApiClient =>
  simApiClient({ platform, apiservers }, adminIdentity, 'outside')

export class Plane {
  readonly #simulation: Simulation
  readonly #cluster: PlaneCluster
  readonly #objects: ObjectLog
  readonly #api: ApiClient
  /** For each workload, a check that reports why it has not converged. */
  readonly #problems = new Map<string, () => Problem | Promise<Problem>>()

  constructor(simulation: Simulation, store: StoreCluster) {
    this.#simulation = simulation
    this.#cluster = new PlaneCluster(simulation, store)
    this.#objects = new ObjectLog(simulation, store.replicas)
    this.#api = adminClient(simulation.outside, planeNames.apiservers)
  }

  get watchGates(): PlaneCluster['watchGates'] {
    return this.#cluster.watchGates
  }

  /** Runs the workloads until `untilMs`. */
  start(untilMs: number): void {
    const [simulation, cluster, objects, api] = [this.#simulation, this.#cluster, this.#objects, this.#api]
    const { outside } = simulation
    const claims: string[] = []
    const consistency = new ApiConsistency(
      simulation,
      objects,
      planeNames.apiservers.map((name) => adminClient(outside, [name])),
    )
    const controllers = new ControllerWatch({
      violate: (message) => simulation.violate('controllers', message),
      nowMs: () => outside.clock.wallMs(),
    })
    controllers.watch(objects)
    watchPods(simulation, objects, cluster)
    cluster.start()
    this.#use('the rollout', rollOut(outside, api), () => readRollout(api))
    this.#use('the StatefulSet', runStatefulSet(simulation, api), () => statefulSetProblem(objects))
    this.#use('the claims', createClaims(outside, api, claims, untilMs), () => readBindings(api, claims))
    this.#use('the CronJobs', scheduleRuns(outside, api), () => readRuns(api, controllers))
    this.#use('the quota', crowd(outside, api, controllers, untilMs), () => undefined)
    this.#use('the garbage collector', replaceOwners(simulation, { api, objects, untilMs }), () =>
      findGarbage(objects),
    )
    this.#use('reads and watches', consistency.run(untilMs), () => consistency.findLag())
  }

  /** Resolves when every workload has converged. */
  async settle(): Promise<void> {
    for (const [name, find] of this.#problems) await this.#simulation.eventually(name, restWithinMs, find)
  }

  #use(name: string, work: Promise<void>, findProblem: () => Problem | Promise<Problem>): void {
    let isDone = false
    this.#problems.set(name, () => (isDone ? findProblem() : 'its requests do not succeed'))
    this.#simulation.background(
      name,
      work.then(() => {
        isDone = true
      }),
    )
  }
}
