/**
 * Two apiservers on a model store. Users race each other through both, and the audit checks every response
 * and every change of the store.
 */
import { services } from '../../../../lib/api/core/service.ts'
import type { ComponentClient } from '../../../../lib/client/index.ts'
import { ObjectLog } from '../../../../lib/client/model/object-log.ts'
import { isOfKind } from '../../../../lib/faults/active/fault-target.ts'
import type { Nemesis } from '../../../../lib/faults/nemesis.ts'
import { messageOf } from '../../../../lib/platform/assert.ts'
import { pick, seededRandom } from '../../../../lib/platform/random.ts'
import { ModelStore } from '../../../../store/model/model-store.ts'
import { sampleActions } from '../../../workloads/actions.ts'
import { requestWorkloads } from '../../../workloads/catalog.ts'
import { smallRanges } from '../../../workloads/requests.ts'
import {
  type ActionScenario,
  actionLayer,
  defaultScenarioSettings,
  drawSettings,
  sampleSchedule,
} from '../../scenarios/action-scenario.ts'
import {
  drawRates,
  noRequestFaults,
  type RequestFaultRates,
  RequestFaults,
} from '../../faults/request-faults.ts'
import { createNemesis } from '../../faults/sim-target.ts'
import type { Layer, LayerRunOptions, SimResult } from '../layer.ts'
import { ModelLink } from '../../run/model-link.ts'
import { namespacePrefix, ActionPlayback } from '../../run/playback.ts'
import { planeNames } from '../../scenarios/scenario.ts'
import { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { addApiservers, auditOf, type ApiserverGate, guestClients, userClients } from './apiservers.ts'
import { apiserverLimits, type SimApiserverLimits, limitChoices, withClientLimits } from './limits.ts'
import { modelStoreClient } from './model-store-client.ts'

const choices = {
  ...limitChoices,
  hasProgress: [true, true, true, false],
  /** If false, the store begins with the objects that an apiserver creates at its first start. */
  isStoreEmpty: [false, false, false, false, false, false, false, true],
} as const

export type ApiScenario = ActionScenario<typeof choices>

const storeName = 'm1'
/** The first action waits this long, so that the users have set up their namespaces. */
const startMs = 500
/** After this long, an allocation that no Service uses can be reclaimed. */
const orphanAgeMs = 61_000

export const apiLayer: Layer<ApiScenario> = {
  ...actionLayer('api', choices),
  scenarioOf,
  workloads: requestWorkloads.map(({ name }) => name),
  run,
  shrinkRunsMax: 200,
}

function scenarioOf(seed: bigint, workload?: string): ApiScenario {
  const random = seededRandom(seed).fork('scenario')
  const faultsEndMs = startMs + pick(random, [1000, 3000])
  const count = BigInt(requestWorkloads.length)
  const workloads = requestWorkloads.filter(({ name }, index) =>
    workload ? name === workload : BigInt(index) === ((seed % count) + count) % count,
  )
  const faults = {
    kinds: [
      'kill',
      'stop',
      'pause',
      'isolate',
      'delay',
      'reset',
      'stale-apiserver',
      'stale-apiserver',
      'stale-apiserver',
    ],
    members: [storeName],
    apiservers: planeNames.apiservers,
    startMs,
    endMs: faultsEndMs,
    countMax: 5,
    durationsMs: [5, 30, 150, 700, 2500],
  } as const
  return {
    scope: 'api',
    seed: String(seed),
    settings: drawSettings(choices, random),
    rates: drawRates(random),
    faultsEndMs,
    actions: sampleActions(
      { workloads, startMs, endMs: faultsEndMs, bursts: 40, burstMax: 5 },
      random.int(2 ** 31),
    ),
    schedule: sampleSchedule(faults, random).filter(({ target }) => isOfKind(target, 'apiserver')),
  }
}

async function run(scenario: ApiScenario, options: LayerRunOptions): Promise<SimResult<ApiScenario>> {
  const { settings, rates, faultsEndMs, actions } = scenario
  const initial = settings.isStoreEmpty ? [] : await bootstrapChanges()
  const simulation = new Simulation(BigInt(scenario.seed), faultsEndMs)
  const { store, faults, nemesis } = assemble(simulation, { ...settings, rates, faultsEndMs })
  const objects = new ObjectLog(() => simulation.world.nowMs)
  store.listeners.add(({ event }) => objects.recordKey(event.kv, event.type === 'delete'))
  store.load(initial)
  const clients = userClients(simulation, auditOf(simulation, objects), (backend) =>
    withClientLimits(backend, settings),
  )
  const horizonMs = (): number => faults.horizonMs()
  const playback = new ActionPlayback(simulation, {
    objects,
    actions,
    clients,
    components: [],
    horizonMs,
    guests: { clients: guestClients(simulation), horizonMs },
  })
  const play = async (): Promise<void> => {
    for (const slot of simulation.slots.values()) slot.start()
    playback.start(faultsEndMs)
    await nemesis.run(scenario.schedule, { endMs: faultsEndMs })
    await playback.converge()
    const [client] = clients
    if (client && settings.bookmarkMs < 1000) await awaitBookmark(simulation, client, settings)
    if (client && actions.some(({ workload }) => workload === 'allocations'))
      await claimFreeValues(simulation, objects, client)
  }
  await simulation.run(play(), options)
  return simulation.resultOf(scenario, {
    subject: 'two apiservers on a model store',
    injections: nemesis.injections,
    ignored: { aim: scenario.aim, 'rates.race': rates.race, 'rates.stall': rates.stall },
  })
}

interface Parts {
  readonly store: ModelStore
  readonly faults: RequestFaults
  readonly nemesis: Nemesis
}

export function assemble(
  simulation: Simulation,
  options: Partial<SimApiserverLimits> & {
    readonly hasProgress: boolean
    readonly rates: RequestFaultRates
    readonly faultsEndMs: number
    readonly serviceCidr?: string
  },
): Parts {
  const { rates, faultsEndMs: endMs, hasProgress, serviceCidr = smallRanges.serviceCidr } = options
  const store = new ModelStore()
  const faults = new RequestFaults(simulation, {
    rates,
    startMs,
    endMs,
    usualLagMs: 100,
    recoveryMs: 1000,
    injections: () => nemesis.injections,
  })
  const limits = apiserverLimits({ ...defaultScenarioSettings(limitChoices), ...options })
  const watchGates: ReadonlyMap<string, ApiserverGate> = addApiservers(simulation, (process, gate) => ({
    ...smallRanges,
    serviceCidr,
    ...limits,
    store: modelStoreClient(store, new ModelLink(simulation, faults, process, storeName), {
      gate,
      hasProgress,
    }),
  }))
  // The model store has no process, but it needs a slot so that network faults find its links.
  const start = async () => ({ close: async () => {} })
  simulation.slots.set(
    storeName,
    new Slot(simulation.world, { name: storeName, start, isExpected: () => false }),
  )
  const nemesis: Nemesis = createNemesis({ simulation, watchGates })
  return { store, faults, nemesis }
}

let bootstrapped: Promise<ModelStore['changes']> | undefined

/** The changes that one apiserver writes to an empty store. They never vary, so they are computed once. */
export function bootstrapChanges(): Promise<ModelStore['changes']> {
  const compute = async (): Promise<ModelStore['changes']> => {
    const simulation = new Simulation(0n)
    const { store } = assemble(simulation, { hasProgress: true, rates: noRequestFaults, faultsEndMs: 0 })
    simulation.slots.get(planeNames.apiservers[0])?.start()
    await simulation.world.run(startMs)
    return store.changes
  }
  bootstrapped ??= compute()
  return bootstrapped
}

/**
 * Checks that a quiet watch gets bookmarks. Without bookmarks, its revision would fall out of the apiserver's
 * event window, and its client would have to list again.
 *
 * A bookmark is never older than the start of its watch. Without progress notifications, a quiet cache stays
 * behind the store, so only a watch that starts at the cache's revision can get one.
 * Source: k8s.io/apiserver pkg/storage/cacher/cache_watcher.go.
 */
async function awaitBookmark(
  simulation: Simulation,
  api: ComponentClient,
  { bookmarkMs, hasProgress }: ApiScenario['settings'],
): Promise<void> {
  const start = hasProgress ? {} : { resourceVersion: '0' }
  await simulation.eventually('a bookmark', 60_000, async () => {
    const watch = await api.resource(services, 'unused').watch({ ...start, allowWatchBookmarks: true })
    const event = await Promise.race([watch.read(), simulation.sleep(bookmarkMs + 100)])
    watch.cancel()
    return event?.type === 'BOOKMARK' ? undefined : 'a quiet watch has received none'
  })
}

/** Every address and node port that no Service uses must be available, whatever failed earlier. */
async function claimFreeValues(
  simulation: Simulation,
  objects: ObjectLog,
  api: ComponentClient,
): Promise<void> {
  // Wait for the requests that were held back, or that an apiserver is still retrying.
  await simulation.sleep(25_000)
  for (const { machine } of simulation.slots.values()) machine.clock.wallOffsetMs += orphanAgeMs
  const client = api.resource(services, `${namespacePrefix}allocations`)
  const used = objects.list(services).map(({ spec }) => spec)
  const { min, max } = smallRanges.nodePortRange
  const ports = Array.from({ length: max - min + 1 }, (_, index) => ({
    name: `p${index}`,
    port: 80 + index,
    nodePort: min + index,
  }))
  const free = ports.filter(
    ({ nodePort }) => !used.some((spec) => spec?.ports?.some((port) => port.nodePort === nodePort)),
  )
  const addresses = [2, 3, 4, 5, 6]
    .map((last) => `10.96.0.${last}`)
    .filter((ip) => !used.some((spec) => spec?.clusterIP === ip))
  for (const [index, clusterIP] of addresses.entries()) {
    const spec =
      index === 0 && free.length > 0
        ? { clusterIP, type: 'NodePort', ports: free }
        : { clusterIP, ports: [{ port: 80 }] }
    await client
      .create({ apiVersion: 'v1', kind: 'Service', metadata: { name: `free-${index}` }, spec })
      .catch((error: unknown) =>
        simulation.violate(
          'allocations',
          `a value that no Service uses is not available: ${messageOf(error)}`,
        ),
      )
  }
}
