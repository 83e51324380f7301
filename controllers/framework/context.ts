/** Builds each controller's setup for one leadership term, and starts its loops when it may work. */
import { defaultFeatures } from '../../lib/api/features.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import {
  type ApiObject,
  createEventRecorder,
  type EventRecorder,
  type Informers,
  type InformerScope,
  type NextTerm,
  type StallDegree,
  type Syncing,
  WorkQueue,
} from '../../lib/client/index.ts'
import { assert } from '../../lib/platform/assert.ts'
import { formatTime, pollingClock, sleep } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { StallRecord } from '../../lib/platform/timeouts/liveness.ts'
import { accountOf } from '../accounts.ts'
import { readClient } from './clients.ts'
import type {
  Controller,
  ControllerEnvironment,
  ControllerManagerConfig,
  ControllerPlatform,
  ControllerSetup,
} from './controller.ts'
import type { DeciderOptions } from './decider.ts'
import { byObjectKey, keySource } from './keys.ts'
import { CacheReaders } from './reads.ts'
import { type LoopOptions, QueueWorkers, runPeriodically } from './workers.ts'

const clockCheckMs = 10_000
/** The maximum retry delay for a failing key. */
const retryDelayMsMax = 60_000

export interface RunningContext {
  setupOf(controller: Omit<Controller, 'start'>): ControllerSetup
  /**
   * Starts the informers, and each controller once the term has begun and its own caches have synced.
   * Resolves when all have.
   * @throws the signal's reason
   */
  start(): Promise<void>
  hasStarted(): boolean
  /** By controller, the failure of a cache that it depends on. */
  stalls(degree?: StallDegree): ReadonlyMap<string, string>
  /** Each `ReconcileResult.wait` that has lasted for some seconds. */
  waits(): readonly string[]
}

/** What one controller has asked for during its setup. */
interface Registration extends Omit<Controller, 'start'> {
  /** The caches that the controller waits for. */
  readonly caches: Set<Syncing>
  /** The caches that it has declared while it was running. */
  readonly lateCaches: Set<Syncing>
  readonly starters: (() => void)[]
  readonly queues: WorkQueue[]
  readonly waits: Map<string, StallRecord>
  isRunning: boolean
}

/** The controllers' caches fill while the replica stands by, and their keys wait for the term. */
export function createContext(
  platform: ControllerPlatform,
  config: ControllerManagerConfig,
  term: NextTerm,
): RunningContext {
  const { clock } = platform
  const { informers, tasks } = term
  const recorders = new Map<string, EventRecorder>()
  const sharedCacheOf = trackedCaches(informers)
  const registrations: Registration[] = []
  let hasStarted = false
  const startWhenReady = async (registration: Registration, signal: AbortSignal): Promise<void> => {
    const overlapMs = (await term.begun()).exclusiveFromMs - clock.monotonicMs()
    if (registration.callsOutside && overlapMs > 0) await sleep(clock, overlapMs, signal)
    await informers.waitForSync(signal, registration.caches)
    registration.isRunning = true
    for (const queue of registration.queues) queue.release()
    for (const start of registration.starters) start()
  }
  const exclusively: LoopOptions['run'] = async (work) => await (await term.begun()).exclusively(work)
  return {
    setupOf: (controller) => {
      const registration = newRegistration(controller)
      registrations.push(registration)
      const account = accountOf(controller.name)
      const client = (account === undefined ? undefined : config.clientOf?.(account)) ?? config.client
      const api = term.fenced(client, () => registration.isRunning)
      const environment: ControllerEnvironment = {
        platform,
        config,
        features: config.features ?? defaultFeatures,
        signal: tasks.signal,
        client: readClient(api, tasks.signal),
        recorder: (component) => {
          const recorder =
            recorders.get(component) ??
            term.during(createEventRecorder(platform, term.fenced(client), { component }))
          recorders.set(component, recorder)
          return recorder
        },
        nowMs: () => clock.wallMs(),
        now: () => formatTime(clock.wallMs()),
      }
      const cacheOf = declaredCaches(registration, sharedCacheOf)
      return setupFor(registration, sharedCacheOf, {
        environment,
        api,
        cacheOf,
        tasks,
        run: controller.callsOutside ? exclusively : (work) => work(),
        waits: registration.waits,
      })
    },
    start: async () => {
      informers.start()
      tasks.run('clock steps', (signal) => followClockSteps(platform, registrations, signal))
      for (const each of registrations) tasks.run(each.name, (signal) => startWhenReady(each, signal))
      const { started } = await term.begun()
      await informers.waitForSync(tasks.signal)
      hasStarted = true
      started()
    },
    hasStarted: () => hasStarted,
    stalls: (degree) => (informers.stall() ? stallsOf(informers, registrations, degree) : new Map()),
    waits: () =>
      registrations.flatMap(({ waits }) => [...waits.values()].map(({ reason }) => reason).filter(isDefined)),
  }
}

function newRegistration(controller: Omit<Controller, 'start'>): Registration {
  const caches = { caches: new Set<Syncing>(), lateCaches: new Set<Syncing>() }
  return { ...controller, ...caches, starters: [], queues: [], waits: new Map(), isRunning: false }
}

type CacheOf = DeciderOptions['cacheOf']

function trackedCaches(informers: Informers): CacheOf {
  const known = new Map<Syncing, unknown>()
  return (resource, scope) => {
    const informer = informers.for(resource, scope)
    if (!known.has(informer)) known.set(informer, { informer, readers: new CacheReaders(informer.stale) })
    return trusted(known.get(informer))
  }
}

/**
 * Restricts a controller to the caches that it has declared. Nothing has waited for any other cache, and an
 * empty one would look as if all its objects were deleted.
 */
function declaredCaches({ name, caches, lateCaches }: Registration, cacheOf: CacheOf): CacheOf {
  return (resource, scope) => {
    const cache = cacheOf(resource, scope)
    assert(
      caches.has(cache.informer) || lateCaches.has(cache.informer),
      () => `${name} reads ${resource.resource}, so its start must call setup.watch for them`,
    )
    return cache
  }
}

function setupFor(registration: Registration, cacheOf: CacheOf, loops: LoopOptions): ControllerSetup {
  const { clock, metrics } = loops.environment.platform
  const declare = <T extends ApiObject>(resource: Resource<T>, scope: InformerScope | undefined) => {
    const cache = cacheOf(resource, scope)
    registration[registration.isRunning ? 'lateCaches' : 'caches'].add(cache.informer)
    return cache
  }
  let sourceCount = 0
  const setup: ControllerSetup = {
    ...loops.environment,
    watch: (resource, scope) => {
      const { informer, readers } = declare(resource, scope)
      const { hasSynced, onChange } = informer.stale
      return { hasSynced, onChange, addIndex: (name, valuesOf) => readers.addIndex(name, valuesOf) }
    },
    keysOf: (resource, options = {}) => {
      sourceCount += 1
      const { stale } = declare(resource, options.scope).informer
      return keySource(stale, options, `keys ${sourceCount} of ${registration.name}`)
    },
    reconcileEach: (resource, reconciler) =>
      setup.reconcileKeys(byObjectKey(resource, reconciler, setup.keysOf(resource, reconciler))),
    reconcileKeys: (reconciler) => {
      const { name, sources } = reconciler
      const queue = new WorkQueue({ clock, name, metrics, maxDelayMs: retryDelayMsMax, isHeld: true })
      loops.tasks.signal.addEventListener('abort', () => queue.close(), { once: true })
      for (const source of sources) source.onChange((key) => queue.add(key))
      registration.queues.push(queue)
      registration.starters.push(() => new QueueWorkers(loops, queue, reconciler).start())
      return queue
    },
    every: (name, periodMs, task) => {
      registration.starters.push(() => runPeriodically(loops, { name, periodMs }, task))
    },
  }
  return setup
}

/**
 * Most delays stand for a deadline on the wall clock, such as a CronJob's next run. When that clock steps, or
 * a laptop wakes, every delayed key is reconciled again.
 */
async function followClockSteps(
  { clock }: ControllerPlatform,
  registrations: readonly Registration[],
  signal: AbortSignal,
): Promise<void> {
  const offsetMs = (): number => clock.wallMs() - clock.monotonicMs()
  for (;;) {
    const beforeMs = offsetMs()
    await sleep(pollingClock(clock), clockCheckMs, signal)
    if (Math.abs(offsetMs() - beforeMs) < clockCheckMs) continue
    for (const { queues } of registrations) for (const queue of queues) queue.endDelays()
  }
}

function stallsOf(
  informers: Informers,
  registrations: readonly Registration[],
  degree: StallDegree | undefined,
): ReadonlyMap<string, string> {
  const stalls = new Map<string, string>()
  for (const { name, caches } of registrations) {
    const stall = informers.stall(caches, degree)
    if (stall !== undefined) stalls.set(name, stall)
  }
  return stalls
}
