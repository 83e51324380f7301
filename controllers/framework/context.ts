/** Builds each controller's setup for one leadership term, and starts its loops when it may work. */
import { defaultFeatures } from '../../lib/api/features.ts'
import type { Resource } from '../../lib/api/kind.ts'
import {
  type ComponentClient,
  type ApiObject,
  createEventRecorder,
  type EventRecorder,
  type Informers,
  type InformerScope,
  type NextTerm,
  type StallDegree,
  type Syncable,
  WorkQueue,
} from '../../lib/client/index.ts'
import { formatTime, pollingClock, sleep } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { StallRecord } from '../../lib/platform/timeouts/liveness.ts'
import { accountOf } from '../accounts.ts'
import { AllKinds } from './all-kinds.ts'
import { restrictedTo, sharedCaches } from './caches.ts'
import type {
  ControllerDefinition,
  ControllerEnvironment,
  ControllerManagerConfig,
  ControllerPlatform,
  ControllerSetup,
} from './controller.ts'
import { DiscoveredKinds } from './discovered-kinds.ts'
import { byObjectKey, keySource } from './keys.ts'
import { readClient } from './read-client.ts'
import { type LoopOptions, QueueWorkers, runPeriodically } from './workers.ts'

const clockCheckMs = 10_000
/** The maximum retry delay for a failing key. */
const retryDelayMsMax = 60_000

export interface RunningContext {
  setupOf(controller: Omit<ControllerDefinition, 'start'>): ControllerSetup
  /**
   * Starts the informers, and each controller once the term has begun and its own caches have synced.
   * Resolves when all have.
   * @throws the signal's reason
   */
  start(): Promise<void>
  hasStarted(): boolean
  /**
   * For each controller that depends on a failing cache, a description of the failure, by the controller's
   * name.
   */
  stalls(degree?: StallDegree): ReadonlyMap<string, string>
  /** Each `ReconcileResult.wait` that has lasted for some seconds. */
  waits(): readonly string[]
}

/** What one controller has asked for during its setup. */
interface Registration extends Omit<ControllerDefinition, 'start'> {
  /** Every cache that the controller may read. */
  readonly declared: Set<Syncable>
  /** The caches that must have synced before the controller starts. */
  readonly required: Set<Syncable>
  /** The caches that the controller waits for before it starts, unless they fail. */
  readonly wanted: Set<Syncable>
  allKinds?: AllKinds
  readonly starters: (() => void)[]
  readonly queues: WorkQueue[]
  readonly waits: Map<string, StallRecord>
  isRunning: boolean
}

/**
 * Creates the context of one term. While the replica is a standby, the controllers' caches fill and their
 * queues collect keys. Reconciles start when the term begins.
 */
export function createContext(
  platform: ControllerPlatform,
  { client: managerClient, clientOf, ...config }: ControllerManagerConfig,
  term: NextTerm,
): RunningContext {
  const { clock } = platform
  const { informers, tasks } = term
  const recorderOf = sharedRecorders(platform, term)
  const shared = sharedCaches(informers)
  const discoveryClient = readClient(term.fenced(managerClient), tasks.signal)
  const discovered = new DiscoveredKinds(platform, informers, discoveryClient, tasks.signal)
  const registrations: Registration[] = []
  let hasStarted = false
  const startWhenReady = async (registration: Registration, signal: AbortSignal): Promise<void> => {
    const overlapMs = (await term.begun()).exclusiveFromMs - clock.monotonicMs()
    if (registration.callsOutside && overlapMs > 0) await sleep(clock, overlapMs, signal)
    await informers.waitForSync(signal, registration.required)
    await informers.waitForAttempt(signal, registration.wanted)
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
      const client = (account === undefined ? undefined : clientOf?.(account)) ?? managerClient
      const api = term.fenced(client, () => registration.isRunning)
      const environment: ControllerEnvironment = {
        platform,
        config,
        features: config.features ?? defaultFeatures,
        signal: tasks.signal,
        client: readClient(api, tasks.signal),
        recorder: (component) => recorderOf(component, client),
        nowMs: () => clock.wallMs(),
        now: () => formatTime(clock.wallMs()),
      }
      const declared = restrictedTo(registration.declared, controller.name, shared)
      return setupFor(registration, {
        environment,
        api,
        caches: { shared, declared, discovered },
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
      tasks.run('discovery', () => discovered.run())
      await informers.waitForSync(tasks.signal)
      hasStarted = true
      started()
    },
    hasStarted: () => hasStarted,
    stalls: (degree) => (informers.describeStall() ? stallsOf(informers, registrations, degree) : new Map()),
    waits: () => registrations.flatMap(waitsOf),
  }
}

/**
 * Keeps one event recorder for each component. A recorder uses the client of the first controller that asks
 * for it.
 */
function sharedRecorders(
  platform: ControllerPlatform,
  term: NextTerm,
): (component: string, client: ComponentClient) => EventRecorder {
  const recorders = new Map<string, EventRecorder>()
  return (component, client) => {
    const recorder =
      recorders.get(component) ??
      term.during(createEventRecorder(platform, term.fenced(client), { component }))
    recorders.set(component, recorder)
    return recorder
  }
}

function waitsOf({ waits, allKinds }: Registration): readonly string[] {
  const reasons = [...waits.values()].map(({ reason }) => reason).filter(isDefined)
  return [...reasons, ...(allKinds?.waits() ?? [])]
}

function newRegistration(controller: Omit<ControllerDefinition, 'start'>): Registration {
  const caches = { declared: new Set<Syncable>(), required: new Set<Syncable>(), wanted: new Set<Syncable>() }
  return { ...controller, ...caches, starters: [], queues: [], waits: new Map(), isRunning: false }
}

function setupFor(registration: Registration, loops: LoopOptions): ControllerSetup {
  const { clock, metrics } = loops.environment.platform
  const { shared, discovered } = loops.caches
  const declare = <T extends ApiObject>(
    resource: Resource<T>,
    scope: InformerScope | undefined,
    awaited = registration.required,
  ) => {
    const cache = shared(resource, scope)
    registration.declared.add(cache.informer)
    if (!registration.isRunning) awaited.add(cache.informer)
    return cache
  }
  let sourceCount = 0
  const setup: ControllerSetup = {
    ...loops.environment,
    watch: (resource, scope) => {
      const { informer, readers } = declare(resource, scope)
      return {
        onChange: informer.stale.onChange,
        addIndex: (name, valuesOf) => readers.addIndex(name, valuesOf),
      }
    },
    watchDiscovered: (handlerOf) => discovered.subscribe(handlerOf),
    watchAllKinds: (common, handlerOf) => {
      const informers = new Map(
        [...common].map(([resource, scope]) => [
          resource,
          declare(resource, scope, registration.wanted).informer,
        ]),
      )
      for (const [resource, informer] of informers) informer.onChange(handlerOf(resource))
      discovered.subscribe(handlerOf)
      registration.allKinds = new AllKinds(clock, loops.tasks, discovered, informers)
      return registration.allKinds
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
  for (const { name, required, wanted } of registrations) {
    const stall = informers.describeStall(required, degree) ?? informers.describeStall(wanted, degree)
    if (stall !== undefined) stalls.set(name, stall)
  }
  return stalls
}
