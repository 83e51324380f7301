/**
 * Controller-managers, schedulers and kubelets on a model API. Their caches go stale, their requests are
 * lost, held back and refused, and they crash and lose their Leases, while users keep changing their minds.
 */
import { serviceUnavailable } from '../../../../lib/api/meta/status.ts'
import { type ApiBackend, clientOfBackend } from '../../../../lib/client/model/api-backend.ts'
import { discoveryClientOf, emptyClient } from '../../../../lib/client/model/discovery.ts'
import { ModelApi } from '../../../../lib/client/model/model-api.ts'
import { driverCallProblem } from '../../../../lib/client/model/model-driver.ts'
import { ObjectLog } from '../../../../lib/client/model/object-log.ts'
import { resourcePath } from '../../../../lib/client/resource-client.ts'
import { pick, type Random, seededRandom } from '../../../../lib/platform/random.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import type { Fault, Schedule } from '../../../../lib/faults/fault.ts'
import { sampleActions } from '../../../workloads/actions.ts'
import { modelWorkloads } from '../../../workloads/catalog.ts'
import { isDriverDown } from '../../../workloads/csi.ts'
import {
  type ActionScenario,
  actionLayer,
  drawSettings,
  sampleSchedule,
} from '../../scenarios/action-scenario.ts'
import { limitChoices, withClientLimits } from '../api/limits.ts'
import {
  drawRates,
  noRequestFaults,
  type RequestFaultRates,
  RequestFaults,
} from '../../faults/request-faults.ts'
import { createNemesis } from '../../faults/sim-target.ts'
import type { Layer, LayerRunOptions, SimResult } from '../layer.ts'
import { ModelLink } from '../../run/model-link.ts'
import { isStuckCounter, nextTargetState, racesAt, stuckBefore } from '../../faults/races/target-state.ts'
import { planeNames } from '../../scenarios/scenario.ts'
import { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { ControllersCluster } from './cluster.ts'
import { checkingHotLoops } from './hot-loops.ts'
import { delayingDiscovery, modelBackend } from './model-client.ts'
import { checkingOwnWrites } from './own-writes.ts'

const choices = {
  clientPage: limitChoices.clientPage,
  watchSeconds: [300, 300, 300, 7],
  terminateMs: [50, 50, 900, 5000],
} as const

export type ControllersScenario = ActionScenario<typeof choices>

type Profile =
  'calm' | 'stalls' | 'races' | 'restarts' | 'requests' | 'everything' | 'takeover' | 'late-standby'

/**
 * More faults do not find more bugs. Stale caches excuse many wrong decisions, and a calm run has none. A
 * missing live read matters only if one cache is late while the others are not, as in a run with stalls.
 */
const weights: readonly (readonly [Profile, number])[] = [
  ['calm', 4],
  ['stalls', 5],
  ['races', 9],
  ['restarts', 1],
  ['requests', 2],
  ['everything', 2],
  ['takeover', 1],
  ['late-standby', 3],
]
const profiles = weights.flatMap(([profile, length]) => Array.from({ length }, () => profile))
const onlyStalls = { ...noRequestFaults, stall: 33 }

const serverName = 'a1'
/** The first action waits this long, so that the nodes are ready. */
const startMs = 500
/** The time until the first full minute, because a simulation begins at 00:00:52. */
const firstMinuteMs = 8000

export const controllersLayer: Layer<ControllersScenario> = {
  ...actionLayer('controllers', choices),
  scenarioOf,
  workloads: modelWorkloads.map(({ name }) => name),
  run,
  shrinkRunsMax: 150,
  withTargetState: (scenario, counter, runs) => {
    const next = nextTargetState(scenario.aim, counter, runs)
    const hasRaces = counter.startsWith(racesAt('')) || BigInt(scenario.seed) % 2n === 0n
    const rates = hasRaces && !isStuckCounter(counter) ? { ...scenario.rates, race: 100 } : onlyStalls
    return next && { ...scenario, aim: next, ...(next.attempt > 0 && { rates }) }
  },
}

function scenarioOf(seed: bigint, workload?: string): ControllersScenario {
  const random = seededRandom(seed).fork('scenario')
  const profile = pick(random, profiles)
  const rates = ratesOf(profile, random)
  const count = BigInt(modelWorkloads.length)
  // Races are local to a namespace, so several workloads can share the cost of a cluster.
  const moreCount = ['races', 'stalls', 'late-standby', 'calm'].includes(profile)
    ? 2
    : Number(random.int(3) === 0)
  const more = Array.from({ length: moreCount }, () => pick(random, modelWorkloads))
  const workloads = modelWorkloads.filter((each, index) =>
    workload
      ? each.name === workload
      : BigInt(index) === ((seed % count) + count) % count || more.includes(each),
  )
  const actionsEndMs = 12_000
  const names = workloads.map(({ name }) => name)
  const schedule = [
    ...(profile === 'calm' || profile === 'stalls' ? [] : scheduleOf(profile, random, actionsEndMs)),
    ...outageOf(random, names),
    ...cronCrashOf(random, names),
    ...handOversOf(names),
  ]
  return {
    scope: 'controllers',
    seed: String(seed),
    settings: drawSettings(choices, random),
    rates,
    faultsEndMs: Math.max(actionsEndMs, ...schedule.map(({ atMs, durationMs }) => atMs + durationMs)),
    actions: sampleActions(
      { workloads, startMs, endMs: actionsEndMs, bursts: 14, burstMax: 3 },
      random.int(2 ** 31),
    ),
    schedule: schedule.toSorted((a, b) => a.atMs - b.atMs),
    ...stuckWatchOf(random, names),
  }
}

/**
 * Sometimes gives a run the target state of a watch that is stuck for longer than usual stalls. The pod
 * collector acts only on a Node that its cache has lacked for 40 s, and the node controller only on a Lease
 * that has not changed for 50 s.
 */
function stuckWatchOf(random: Random, workloads: readonly string[]): Partial<ControllersScenario> {
  const sites = ['pod-garbage-collector get nodes', 'node-controller get leases']
  const site = workloads.includes('outages') && sites[pick(random, [0, 0, 1, 2, 2, 2])]
  return site ? { rates: onlyStalls, aim: { counter: stuckBefore(site), attempt: 1 } } : {}
}

function ratesOf(profile: Profile, random: Random): RequestFaultRates {
  if (profile === 'calm') return noRequestFaults
  if (profile === 'stalls' || profile === 'late-standby') return onlyStalls
  if (profile === 'races') return { ...noRequestFaults, race: pick(random, [15, 40, 100]) }
  return { ...(profile === 'restarts' ? noRequestFaults : drawRates(random)), race: pick(random, [0, 0, 40]) }
}

function scheduleOf(profile: Exclude<Profile, 'calm' | 'stalls'>, random: Random, endMs: number): Schedule {
  // The leaders hand over to standbys whose caches are warm, but stalled.
  if (profile === 'late-standby')
    return [2000, 4500, 7000, 9500].map((fromMs) => handOverAt(fromMs + random.int(1000)))
  const { controllerManagers, schedulers, nodes } = planeNames
  const others = ['lease-holders', ...controllerManagers, ...schedulers, ...nodes]
  const common = {
    members: others,
    apiservers: [serverName],
    others,
    triggers: ['api-write', 'creating-container'],
    startMs,
    endMs,
  } as const
  const options = {
    restarts: { kinds: ['kill', 'stop'], countMax: 4, durationsMs: [5, 400] },
    races: { kinds: ['kill', 'stop'], countMax: 1, durationsMs: [5] },
    requests: { kinds: ['stale-apiserver'], countMax: 2, durationsMs: [150, 700, 2000] },
    everything: {
      kinds: ['kill', 'stop', 'pause', 'isolate', 'drop', 'delay', 'stale-apiserver'],
      countMax: 8,
      durationsMs: [30, 150, 700, 2000, 4000],
    },
    takeover: {
      kinds: ['isolate', 'pause'],
      members: ['lease-holders'],
      others: ['lease-holders'],
      triggers: ['api-write'],
      countMax: 3,
      durationsMs: [5500],
    },
  } as const
  // The model API has no process to kill or pause.
  return sampleSchedule({ ...common, ...options[profile] }, random).filter(
    ({ kind, target }) => target !== serverName || !['kill', 'stop', 'pause'].includes(kind),
  )
}

/** One node, or every node, is unreachable for longer than its grace period. */
function outageOf(random: Random, workloads: readonly string[]): Schedule {
  if (random.int(workloads.includes('nodes') ? 2 : 20) > 0) return []
  const targets = random.int(3) === 0 ? planeNames.nodes : [pick(random, planeNames.nodes)]
  const atMs = 2000 + random.int(5000)
  return targets.map((target) => ({ kind: 'isolate', direction: 'both', target, atMs, durationMs: 68_000 }))
}

/**
 * Sometimes kills a component at the first write after the full minute. All writes for a CronJob come just
 * after the full minute, and a fault at a random time would rarely interrupt them.
 */
function cronCrashOf(random: Random, workloads: readonly string[]): Schedule {
  if (!workloads.includes('cronjobs') || random.int(2) > 0) return []
  return [{ kind: 'kill', target: 'trigger', when: 'api-write', atMs: firstMinuteMs, durationMs: 5 }]
}

/**
 * Stops the leaders twice, because a garbage collector is unaware of a custom kind only just after it has
 * become the leader. The second hand-over comes after the request faults have ended, when no stale cache can
 * excuse a wrong write.
 */
function handOversOf(workloads: readonly string[]): Schedule {
  if (!workloads.includes('custom-owners')) return []
  return [6000, 19_000].map(handOverAt)
}

function handOverAt(atMs: number): Fault {
  return { kind: 'stop', target: 'lease-holders', atMs, durationMs: 400 }
}

async function run(
  scenario: ControllersScenario,
  options: LayerRunOptions,
): Promise<SimResult<ControllersScenario>> {
  const { settings, rates, faultsEndMs, actions } = scenario
  const simulation = new Simulation(BigInt(scenario.seed), faultsEndMs)
  const { world, outside } = simulation
  const objects = new ObjectLog(() => world.nowMs)
  const api = new ModelApi({ clock: outside.clock, random: world.random.fork('api') }, objects)
  const gate = { isClosed: false }
  const nemesis = createNemesis({ simulation, watchGates: new Map([[serverName, gate]]) })
  const timing = {
    startMs,
    endMs: Math.min(faultsEndMs, 12_000),
    usualLagMs: 100,
    recoveryMs: 16_000,
    injections: () => nemesis.injections,
  }
  const faults = new RequestFaults(simulation, { ...timing, rates })
  const backendOf = (process: SimProcess, given: RequestFaults): ApiBackend =>
    modelBackend(api, new ModelLink(simulation, given, process, serverName), gate)
  const user = world.startProcess({ name: 'user', machine: world.machine('user') })
  const reliable = backendOf(user, new RequestFaults(simulation, { ...timing, rates: noRequestFaults }))
  const cluster: ControllersCluster = new ControllersCluster(simulation, {
    objects,
    actions,
    userClients: [clientOfBackend(reliable, () => ({ author: 'user', process: user.name }), emptyClient)],
    faults,
    targetState: scenario.aim,
    terminateMs: settings.terminateMs,
    connect: (process, _client, originOf, adjust) => {
      const limited = withClientLimits(backendOf(process, faults), settings)
      const backend = checkingHotLoops(simulation, checkingOwnWrites(simulation, limited))
      const write: ApiBackend['write'] = (request) => {
        const {
          kind,
          verb,
          name,
          options: { signal },
        } = request
        const path = resourcePath(kind, {
          ...request,
          name: name && verb !== 'create' ? name : undefined,
          subresource: undefined,
        })
        if (!signal?.aborted)
          cluster.leaseHolders.noteWrite(process, verb === 'create' ? 'POST' : verb.toUpperCase(), path)
        const problem = driverCallProblem(objects, request)
        if (problem) simulation.violate('volume data', problem)
        return isDriverDown(objects, request)
          ? Promise.reject(serviceUnavailable('the driver is down'))
          : backend.write(request)
      }
      const discovery = delayingDiscovery(discoveryClientOf(objects), process.platform.clock)
      return clientOfBackend(adjust({ ...backend, write }), originOf, discovery)
    },
  })
  // The model API has no process, but it needs a slot so that faults find its links and its gate.
  const start = async () => ({ close: async () => {} })
  simulation.slots.set(serverName, new Slot(world, { name: serverName, start, isExpected: () => false }))
  const play = async (): Promise<void> => {
    cluster.start(faultsEndMs)
    await nemesis.run(scenario.schedule, { endMs: faultsEndMs })
    await cluster.settle()
  }
  await simulation.run(play(), options)
  return simulation.resultOf(scenario, {
    subject: 'controllers, schedulers and kubelets on a model API',
    injections: nemesis.injections,
  })
}
