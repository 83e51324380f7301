/**
 * Arranges the races that a component's *guards*, its preconditions and live reads, exist for. Independent
 * delays rarely produce one, because three things must coincide: a stale view, a change, and a reason to act.
 * A race arranges all three around one request:
 *
 *     subject   the request's object, or a relative of it
 *     hide      the sender's watch of the subject's kind delivers nothing for a while
 *     steps     the rival changes the subject, and then a relative of the subject
 *     request   goes before, between or after the steps
 *
 * A change by a user, or by the rival, can also be hidden from one component. On a real apiserver a write
 * waits between its checks and its commit, and its sender may be deposed meanwhile.
 *
 * The fault `stall` hides a few watches at a time, without a rival. If the run's target state is a stuck
 * watch before a live list, the fault hides only the listed kind, and for longer than a guard waits.
 *
 * Rare requests are preferred: the chance of a race falls with each request of the same *site*, which is its
 * author, verb and resource.
 */
import type { Kind } from '../../../../lib/api/kind.ts'
import { expired, failedValidation, isConflict } from '../../../../lib/api/meta/status.ts'
import { objectKey, type WatchStream } from '../../../../lib/client/index.ts'
import type { ApiBackend, Collection, ApiWrite } from '../../../../lib/client/model/api-backend.ts'
import { isLogged } from '../../../../lib/client/model/object-log.ts'
import { accountOf } from '../../../../controllers/accounts.ts'
import { sleep } from '../../../../lib/platform/clock.ts'
import { sometimesAt } from '../../../../lib/platform/instrumentation/coverage.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import type { StoreClient } from '../../../../store/client/index.ts'
import { hasPrecondition, preconditionOf } from '../../../checkers/invariants/monitor.ts'
import { garbageCollectorName } from '../../../workloads/applications.ts'
import type { RequestFaults } from '../request-faults.ts'
import type { Simulation } from '../../run/simulation.ts'
import { noteRequest } from '../../search/focus/probes.ts'
import { type TargetState, isStuckCounter, racesAt, sitePrefixes, stuckBefore } from './target-state.ts'
import { type RivalChange, Rival, type RivalOptions, type RaceSubject } from './rival.ts'

const hiddenMs = [30, 30, 300, 300, 1500, 1500, 4000, 7000]
const hiddenMsMax = Math.max(...hiddenMs)
/**
 * Some guards act only after a minute. Hiding a watch for so long slows a run, so only runs with a target
 * state do it.
 */
const longHiddenMs = 100_000
/** Long enough for a pod to start, and short enough for a run to try several sets of late watches. */
const stallMs = 1500
/** How long to wait for another leader. It is longer than a Lease of the simulation. */
const deposeWithinMs = 4000
const pollMs = 20
/** The longest backoff of a reflector. */
const relistMsMax = 6000
const firstChanges: readonly (RivalChange | undefined)[] = [
  undefined,
  'touch',
  'raise',
  'delete',
  'replace',
  'replace',
]
const secondChanges: readonly (RivalChange | undefined)[] = [undefined, 'touch', 'delete', 'disown', 'copy']

const text = new TextDecoder()

/** Delays a request until `meanwhile` has finished, and then lets the request take effect. */
type Hold = (meanwhile: () => Promise<unknown>) => Promise<unknown>

type Request = Collection & Pick<ApiWrite, 'name'> & Partial<Pick<ApiWrite, 'body'>>

interface Sender {
  readonly process: SimProcess
  /** `scheduler`, `kubelet` or `controller-manager`. */
  readonly role: string
  readonly author: string
}

export interface RaceOptions extends RivalOptions {
  readonly faults: RequestFaults
  readonly targetState?: TargetState | undefined
}

export class Races {
  readonly #simulation: Simulation
  readonly #options: RaceOptions
  readonly #random: Random
  readonly #rival: Rival
  readonly #requestCounts = new Map<string, number>()
  /** By kind, the roles that watch it. */
  readonly #watchers = new Map<string, Set<string>>()
  /** By role and kind, the time until which the watch delivers nothing. */
  readonly #hiddenUntilMs = new Map<string, number>()
  #mayHide = true
  #targetCounter: string | undefined
  /**
   * By key prefix, the work to do before the next transaction that writes such a key. Undefined in a layer
   * without real apiservers.
   */
  #beforeCommit: Map<string, () => Promise<unknown>> | undefined

  constructor(simulation: Simulation, options: RaceOptions) {
    this.#simulation = simulation
    this.#options = options
    this.#targetCounter = options.targetState?.counter
    this.#random = simulation.world.random.fork(`races ${options.targetState?.attempt ?? 0}`)
    this.#rival = new Rival(options, { random: this.#random, clock: simulation.outside.clock })
    options.objects.onChange(({ kind, causes }) => {
      if (causes[0]?.origin.author !== 'user' || !options.faults.occurs('race')) return
      for (const role of this.#watchers.get(kind.storagePath) ?? [])
        if (this.#random.int(4) === 0) this.#hide(role, kind)
    })
  }

  /** Subjects the requests and watches of a component to races. Its replicas have the same `role`. */
  wrap(backend: ApiBackend, sender: Sender): ApiBackend {
    return {
      ...backend,
      get: (collection, name, options) =>
        this.#get(sender, { ...collection, name }, () => backend.get(collection, name, options)),
      list: (collection, options) => {
        if (isLiveList(sender, collection)) {
          const counter = stuckBefore(siteOf(sender.author, 'list', collection))
          sometimesAt(counter, this.#hiddenLeftMs(sender.role, collection.kind) > 0)
        }
        return backend.list(collection, options)
      },
      write: (write) => this.#write(sender, write, () => backend.write(write)),
      watch: async (collection, options) =>
        this.#watch(sender, collection, await backend.watch(collection, options), options.signal),
    }
  }

  /** The watches that are hidden now deliver again within `hiddenMsMax`, and none is hidden again. */
  releaseWatches(): void {
    this.#mayHide = false
    this.#hiddenUntilMs.clear()
  }

  /** Wraps an apiserver's store client, so that a race can delay a transaction just before it is sent. */
  holdCommits(store: StoreClient, process: SimProcess): void {
    const waiting = (this.#beforeCommit ??= new Map())
    const send = store.txn.bind(store)
    store.txn = async (request, options) => {
      const keys = request.success.filter((each) => 'key' in each).map((each) => text.decode(each.key))
      const [prefix, meanwhile] =
        [...waiting].find(([each]) => keys.some((key) => key.startsWith(each))) ?? []
      if (!meanwhile) return send(request, options)
      waiting.delete(prefix)
      await meanwhile()
      // Continue in an event of the apiserver's process, which may have been killed or paused meanwhile.
      await sleep(process.platform.clock, 0)
      // The transaction counts as sent, so it takes effect even if its caller has given up.
      return send(request, { ...options, signal: undefined })
    }
  }

  #get(sender: Sender, request: Request, send: () => Promise<unknown>): Promise<unknown> {
    const site = siteOf(sender.author, 'get', request)
    const counter = sitePrefixes.return + site
    const isGone = this.#rival.canRestore(subjectOf(request))
    const hold: Hold = (meanwhile) => meanwhile().then(send)
    for (const change of this.#options.faults.isInPeriod ? this.#rival.upsets(subjectOf(request)) : []) {
      const isTarget = this.#targetCounter === sitePrefixes[change] + site
      sometimesAt(sitePrefixes[change] + site, isTarget)
      if (isTarget) return this.#raceAtTarget(change, request, hold)
    }
    const response =
      (isGone && this.#targetCounter === counter
        ? this.#raceAtTarget('replace', request, hold)
        : this.#race(sender, site, request, hold)) ?? send()
    if (isGone)
      count(
        counter,
        response.then(Boolean, () => false),
      )
    return response
  }

  #write(sender: Sender, write: ApiWrite, send: () => Promise<unknown>): Promise<unknown> {
    const site = siteOf(sender.author, write.verb, write)
    const counter = sitePrefixes.write + site
    const isGuarded = isLogged(write.kind) && write.verb !== 'create' && hasPrecondition(write)
    const hold: Hold = (meanwhile) => this.#holdWrite(write, send, meanwhile)
    const response =
      (isGuarded && this.#targetCounter === counter
        ? this.#raceAtTarget(preconditionOf(write, 'resourceVersion') ? 'touch' : 'replace', write, hold)
        : this.#race(sender, site, write, hold)) ?? send()
    // A failed precondition is usually a conflict, but a patch that names another uid fails validation.
    const isStopped = (error: unknown): boolean => isConflict(error) || failedValidation(error)
    if (isGuarded)
      count(
        counter,
        response.then(() => false, isStopped),
      )
    return response
  }

  #watch<T>(
    { process, role }: Sender,
    { kind }: Collection,
    stream: WatchStream<T>,
    signal: AbortSignal | undefined,
  ): WatchStream<T> {
    const { storagePath } = kind
    this.#watchers.set(storagePath, (this.#watchers.get(storagePath) ?? new Set<string>()).add(role))
    // Sometimes hide a new watch at once. The list that precedes a watch can be of any age, so the caches of
    // a new process need not agree with each other.
    if (this.#options.faults.occurs('race') && this.#random.int(10) === 0) this.#hide(role, kind)
    const leftMs = (): number => this.#hiddenLeftMs(role, kind)
    const read = async () => {
      const event = await stream.read()
      if (leftMs() <= 0) this.#stall(role, kind)
      const wasHidden = leftMs() > 0
      for (let restMs = leftMs(); restMs > 0 && leftMs() > 0; restMs -= hiddenMsMax)
        await sleep(process.platform.clock, Math.min(restMs, hiddenMsMax), signal)
      if (!wasHidden || !this.#options.faults.isInPeriod || this.#random.int(4) > 0) return event
      // The watch has fallen behind the history, so its cache lists again and skips the states in between.
      this.#options.faults.noteDelay(relistMsMax)
      stream.cancel()
      throw expired('too old resource version')
    }
    return { ...stream, read }
  }

  /** Arranges a race around the request, and returns the response. Undefined if the request gets no race. */
  #race({ role, process }: Sender, site: string, request: Request, hold: Hold): Promise<unknown> | undefined {
    const { kind, namespace, body } = request
    // Spare kube-system. A delay there would cost a leader its Lease, which other faults already cover.
    if (!isLogged(kind) || namespace?.startsWith('kube-') || !this.#hasRace(site)) return undefined
    const random = this.#random
    const own = subjectOf(request)
    const subject = (random.int(2) === 0 && this.#rival.relativeOf(own, body)) || own
    const relative = this.#rival.relativeOf(subject, subject === own ? body : undefined)
    const steps = [
      this.#stepOf(pick(random, firstChanges), subject),
      this.#stepOf(pick(random, secondChanges), relative),
    ]
    // Sometimes depose the sender too. The next leader inherits the stale view, and does not know what its
    // predecessor has written.
    if (random.int(10) === 0) steps.push(() => this.#depose(process.name))
    const position = pick(random, [0, 1, 1, 2])
    const run = async (some: typeof steps): Promise<void> => {
      for (const step of some) await step()
    }
    this.#simulation.world.log('world', 'race', `${site} ${own.key} after step ${position}`)
    if (random.int(4) > 0) this.#hide(role, subject.kind)
    const response = hold(() => this.#delaying(run(steps.slice(0, position))))
    const finish = (): Promise<void> => run(steps.slice(position))
    this.#simulation.background('races', response.then(finish, finish))
    return response
  }

  #raceAtTarget(change: RivalChange, request: Request, hold: Hold): Promise<unknown> {
    this.#targetCounter = undefined
    const subject = subjectOf(request)
    return hold(() => this.#delaying(this.#rival.force(change, subject))).finally(() => {
      // After the faults, delete the replacement object. The users may have cleaned up already, and then
      // nobody else would delete it.
      if (change === 'replace' && !this.#options.faults.isActive('race'))
        this.#simulation.background('races', this.#rival.apply('delete', subject))
    })
  }

  /**
   * Awaits `work`, and records the wait as a delay, so that the invariants excuse the request's staleness.
   */
  async #delaying(work: Promise<void>): Promise<void> {
    const { nowMs } = this.#simulation.world
    await work
    this.#options.faults.noteDelaySince(nowMs)
  }

  #hasRace(site: string): boolean {
    const { faults } = this.#options
    noteRequest(site)
    if (!faults.isActive('race')) return false
    const ordinal = (this.#requestCounts.get(site) ?? 0) + 1
    this.#requestCounts.set(site, ordinal)
    const odds = this.#targetCounter === racesAt(site) ? Math.ceil(ordinal / 5) : ordinal
    return faults.occurs('race') && this.#random.int(odds) === 0
  }

  #stepOf(change: RivalChange | undefined, subject: RaceSubject | undefined): () => Promise<void> {
    return async () => {
      if (!change || !subject || !this.#options.faults.isActive('race')) return
      this.#simulation.world.log('world', 'race', `${change} ${subject.kind.kind} ${subject.key}`)
      await this.#rival.apply(change, subject)
    }
  }

  /** A component does nothing if all of its watches are late, so each period delays only a few kinds. */
  #stall(role: string, kind: Kind): void {
    const { faults, targetState } = this.#options
    if (!faults.isActive('stall')) return
    if (targetState && isStuckCounter(targetState.counter)) {
      if (targetState.counter.endsWith(` ${kind.resource}`) && this.#random.int(3) === 0)
        this.#hideFor(role, kind, longHiddenMs)
      return
    }
    const { nowMs, random } = this.#simulation.world
    const period = Math.floor(nowMs / stallMs)
    const percentile = random
      .fork(`${targetState?.attempt ?? 0} ${period} ${role} ${kind.storagePath}`)
      .int(100)
    if (faults.occurs('stall', percentile)) this.#hideFor(role, kind, (period + 1) * stallMs - nowMs)
  }

  #hide(role: string, kind: Kind): void {
    const { attempt = 0 } = this.#options.targetState ?? {}
    // A component does nothing if all of its watches are that late, so each attempt delays only a few kinds.
    const isLong =
      attempt % 2 === 1 &&
      this.#simulation.world.random.fork(`${attempt} ${role} ${kind.storagePath}`).int(3) === 0
    this.#hideFor(role, kind, isLong ? longHiddenMs : pick(this.#random, hiddenMs))
  }

  #hideFor(role: string, kind: Kind, durationMs: number): void {
    if (!this.#mayHide) return
    const { world } = this.#simulation
    this.#options.faults.noteDelay(durationMs)
    world.log('world', 'race', `the ${role} sees no change of ${kind.resource} for ${durationMs} ms`)
    if (durationMs > this.#hiddenLeftMs(role, kind))
      this.#hiddenUntilMs.set(`${role} ${kind.storagePath}`, world.nowMs + durationMs)
  }

  #hiddenLeftMs(role: string, { storagePath }: Kind): number {
    return (this.#hiddenUntilMs.get(`${role} ${storagePath}`) ?? 0) - this.#simulation.world.nowMs
  }

  async #holdWrite(
    write: ApiWrite,
    send: () => Promise<unknown>,
    meanwhile: () => Promise<unknown>,
  ): Promise<unknown> {
    const waiting = this.#beforeCommit
    if (!waiting) return meanwhile().then(send)
    const prefix = `/registry/${write.kind.storagePath}/${objectKey(write.namespace, write.name)}`
    const hold = async (): Promise<void> => {
      await meanwhile()
      if (write.options.fence && this.#random.int(3) === 0) await this.#depose(write.origin.process)
    }
    waiting.set(prefix, hold)
    try {
      return await send()
    } finally {
      if (waiting.get(prefix) === hold) waiting.delete(prefix)
    }
  }

  /**
   * If the process holds a Lease, stops, kills or pauses it, and waits until another process has taken over.
   */
  async #depose(name: string): Promise<void> {
    const { world, slots, roles } = this.#simulation
    const leaders = (): readonly string[] => roles.get('lease-holders')?.() ?? []
    const before = leaders()
    const slot = slots.get(name)
    const startMs = world.nowMs
    if (!before.includes(name) || !this.#options.faults.isActive('race')) return
    const how = pick(this.#random, ['stop', 'stop', 'kill', 'pause'] as const)
    world.log('world', 'race', `${how} ${name}`)
    const undo = how === 'pause' ? slot?.pause() : slot?.takeDown(how)
    while (leaders().every((each) => before.includes(each)) && world.nowMs < startMs + deposeWithinMs) {
      await this.#simulation.sleep(this.#options.faults.noteDelay(pollMs))
    }
    undo?.()
  }
}

/** The site of a request. The garbage collector has the same code for all kinds, so they count as one. */
function siteOf(
  author: string,
  verb: string,
  { kind, subresource }: Collection & { subresource?: string },
): string {
  const resource = author === accountOf(garbageCollectorName) ? 'objects' : kind.resource
  return `${author} ${verb} ${resource}${subresource ? `/${subresource}` : ''}`
}

/**
 * Whether the request is a live list, in which a controller lists one namespace to check its cache. An
 * informer's list has the component as its author, and does not count. The two controllers that list every
 * kind are left out, because each kind would need a targeted run of its own.
 */
function isLiveList({ author }: Sender, { namespace }: Collection): boolean {
  const listsAllKinds = [garbageCollectorName, 'namespace-controller'].map(accountOf).includes(author)
  return namespace !== undefined && author.endsWith('-controller') && !listsAllKinds
}

function subjectOf({ kind, namespace, name }: Request): RaceSubject {
  return { kind, key: objectKey(namespace, name) }
}

/**
 * Counts whether a guard took effect. Each site of a precondition or a live read is a coverage counter, so
 * that no such guard is overlooked.
 */
function count(counter: string, isReached: Promise<boolean>): void {
  void isReached.then((condition) => sometimesAt(counter, condition))
}
