/**
 * A controller-manager on a real apiserver, during one lasting trouble. The layer checks two guarantees of
 * docs/decisions/caches.md while the trouble lasts:
 *
 *   isolation  unrelated work ends within `usualMs`, and the rest within its own bound
 *   cost       the requests for one action do not grow with the number of unrelated kinds and objects
 */
import {
  adminIdentity,
  simApiClient,
  startSimControllers,
} from '../../../../cluster/library/simulated/components.ts'
import { configMaps } from '../../../../lib/api/core/config-map.ts'
import type { ComponentClient } from '../../../../lib/client/index.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import { pick, seededRandom } from '../../../../lib/platform/random.ts'
import { ModelStore } from '../../../../store/model/model-store.ts'
import { checkScenario, oneOf } from '../../../workloads/scenario-rules.ts'
import { noRequestFaults, RequestFaults } from '../../faults/request-faults.ts'
import { ModelLink } from '../../run/model-link.ts'
import { withErrorsAsViolations } from '../../run/playback.ts'
import { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { addApiservers } from '../api/apiservers.ts'
import { bootstrapChanges } from '../api/layer.ts'
import { modelStoreClient } from '../api/model-store-client.ts'
import type { BaseScenario, Layer, LayerRunOptions, SimResult } from '../layer.ts'
import {
  boatCount,
  createFamily,
  createMap,
  createNamespace,
  createQuota,
  createReplicaSet,
  installCustomKind,
  type ErrandName,
  errandNames,
  errands,
  type IsDone,
  reportedUsageOf,
} from './errands.ts'
import { kindTroubles, type Trouble, TroubledApi, troubledNamespace, troubles } from './troubles.ts'
import { witnessController, witnessName } from './witness.ts'

interface IsolationScenario extends BaseScenario {
  readonly trouble: Trouble
  readonly brokenKind: (typeof brokenKinds)[number]
  /**
   * Whether the controller-manager restarts after the trouble has begun, and so starts with empty caches
   * during it.
   */
  readonly restarts: boolean
  /** The pause between the writes in a namespace that is never quiet. */
  readonly churnMs: (typeof churnsMs)[number]
}

const brokenKinds = ['boats', 'podtemplates'] as const
const churnsMs = [400, 3000, 10_000] as const
const usualMs = 2000
/**
 * The time limits of the actions that need a broken kind. They apply until the controllers have given up on
 * that kind.
 */
const firstBoundsMs: Partial<Record<ErrandName, number>> = {
  foreground: 35_000,
  orphan: 5000,
  refund: 15_000,
}
/**
 * The time limit of scaling while admission hangs. The controller first has to replace the workers whose
 * requests hang.
 */
const hungAdmissionMs = 5000
const recountMs = 150_000
const unrelatedCount = 12
const controllers = [
  'garbage-collector-controller',
  'replicaset-controller',
  'resourcequota-controller',
  'serviceaccount-controller',
  witnessName,
]

export const isolationLayer: Layer<IsolationScenario> = {
  scenarioOf: (seed) => {
    const random = seededRandom(seed).fork('scenario')
    const count = BigInt(troubles.length)
    const trouble = troubles[Number(((seed % count) + count) % count)] ?? troubles[0]
    const isBuiltIn = random.int(3) === 0 && trouble !== 'kind-changes-version'
    return {
      scope: 'isolation',
      seed: String(seed),
      schedule: [],
      trouble,
      brokenKind: isBuiltIn ? 'podtemplates' : 'boats',
      restarts: random.int(2) === 0,
      churnMs: pick(random, churnsMs),
    }
  },
  parse: (value) => {
    checkScenario(value, ['isolation'], {
      trouble: oneOf(troubles),
      brokenKind: oneOf(brokenKinds),
      restarts: oneOf([false, true]),
      churnMs: oneOf(churnsMs),
    })
    return value as IsolationScenario // unsafe: every field was checked above
  },
  run,
  simplerThan: (scenario) => (scenario.restarts ? [{ ...scenario, restarts: false }] : []),
  shrinkRunsMax: 2,
  describe: ({ trouble, brokenKind, restarts }) => [`${trouble}, kind ${brokenKind}, restart ${restarts}`],
}

async function run(
  scenario: IsolationScenario,
  options: LayerRunOptions,
): Promise<SimResult<IsolationScenario>> {
  const store = new ModelStore()
  store.load(await bootstrapChanges())
  const simulation = new Simulation(BigInt(scenario.seed))
  const timing = { startMs: 0, endMs: 0, usualLagMs: 0, recoveryMs: 0, injections: () => [] }
  const faults = new RequestFaults(simulation, { ...timing, rates: noRequestFaults })
  addApiservers(simulation, (process, gate) => {
    const link = new ModelLink(simulation, faults, process, 'm1')
    return { store: modelStoreClient(store, link, { gate, hasProgress: true }) }
  })
  await simulation.run(new TroubledCluster(simulation, scenario).play(), options)
  return simulation.resultOf(scenario, { subject: 'controllers during one lasting trouble' })
}

class TroubledCluster {
  readonly #simulation: Simulation
  readonly #scenario: IsolationScenario
  readonly #user: ComponentClient
  readonly #api: TroubledApi
  readonly #manager: Slot
  #namespaceCount = 0
  #hasWitnessWoken = false

  constructor(simulation: Simulation, scenario: IsolationScenario) {
    const apiservers = ['a1']
    this.#simulation = simulation
    this.#scenario = scenario
    this.#user = simApiClient({ platform: simulation.outside, apiservers }, adminIdentity, 'user')
    this.#api = new TroubledApi(simulation.outside.clock, this.#user, scenario.brokenKind)
    const start = (process: SimProcess) => {
      const platform = withErrorsAsViolations(simulation, process.platform, process)
      const wrap = (client: ComponentClient): ComponentClient => this.#api.wrap(client)
      const witness = witnessController(this.#user, () => {
        this.#hasWitnessWoken = true
      })
      return startSimControllers(
        { platform, name: 'c1', apiservers, wrap },
        { controllers, cloudControllers: [witness], isOnlyReplica: true },
      )
    }
    this.#manager = new Slot(simulation.world, { name: 'c1', start, isExpected: () => false })
    simulation.slots.set('c1', this.#manager)
  }

  async play(): Promise<void> {
    const simulation = this.#simulation
    const { trouble, restarts } = this.#scenario
    simulation.slots.get('a1')?.start()
    await simulation.sleep(500)
    this.#manager.start()
    await installCustomKind(this.#user, 'Boat', ['v1beta1'])
    await createNamespace(this.#user, troubledNamespace)
    await createFamily(this.#user, troubledNamespace, 25)
    await createQuota(this.#user, troubledNamespace, { configmaps: '100', [boatCount]: '2' })
    await simulation.sleep(3000)
    if (!this.#hasWitnessWoken)
      simulation.violate('wake-up', 'a change that a snapshot had hidden woke nobody')
    if (trouble === 'many-unrelated-kinds') return await this.#compareCosts()
    if (trouble === 'namespace-is-never-quiet') return await this.#requireRecount()
    this.#api.begin(trouble)
    if (trouble === 'kind-changes-version') await this.#requireQuotaInNewVersion()
    if (restarts) {
      this.#manager.takeDown('kill')()
      // A built-in kind that hangs delays the start of the garbage collector by one request.
      await simulation.sleep(15_000)
    }
    if (trouble === 'admission-hangs')
      for (let index = 0; index < 15; index += 1)
        await createReplicaSet(this.#user, troubledNamespace, `hung-${index}`)
    await this.#user
      .resource(configMaps, troubledNamespace)
      .delete('owner', { propagationPolicy: 'Foreground' })
    await Promise.all(errandNames.map((name) => this.#require(name, true)))
    await simulation.sleep(45_000)
    await Promise.all(errandNames.map((name) => this.#require(name, false)))
  }

  async #require(name: ErrandName, isEarly: boolean): Promise<void> {
    const { trouble, brokenKind } = this.#scenario
    const isKindBroken = kindTroubles.some((each) => each === trouble)
    // Skip orphaning while a built-in kind cannot be read. The garbage collector must wait, because it could
    // overlook a dependent of that kind.
    if (name === 'orphan' && isKindBroken && brokenKind !== 'boats') return
    let boundMs = usualMs
    if (isKindBroken && isEarly) boundMs = firstBoundsMs[name] ?? usualMs
    if (trouble === 'admission-hangs' && isEarly && name.startsWith('scale')) boundMs = hungAdmissionMs
    await this.#await(`the action "${name}"`, boundMs, await this.#begin(name))
  }

  async #begin(name: ErrandName): Promise<IsDone> {
    this.#namespaceCount += 1
    const namespace = `${name}-${this.#namespaceCount}`
    await createNamespace(this.#user, namespace)
    await this.#simulation.sleep(200)
    return await errands[name](this.#user, namespace, () => this.#simulation.sleep(500))
  }

  async #await(what: string, boundMs: number, isDone: IsDone): Promise<void> {
    const { world } = this.#simulation
    const startMs = world.nowMs
    while (!(await isDone())) {
      if (world.nowMs - startMs > boundMs) {
        const message = `during ${this.#scenario.trouble}, ${what} took more than ${boundMs} ms`
        return this.#simulation.violate('isolation', message)
      }
      await this.#simulation.sleep(boundMs / 20)
    }
  }

  async #compareCosts(): Promise<void> {
    const measure = async (name: ErrandName): Promise<number> => {
      const before = this.#api.requestCount
      await this.#await(`the action "${name}"`, usualMs, await this.#begin(name))
      return this.#api.requestCount - before
    }
    const costs = new Map<ErrandName, number>()
    for (const name of errandNames) costs.set(name, await measure(name))
    for (let index = 0; index < unrelatedCount; index += 1) {
      await installCustomKind(this.#user, `Kind${index}`, ['v1'])
      await createMap(this.#user, 'default', `unrelated-${index}`)
    }
    await this.#simulation.sleep(5000)
    for (const [name, few] of costs) {
      const many = await measure(name)
      // A periodic discovery or a conflict can add a few requests to either measurement.
      if (many - few < unrelatedCount / 2) continue
      const message = `the action "${name}" took ${few} requests, and ${many} with ${unrelatedCount} more kinds`
      this.#simulation.violate('cost', message)
    }
  }

  async #requireQuotaInNewVersion(): Promise<void> {
    const boats = await installCustomKind(this.#user, 'Boat', ['v1beta1', 'v1'])
    const client = this.#user.resource(boats, troubledNamespace)
    const isCounted = (count: number) => async () =>
      (await reportedUsageOf(this.#user, troubledNamespace, boatCount)) === count
    await this.#simulation.sleep(500)
    for (const name of ['a', 'b'])
      await client.create({ apiVersion: 'example.com/v1', kind: 'Boat', metadata: { name } })
    await this.#simulation.sleep(70_000)
    await this.#await('the count of a kind in its new version', usualMs, isCounted(2))
    await client.delete('a')
    await this.#await('a refund for a kind in its new version', usualMs, isCounted(1))
  }

  /** Objects are deleted while no controller runs, so only a recount can correct their quota. */
  async #requireRecount(): Promise<void> {
    const maps = this.#user.resource(configMaps, troubledNamespace)
    const restart = this.#manager.takeDown('kill')
    await maps.deleteCollection()
    restart()
    const churn = async (): Promise<void> => {
      for (let index = 0; ; index += 1) {
        await createMap(this.#user, troubledNamespace, `churn-${index}`)
        await this.#simulation.sleep(this.#scenario.churnMs)
        await maps.delete(`churn-${index}`)
      }
    }
    this.#simulation.background('churn', churn())
    const isRecounted = async (): Promise<boolean> =>
      (await reportedUsageOf(this.#user, troubledNamespace, 'configmaps')) <= 1
    await this.#await('the recount of a quota', recountMs, isRecounted)
  }
}
