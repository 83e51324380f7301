/**
 * Runs the control plane with its default timing, during the failures of one row of `matrix.ts`. Each kind of
 * work of the progress probe must succeed within a time limit: before, during and after the failures. If work
 * is in progress when a failure begins or ends, its limit counts again from that moment. A row with `Traffic`
 * has a tighter limit of its own.
 */
import { isGone } from '../../../../lib/api/meta/status.ts'
import { defaultRingLimits } from '../../../../apiserver/cacher/event-ring.ts'
import type { ComponentClient } from '../../../../lib/client/index.ts'
import {
  createSimNodeHost,
  type Placement,
  startSimControllers,
  startSimKubelet,
  startSimScheduler,
} from '../../../../cluster/library/simulated/components.ts'
import { ProgressProbe } from '../../../../lib/faults/progress/progress-probe.ts'
import { isOfKind } from '../../../../lib/faults/active/fault-target.ts'
import { describeGap, type ProgressKind } from '../../../../lib/faults/progress/progress-record.ts'
import type { Component } from '../../../../lib/platform/platform.ts'
import { seededRandom } from '../../../../lib/platform/random.ts'
import type { Schedule } from '../../../../lib/faults/fault.ts'
import { addApiservers } from '../api/apiservers.ts'
import { createNemesis } from '../../faults/sim-target.ts'
import type { BaseScenario, Layer, LayerRunOptions, SimResult } from '../layer.ts'
import { memberNames, planeNames } from '../../scenarios/scenario.ts'
import { checkScenario, oneOf, optional, recordRule, time } from '../../../workloads/scenario-rules.ts'
import { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { SimStoreCluster } from '../store/cluster.ts'
import { slowMsPerSecond } from '../store/slow-readers.ts'
import { startSimBalancer } from './balanced-client.ts'
import { firstLeaders, matrixRowOf, type Traffic } from './matrix.ts'
import { simProbeClient } from './probe-client.ts'

interface ProgressScenario extends BaseScenario {
  /** No work is expected until the faults have ended. */
  readonly isOutage?: true
  readonly traffic?: Traffic
}

/**
 * How long work may take. A kill and the end of an outage are noticed at once (`prompt`). Any other failure
 * is noticed only by a timeout (`silent`).
 *
 * Only the apiserver that serves a holder's watch of its Lease sees the holder's connection close. If both
 * are killed together (`unwitnessed`), the sign is an overdue renewal, after 2 s and 0.7 s of confirming
 * reads. Source: docs/decisions/fenced-leaders.md, "How a standby detects a failure".
 */
const boundsMs = { prompt: 2000, unwitnessed: 3200, silent: 5000 }
/** An apiserver needs `markMs` to mark the Lease, and a holder `rewatchMs` to watch through another one. */
const witness = { markMs: 10, rewatchMs: 160 }
const standbysStartMs = 3000
const probesStartMs = 5000
const idleProbeMs = 10_000
/** Traffic begins this long before the failure, so that the failure detectors have left their idle pace. */
const leadInMs = 1500
/**
 * For this long after a failure begins or ends, a probe does its work about once a second. At other times it
 * does so every `idleProbeMs`, which saves CPU time.
 */
const transitionMs = 3000
/** Each of these lists has its own probe, so that the other probes keep working while one is stalled. */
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
    const { family, traffic, scheduleOf } = matrixRowOf(seed)
    const random = seededRandom(seed)
    const schedule = scheduleOf(probesStartMs + 1000 + random.int(2000), random)
    const expected = { ...(family === 'outage' && { isOutage: true as const }), ...(traffic && { traffic }) }
    return { scope: 'progress', seed: String(seed), schedule, ...expected }
  },
  parse: (value) => {
    checkScenario(value, ['progress'], {
      isOutage: optional(oneOf([true])),
      traffic: optional(recordRule({ storeLeader: oneOf(memberNames(3)), gapMsMax: time })),
    })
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
  const { schedule, traffic } = scenario
  const endMs = Math.max(probesStartMs, ...transitionsOf(schedule))
  const simulation = new Simulation(BigInt(scenario.seed), endMs)
  const store = startCluster(simulation, scenario)
  const nemesis = createNemesis({ simulation, store })
  const probes = traffic
    ? [requireShortGaps(simulation, store, schedule, traffic)]
    : probed.map((kinds) => requireProgress(simulation, scenario, kinds))
  await simulation.run(Promise.all([nemesis.run(schedule, { endMs }), ...probes]), options)
  return simulation.resultOf(scenario, {
    subject: 'the simulated control plane',
    injections: nemesis.injections,
  })
}

function transitionsOf(schedule: Schedule): readonly number[] {
  return schedule.flatMap(({ atMs, durationMs }) => [atMs, atMs + durationMs])
}

function boundMsOf({ schedule, isOutage }: ProgressScenario): number {
  if (isOutage) return boundsMs.prompt
  if (schedule.some(({ kind }) => kind !== 'kill')) return boundsMs.silent
  const holders = schedule.filter(({ target }) => firstLeaders.includes(target))
  const isUnwitnessed = schedule
    .filter(({ target }) => isOfKind(target, 'apiserver'))
    .some((lost) =>
      holders.some(({ atMs }) => atMs > lost.atMs - witness.markMs && atMs < lost.atMs + witness.rewatchMs),
    )
  return isUnwitnessed ? boundsMs.unwitnessed : boundsMs.prompt
}

async function requireProgress(
  simulation: Simulation,
  scenario: ProgressScenario,
  kinds: readonly ProgressKind[],
): Promise<void> {
  const { schedule, isOutage } = scenario
  const { world, outside } = simulation
  const random = world.random.fork(`progress ${kinds}`)
  const transitionsMs = transitionsOf(schedule)
  const boundMs = boundMsOf(scenario)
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

/**
 * Checks the longest gap in each kind of work during the failure, as `npm run bench -- failures` measures it.
 */
async function requireShortGaps(
  simulation: Simulation,
  store: SimStoreCluster,
  schedule: Schedule,
  { storeLeader, gapMsMax }: Traffic,
): Promise<void> {
  const { world, outside } = simulation
  const transitionsMs = transitionsOf(schedule)
  const startMs = Math.min(...transitionsMs)
  const endMs = Math.max(...transitionsMs)
  await simulation.sleep(standbysStartMs)
  if (store.leader?.slot.name !== storeLeader)
    await store.leader?.running?.transferLeadership(store.idOf(storeLeader))
  await simulation.sleep(startMs - leadInMs - world.nowMs)
  const connections = planeNames.apiservers.length
  const probe = new ProgressProbe(outside, { connect: startSimBalancer(simulation), connections })
  await probe.start()
  await simulation.sleep(endMs - world.nowMs)
  const gaps = probe.gaps(startMs)
  // The simulation itself withholds watch events for part of each second, so allow that much more time. Only
  // the kind `write` needs no watch event.
  const long = gaps.filter(({ kind, gapMs }) => gapMs > gapMsMax + (kind === 'write' ? 0 : slowMsPerSecond))
  for (const { kind, gapMs } of gaps)
    world.log('outside', 'info', `${kind} took at most ${Math.round(gapMs)} ms`)
  const stalled = long.length > 0 ? long : await probe.awaitProgress(endMs, boundsMs.silent)
  if (stalled.length > 0) simulation.violate('progress', stalled.map(describeGap).join(', '))
  if (probe.lostWrites > 0) simulation.violate('progress', 'an acknowledged write was lost')
}

function startCluster(simulation: Simulation, { schedule, traffic }: ProgressScenario): SimStoreCluster {
  const { world, slots, outside } = simulation
  const { apiservers, controllerManagers, schedulers } = planeNames
  const store = new SimStoreCluster(simulation, {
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
    store:
      traffic || name === apiservers[0]
        ? store.nativeClient(platform)
        : store.etcdClient(platform, store.names),
  }))
  store.start()
  for (const name of apiservers) slots.get(name)?.start()
  const mayRelist = schedule.some(({ durationMs }) => durationMs > defaultRingLimits.freshMs)
  const add = (name: string, begin: (placement: Placement) => Promise<Component>): void => {
    const wrap = (client: ComponentClient): ComponentClient =>
      mayRelist
        ? client
        : onExpiredWatch(client, (what) => simulation.violate('progress', `${name} must list ${what} again`))
    const localApiserver = traffic && `a${name.slice(1)}`
    const start = ({ platform }: Pick<Placement, 'platform'>) =>
      begin({ platform, name, apiservers, localApiserver, leaderElection: {}, wrap })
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

function onExpiredWatch(client: ComponentClient, report: (resource: string) => void): ComponentClient {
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
