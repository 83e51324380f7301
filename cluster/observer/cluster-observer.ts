/** Observes a cluster for the dashboard: polls its processes, runs the test clients and publishes frames. */
import { type ComponentClient, createInformers, type Informers } from '../../lib/client/index.ts'
import {
  type Details,
  type DashboardFrame,
  leaderTerm,
  type ObjectRow,
  DashboardWatch,
  type DashboardObserver,
  type StreamEvent,
  describeFrameChanges,
} from '../dashboard/index.ts'
import { sleep, withDeadline } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { describeFailover } from '../../lib/trace/failovers.ts'
import { writeEveryMs } from '../../lib/faults/progress/write-probe.ts'
import { nodeNameOfId } from '../definition/node-identity.ts'
import { CacheProbe } from './cache-probe.ts'
import type { ConsistencyCheck, StoreClients } from './consistency-check.ts'
import { FailoverMeter } from './failover-meter.ts'
import type { ElectionSource, ObservedCluster } from './observed-cluster.ts'
import { StatusReader } from './status-reader.ts'
import { WriteTraffic } from './write-traffic.ts'

export interface ObserverClients extends StoreClients {
  /** A client that fails over between the apiservers. */
  readonly api: ComponentClient
  /** One client per apiserver. */
  readonly apiservers: ReadonlyMap<string, ComponentClient>
}

interface ObserverOptions {
  readonly platform: Platform
  readonly observed: ObservedCluster
  /** The observer closes these clients. */
  readonly clients: ObserverClients
  readonly check: ConsistencyCheck
  readonly records: ElectionSource
  readonly isTrafficOn: () => boolean
  /**
   * While this returns true, the clients and probes send only a small part of their usual requests. Default:
   * always false.
   */
  readonly isResting?: () => boolean
  readonly publish: (event: StreamEvent) => void
}

const frameEveryMs = 250
const probeEveryMs = 1_000
const restingWriteEveryMs = 1_000
const restingProbeEveryMs = 10_000
const detailsTimeoutMs = 5_000

export class ClusterObserver implements DashboardObserver {
  readonly #options: ObserverOptions
  readonly #tasks = new TaskGroup((error, name) => this.#reportBug(error, name))
  readonly #status = new StatusReader()
  readonly #informers: Informers
  readonly #objects: DashboardWatch
  readonly #traffic: WriteTraffic
  readonly #failovers: FailoverMeter
  readonly #registers: ConsistencyCheck
  readonly #caches: readonly CacheProbe[]
  #frame: DashboardFrame | undefined
  /** True until the rows of the first nodes and pods have been published. */
  #isLoadingObjects = true

  constructor(options: ObserverOptions) {
    const { platform, clients } = options
    const { store } = clients
    this.#options = options
    this.#informers = createInformers(platform, clients.api, this.#tasks)
    this.#objects = new DashboardWatch(clients.api, this.#informers)
    this.#traffic = new WriteTraffic(platform.clock, store)
    this.#failovers = new FailoverMeter(platform.clock, this.#traffic)
    this.#registers = options.check
    this.#caches = [...clients.apiservers].map(
      ([apiserver, api]) => new CacheProbe(platform.clock, { apiserver, api, store }),
    )
  }

  start(): void {
    const { isTrafficOn, publish, records } = this.#options
    for (const failover of records.read().failovers)
      publish({
        type: 'story',
        atMs: Math.ceil(failover.endMs),
        tone: 'plain',
        text: `${describeFailover(failover)}.`,
      })
    this.#informers.start()
    this.#repeat('sampler', frameEveryMs, () => this.#publishFrame())
    this.#repeat('object watch', 2 * frameEveryMs, () => this.#publishObjects())
    this.#repeatUnlessResting('writer', writeEveryMs, restingWriteEveryMs, () => {
      if (isTrafficOn()) this.#tasks.run('writer', (signal) => this.#traffic.write(signal))
    })
    this.#repeatUnlessResting('checker', probeEveryMs, restingProbeEveryMs, async (signal) => {
      if (isTrafficOn()) await this.#registers.runRound(signal)
    })
    this.#repeat('election reader', probeEveryMs, () => records.fetchRemote?.())
    this.#repeatUnlessResting('audit', probeEveryMs, restingProbeEveryMs, (signal) =>
      this.#traffic.audit(signal),
    )
    for (const cache of this.#caches)
      this.#repeatUnlessResting('cache probe', probeEveryMs, restingProbeEveryMs, (signal) =>
        cache.look(signal),
      )
  }

  /** Publishes the present state at once. This sends no request, so it does not change a simulated run. */
  refresh(): Promise<void> {
    this.#publishObjects()
    return this.#publishFrame()
  }

  details(object: ObjectRow): Promise<Details> {
    const { clock } = this.#options.platform
    const deadline = {
      clock,
      timeoutMs: detailsTimeoutMs,
      attempted: `asking the API about ${object.name}`,
      parent: this.#tasks.signal,
    }
    return withDeadline(deadline, (signal) => this.#objects.details(object, signal))
  }

  async close(): Promise<void> {
    const { store, members, api, apiservers } = this.#options.clients
    await this.#tasks.close()
    for (const client of [api, ...apiservers.values()]) client.close()
    await Promise.allSettled([this.#traffic.cleanUp(), this.#registers.cleanUp()])
    await Promise.allSettled([store, ...members.values()].map((client) => client.close()))
  }

  #publishObjects(): void {
    const changes = this.#objects.takeChanges()
    this.#isLoadingObjects = this.#objects.isLoading
    if (changes !== undefined) this.#options.publish(changes)
  }

  async #publishFrame(): Promise<void> {
    const { platform, observed, publish } = this.#options
    const startMs = platform.clock.monotonicMs()
    const observations = (await observed.observeAll()).map((one) => this.#status.bridge(one))
    const seen = this.#status.read(await observed.status(observations), observations, observed.faults)
    const leader = seen.leader
    const term = leaderTerm(seen)
    const leadership = leader === null || term === undefined ? undefined : { leader, term }
    const isTrafficOn = this.#options.isTrafficOn()
    const { version, failovers, trace } = this.#options.records.read()
    const frame: DashboardFrame = {
      type: 'frame',
      atMs: platform.clock.wallMs(),
      ...seen,
      processes: seen.processes.map((one) =>
        one.kind === 'kubelet' ? { ...one, node: nodeNameOfId(observed.cluster, one.name) } : one,
      ),
      caches: this.#caches.map(({ found }) => found),
      isLoadingObjects: this.#isLoadingObjects,
      leases: this.#objects.leaseHolders(),
      traffic: this.#traffic.takeReport(isTrafficOn),
      failover: this.#failovers.see({
        leadership,
        startMs,
        lastFaultMs: observed.lastStoreFaultMs,
        isTrafficOn,
      }),
      elections: {
        version,
        last: failovers.findLast(({ subject }) => subject === 'store'),
        lastTakeover: failovers.findLast(({ subject }) => subject !== 'store'),
        lastMeasured: trace.events.findLast((event) => event.type === 'measurement'),
      },
      verdict: this.#registers.verdict,
    }
    for (const event of [...describeFrameChanges(this.#frame, frame), frame]) publish(event)
    this.#frame = frame
  }

  /** Starts `work` every `everyMs`, or when the last run has ended if that run takes longer. */
  #repeat(name: string, everyMs: number, work: (signal: AbortSignal) => Promise<void> | void): void {
    const { clock } = this.#options.platform
    this.#tasks.run(name, async (signal) => {
      while (!signal.aborted) {
        const nextMs = clock.monotonicMs() + everyMs
        await work(signal)
        await sleep(clock, Math.max(0, nextMs - clock.monotonicMs()), signal)
      }
    })
  }

  #repeatUnlessResting(
    name: string,
    everyMs: number,
    restingEveryMs: number,
    work: (signal: AbortSignal) => Promise<void> | void,
  ): void {
    const { platform, isResting } = this.#options
    let lastMs = Number.NEGATIVE_INFINITY
    this.#repeat(name, everyMs, async (signal) => {
      const nowMs = platform.clock.monotonicMs()
      if (isResting?.() && nowMs - lastMs < restingEveryMs) return
      lastMs = nowMs
      await work(signal)
    })
  }

  /** An observer failure must be visible, but must not crash the supervisor. */
  #reportBug(error: Error, name: string): void {
    const { platform, publish } = this.#options
    const text = `The dashboard's ${name} has failed: ${error.message}`
    publish({ type: 'story', atMs: platform.clock.wallMs(), tone: 'bad', text })
  }
}
