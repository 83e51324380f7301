/**
 * The control plane with its default timing, during one row of `matrix.ts`. Each kind of work of the progress
 * probe must succeed within a bound: before, during and after the failures. Work that meets the beginning or
 * the end of a failure gets the whole bound from then on.
 */
import { isGone } from '../../../../lib/api/meta/status.ts'
import { defaultRingLimits } from '../../../../apiserver/cacher/event-ring.ts'
import type { ApiClient } from '../../../../lib/client/index.ts'
import {
  createSimNodeHost,
  type Placement,
  startSimControllers,
  startSimKubelet,
  startSimScheduler,
} from '../../../../cluster/library/simulated/components.ts'
import { ProgressProbe } from '../../../../lib/faults/progress/progress-probe.ts'
import { describeGap, type ProgressKind } from '../../../../lib/faults/progress/progress-record.ts'
import type { Component } from '../../../../lib/platform/platform.ts'
import { seededRandom } from '../../../../lib/platform/random.ts'
import type { Schedule } from '../../../../lib/faults/fault.ts'
import { addApiservers } from '../api/apiservers.ts'
import { createNemesis } from '../../faults/sim-target.ts'
import type { BaseScenario, Layer, LayerRunOptions, SimResult } from '../layer.ts'
import { planeNames } from '../../scenarios/scenario.ts'
import { checkScenario, oneOf, optional } from '../../../workloads/scenario-rules.ts'
import { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { StoreCluster } from '../store/cluster.ts'
import { firstLeaders, rowOf } from './matrix.ts'
import { simProbeClient } from './probe-client.ts'

interface ProgressScenario extends BaseScenario {
  /** No work is expected until the faults have ended. */
  readonly isOutage?: true
}

/** A process that is killed or returns is noticed at once. Any other failure needs a timeout. */
const boundsMs = { prompt: 2000, silent: 5000 }
const standbysStartMs = 3000
const probesStartMs = 5000
const idleProbeMs = 10_000
/**
 * The probe works about once a second for this long after the failure begins or ends. At other times it works
 * every ten seconds, which saves CPU time.
 */
const transitionMs = 3000
/** Each list has its own probe, so that the others keep causing traffic while one is stalled. */
const probed: readonly (readonly ProgressKind[])[] = [['write'], ['write', 'watch'], ['scale'], ['bind']]
const controllers = [
  'deployment-controller',
  'replicaset-controller',
  'node-lifecycle-controller',
  'serviceaccount-controller',
  'root-ca-certificate-publisher-controller',
]

export const progressLayer: Layer<ProgressScenario> = {
  scenarioOf: (seed) => {
    const { family, scheduleOf } = rowOf(seed)
    const random = seededRandom(seed)
    const schedule = scheduleOf(probesStartMs + 1000 + random.int(2000), random)
    return { scope: 'progress', seed: String(seed), schedule, ...(family === 'outage' && { isOutage: true }) }
  },
  parse: (value) => {
    checkScenario(value, ['progress'], { isOutage: optional(oneOf([true])) })
    return value as ProgressScenario // unsafe: every field was checked above
  },
  run,
  simplerThan: () => [],
  shrinkRunsMax: 4,
  describe: () => [],
}

async function run(
  scenario: ProgressScenario,
  options: LayerRunOptions,
): Promise<SimResult<ProgressScenario>> {
  const { schedule } = scenario
  const endMs = Math.max(probesStartMs, ...transitionsOf(schedule))
  const simulation = new Simulation(BigInt(scenario.seed), endMs)
  const nemesis = createNemesis({ simulation, store: startCluster(simulation, schedule) })
  await simulation.run(
    Promise.all([
      nemesis.run(schedule, { endMs }),
      ...probed.map((kinds) => requireProgress(simulation, scenario, kinds)),
    ]),
    options,
  )
  return simulation.resultOf(scenario, {
    subject: 'the simulated control plane',
    strikes: nemesis.injections,
  })
}

function transitionsOf(schedule: Schedule): readonly number[] {
  return schedule.flatMap(({ atMs, durationMs }) => [atMs, atMs + durationMs])
}

async function requireProgress(
  simulation: Simulation,
  { schedule, isOutage }: ProgressScenario,
  kinds: readonly ProgressKind[],
): Promise<void> {
  const { world, outside } = simulation
  const random = world.random.fork(`progress ${kinds}`)
  const transitionsMs = transitionsOf(schedule)
  const isPrompt = isOutage || schedule.every(({ kind }) => kind === 'kill')
  const boundMs = isPrompt ? boundsMs.prompt : boundsMs.silent
  const probe = new ProgressProbe(outside, {
    connect: () => simProbeClient(outside),
    connections: 1,
    kinds,
    isOnDemand: true,
  })
  await simulation.sleep(probesStartMs)
  await probe.start()
  let longestMs = 0
  for (;;) {
    const startMs = world.nowMs
    const countsFromMs = (): number => {
      const lastMs = Math.max(startMs, ...transitionsMs.filter((atMs) => atMs <= world.nowMs))
      const endMs = Math.max(...transitionsMs)
      return isOutage && world.nowMs >= Math.min(...transitionsMs) ? Math.max(lastMs, endMs) : lastMs
    }
    const leftMs = (): number => countsFromMs() + boundMs - world.nowMs
    let stalled = await probe.awaitProgress(startMs, leftMs())
    while (stalled.length > 0 && leftMs() > 0) stalled = await probe.awaitProgress(startMs, leftMs())
    if (stalled.length > 0) return simulation.violate('progress', stalled.map(describeGap).join(', '))
    if (probe.lostWrites > 0) return simulation.violate('progress', 'an acknowledged write was lost')
    longestMs = Math.max(longestMs, world.nowMs - countsFromMs())
    const aheadMs = transitionsMs.map((atMs) => atMs - world.nowMs).filter((ms) => ms > -transitionMs)
    if (aheadMs.length === 0) break
    await simulation.sleep(random.int(1200) + Math.max(0, Math.min(idleProbeMs, Math.min(...aheadMs) - 500)))
  }
  world.log('outside', 'info', `${kinds} took at most ${Math.round(longestMs)} ms`)
}

function startCluster(simulation: Simulation, schedule: Schedule): StoreCluster {
  const { world, slots, outside } = simulation
  const { apiservers, controllerManagers, schedulers } = planeNames
  const store = new StoreCluster(simulation, {
    members: 3,
    tuning: {},
    syncUs: 2000,
    checkpointMs: 10,
    clients: 0,
    pauseMs: 0,
    compactEveryMs: 0,
    faultsEndMs: 0,
    ending: 'dead leader',
    isUnprobed: true,
  })
  addApiservers(simulation, ({ name, platform }) => ({
    store: name === apiservers[0] ? store.nativeClient(platform) : store.etcdClient(platform, store.names),
  }))
  store.start()
  for (const name of apiservers) slots.get(name)?.start()
  const mayRelist = schedule.some(({ durationMs }) => durationMs > defaultRingLimits.freshMs)
  const add = (name: string, begin: (placement: Placement) => Promise<Component>): void => {
    const wrap = (client: ApiClient): ApiClient =>
      mayRelist
        ? client
        : onExpiredWatch(client, (what) => simulation.violate('progress', `${name} must list ${what} again`))
    const start = ({ platform }: Pick<Placement, 'platform'>) =>
      begin({ platform, name, apiservers, leaderElection: {}, wrap })
    const slot = new Slot(world, { name, start, isExpected: () => false })
    slots.set(name, slot)
    outside.clock.setTimer(firstLeaders.includes(name) ? 0 : standbysStartMs, () => slot.start())
  }
  for (const name of controllerManagers)
    add(name, (placement) => startSimControllers(placement, { controllers }))
  for (const name of schedulers) add(name, startSimScheduler)
  for (const name of ['n1', 'n2'])
    add(name, (placement) => startSimKubelet(placement, createSimNodeHost(placement.platform, name)))
  return store
}

function onExpiredWatch(client: ApiClient, report: (resource: string) => void): ApiClient {
  return {
    ...client,
    resource: (resource, namespace) => {
      const inner = client.resource(resource, namespace)
      const fail = (error: unknown): never => {
        if (isGone(error)) report(resource.resource)
        throw error
      }
      const watch: typeof inner.watch = async (options) => {
        const stream = await inner.watch(options)
        return { ...stream, read: () => stream.read().catch(fail) }
      }
      return { ...inner, watch }
    },
  }
}
