/** The control plane with its default timing, on starved machines, across a bad network, and while idle. */
import t from 'tap'
import { leases } from '../../../../lib/api/coordination/lease.ts'
import { configMaps } from '../../../../lib/api/core/config-map.ts'
import { findCondition } from '../../../../lib/api/meta/conditions.ts'
import { nodes } from '../../../../lib/api/core/node.ts'
import { type ComponentClient, leaderElectionTimings } from '../../../../lib/client/index.ts'
import { controllerManagerLeaseName } from '../../../../controllers/index.ts'
import { defined, messageOf } from '../../../../lib/platform/assert.ts'
import type { Component } from '../../../../lib/platform/platform.ts'
import { runs } from '../../../../lib/platform/testing/runs.ts'
import { nightly } from '../../../../lib/platform/testing/skip.ts'
import { addApiservers } from '../api/apiservers.ts'
import {
  adminIdentity,
  createSimNodeHost,
  type Placement,
  simApiClient,
  startSimControllers,
  startSimKubelet,
} from '../../../../cluster/library/simulated/components.ts'
import { planeNames } from '../../scenarios/scenario.ts'
import { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { SimStoreCluster } from '../store/cluster.ts'

t.setTimeout(600_000)

const minuteMs = 60_000
const { apiservers, controllerManagers } = planeNames
const seeds = Array.from({ length: runs(1) }, (_, index) => BigInt(index + 1))

class ControlPlane {
  readonly simulation: Simulation
  readonly store: SimStoreCluster
  readonly #client: ComponentClient
  #writes = 0
  /** How often a controller-manager has begun to lead. */
  leaderships = 0

  constructor(seed: bigint, leaderElection = {}) {
    const simulation = new Simulation(seed, 11 * minuteMs)
    this.simulation = simulation
    this.store = new SimStoreCluster(simulation, {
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
    this.#client = simApiClient({ platform: simulation.outside, apiservers }, adminIdentity, 'user')
    addApiservers(simulation, ({ platform }) => ({ store: this.store.nativeClient(platform) }))
    const config = { controllers: ['node-lifecycle-controller'], leaderElection }
    for (const name of controllerManagers)
      this.#add(name, (placement) => startSimControllers(this.#countingLeaderships(placement), config))
    this.#add('n1', (placement) => startSimKubelet(placement, createSimNodeHost(placement.platform, 'n1')))
  }

  #add(name: string, begin: (placement: Placement) => Promise<Component>): void {
    const { world, slots } = this.simulation
    const start = ({ platform }: Pick<Placement, 'platform'>) => begin({ platform, name, apiservers })
    slots.set(name, new Slot(world, { name, start, isExpected: () => false }))
  }

  #countingLeaderships(placement: Placement): Placement {
    const { metrics } = placement.platform
    const gauge: typeof metrics.gauge = (instrument) =>
      instrument.name === 'leader_election_master_status'
        ? { set: (value) => (this.leaderships += value), clear: () => {} }
        : metrics.gauge(instrument)
    return { ...placement, platform: { ...placement.platform, metrics: { ...metrics, gauge } } }
  }

  get term(): number {
    return Math.max(...[...this.store.members.values()].map(({ status }) => status?.term ?? 0))
  }

  /** Starts everything, lets it settle, and runs `main`. */
  async run(main: () => Promise<void>): Promise<void> {
    const { simulation, store } = this
    store.start()
    for (const slot of simulation.slots.values()) slot.start()
    await simulation.run(simulation.sleep(10_000).then(main), {})
  }

  /** Creates an object and returns how long that took. */
  async write(): Promise<number> {
    const startMs = this.simulation.world.nowMs
    this.#writes += 1
    const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: `c${this.#writes}` } }
    await this.#client.resource(configMaps, 'default').create(object, { timeoutMs: 30_000 })
    return this.simulation.world.nowMs - startMs
  }

  /** Writes for ten minutes, and reports what a user would notice. */
  async endure() {
    const { world } = this.simulation
    const startMs = world.nowMs
    const failures: string[] = []
    let settledTerm = this.term
    while (world.nowMs < startMs + 10 * minuteMs) {
      if (world.nowMs < startMs + minuteMs) settledTerm = this.term
      await this.write().catch((error: unknown) => failures.push(messageOf(error)))
      await this.simulation.sleep(3000)
    }
    const options = { timeoutMs: minuteMs }
    const lease = await this.#client.resource(leases, 'kube-system').get(controllerManagerLeaseName, options)
    const node = await this.#client.resource(nodes).get('n1', options)
    const readySince = findCondition(node.status.conditions, 'Ready')?.lastTransitionTime ?? ''
    return {
      failures,
      hadSeveralElections: this.term - settledTerm > 1,
      leaseTransitions: lease.spec.leaseTransitions ?? 0,
      leaderships: this.leaderships,
      wasNodeLost: this.simulation.outside.clock.wallMs() - Date.parse(readySince) < 10 * minuteMs,
    }
  }

  /** Freezes the store's leader, and returns the duration of the next write. */
  async failOver(): Promise<number> {
    const resume = defined(this.store.leader, 'a leader').slot.pause()
    const tookMs = await this.write()
    resume?.()
    return tookMs
  }
}

const undisturbed = {
  failures: [],
  hadSeveralElections: false,
  leaseTransitions: 0,
  leaderships: 1,
  wasNodeLost: false,
}

for (const seed of seeds) {
  t.test(`with 120 busy loops on its CPU the cluster is slow but stable, seed ${seed}`, async (t) => {
    const plane = new ControlPlane(seed)
    const { slots } = plane.simulation
    await plane.run(async () => {
      for (const { machine } of slots.values()) machine.busyLoops = 120
      t.same(await plane.endure(), undisturbed)
      for (const { machine } of slots.values()) machine.busyLoops = 0
      await plane.simulation.sleep(minuteMs)
      t.ok((await plane.failOver()) < 1000, 'a minute later, failover is fast again')
    })
    t.same(plane.simulation.violations, [])
  })

  for (const [name, timings] of Object.entries({ default: {}, explicit: leaderElectionTimings }))
    t.test(
      `with 100 ms of latency and 5 % loss, ${name} timings are stable, seed ${seed}`,
      { ...nightly },
      async (t) => {
        const plane = new ControlPlane(seed, timings)
        const { slots, world } = plane.simulation
        await plane.run(async () => {
          const faults = {
            delayUs: [100_000, 105_000],
            lossProbability: 0.05,
            retransmitUs: [250_000, 900_000],
          }
          for (const from of slots.keys())
            for (const to of slots.keys())
              if (from !== to) Object.assign(world.network.links.faults(from, to), faults)
          t.same(await plane.endure(), undisturbed)
        })
        t.same(plane.simulation.violations, [])
      },
    )

  t.test(`the first write after an idle leader froze takes less than a second, seed ${seed}`, async (t) => {
    const plane = new ControlPlane(seed)
    const durationsMs: number[] = []
    await plane.run(async () => {
      for (let round = 0; round < 12; round += 1) {
        durationsMs.push(await plane.failOver())
        await plane.simulation.sleep(4000 + 37 * round)
      }
    })
    t.same(plane.simulation.violations, [])
    t.ok(Math.max(...durationsMs) < 1000, `took ${durationsMs.map(Math.round).join(', ')} ms`)
  })
}
