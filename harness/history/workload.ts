/**
 * Clients that use a store and record a history, in virtual or real time.
 *
 * Every second client is pinned to one member, so that stale reads from any member are detected. A witness
 * watches all keys on each member. Together the witnesses capture the store's log, which has no gaps because
 * compaction never passes the most advanced witness.
 */
import { defined } from '../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { pick, type Random } from '../../lib/platform/random.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { type StoreClient, StoreError } from '../../store/client/index.ts'
import { type History, type OkOutcome, type ReadMode, type HistoryRequest, steps } from './history.ts'
import { type RecordedWatch, CallRecorder } from './recorder.ts'
import { StoreSession } from './store-session.ts'
import {
  type TrafficClient,
  allKeys,
  leasedKeys,
  listKeys,
  registerKeys,
  type TrafficKind,
  traffic,
  trafficKinds,
} from './traffic.ts'

interface WorkloadOptions {
  /** This clock timestamps the history, so no fault may affect it. */
  readonly clock: Clock
  readonly random: Random
  readonly members: readonly string[]
  /**
   * Creates a client, which the workload closes. With `member`, the client must use only that member, as
   * `createEtcdClient` with one endpoint does. The native client always finds the leader.
   */
  readonly connect: (client: { readonly name: string; readonly member: string | undefined }) => StoreClient
  readonly clients: number
  /** A client's mean pause between iterations, each of which averages 1.5 requests. */
  readonly pauseMs: number
  /** If set, iterations start at multiples of this time, so that clients race each other. */
  readonly burstMs?: number | undefined
  /** The clients act only in this period. Default: always. */
  readonly clientsFromMs?: number | undefined
  readonly clientsUntilMs?: number | undefined
  /** The prefix of all keys, under which the store must have no keys yet. Default `/check/`. */
  readonly prefix?: string
  /** Default: all. */
  readonly traffic?: readonly TrafficKind[]
  /** Interval between compactions of the whole store. Default: never. */
  readonly compactEveryMs?: number | undefined
  /**
   * Adds a read-only client for each member, which reads at this interval. The other clients would all be
   * blocked in writes on an isolated leader.
   */
  readonly readEveryMs?: number
  /** How those clients read. Default `linearizable`. */
  readonly reads?: ReadMode | undefined
  /** Whether other clients use the store. Default false. */
  readonly isShared?: boolean
  /** Per request. Default 1,000. */
  readonly timeoutMs?: number
}

interface FinishOptions {
  readonly timeoutMs: number
  readonly members?: readonly string[]
  /**
   * Called while a step of `finish` keeps failing. Once a violation is known, the step stops waiting, because
   * a member that has halted will not catch up.
   */
  readonly isViolated?: () => Promise<boolean>
}

interface Witness {
  readonly session: StoreSession
  revision: number
}

const retryMs = 50
const waitAfterViolationMsMax = 3_000
const pastRevisionsMax = 30

export class StoreWorkload {
  /** While this is set, the clients that write begin no further iteration. */
  isHeld = false
  readonly #options: WorkloadOptions
  readonly #recorder: CallRecorder
  readonly #sessions: StoreSession[] = []
  readonly #witnesses = new Map<string | undefined, Witness>()
  readonly #stalls: string[] = []
  readonly #errors: Error[] = []
  readonly #clients = new TaskGroup((error) => this.#errors.push(error))
  readonly #watchers = new TaskGroup((error) => this.#errors.push(error))
  /** 0 until the first response. */
  #startRevision = 0
  #compactRevision = 0
  #serial = 0

  constructor(options: WorkloadOptions) {
    this.#options = options
    this.#recorder = new CallRecorder(options.clock)
  }

  /** The clients start as soon as the store responds. */
  start(): void {
    const { members, clients, compactEveryMs, readEveryMs } = this.#options
    for (const member of members) this.addMember(member)
    this.#clients.run('start', async (signal) => {
      const session = this.#connect('admin', undefined)
      await this.#until(
        () => this.#findStart(session),
        () => signal.aborted,
      )
      for (let index = 0; index < clients; index += 1) {
        const member = index % 2 === 0 ? undefined : members[(index >> 1) % members.length]
        this.#clients.run('client', () => this.#act(this.#connect(`client${index + 1}`, member), signal))
      }
      if (readEveryMs !== undefined)
        for (const member of members)
          this.#clients.run('reader', () => this.#read(this.#connect('reader', member), readEveryMs, signal))
      if (compactEveryMs !== undefined) await this.#compact(session, compactEveryMs, signal)
    })
  }

  /** Adds a witness that watches through `member`. With undefined, the witness uses any member. */
  addMember(member: string | undefined): void {
    const witness: Witness = { session: this.#connect('witness', member), revision: 0 }
    this.#witnesses.set(member, witness)
    this.#watchers.run('witness', (signal) => this.#witness(witness, signal))
  }

  /** Sends and records one additional write through `member`. Undefined unless the write was acknowledged. */
  async writeAt(member: string, timeoutMs?: number): Promise<OkOutcome | undefined> {
    if (this.#startRevision === 0) return undefined
    const put = steps({ type: 'put', key: 'probe', value: `v${this.#nextSerial()}` })
    return this.#send(this.#sessionAt(member), put, timeoutMs)
  }

  /** Reads or writes the key of `writeAt` on a connection that is already open, without waiting. */
  startProbeAt(member: string, kind: 'read' | 'write'): void {
    this.#clients.run('probe', async () => {
      if (kind === 'write') await this.writeAt(member)
      else await this.#send(this.#sessionAt(member), steps({ type: 'get', key: 'probe' }))
    })
  }

  /** Sends a write that changes nothing, and so needs no record. The write still takes a Raft entry. */
  padLogAt(member: string): void {
    this.#clients.run('padding', async () => {
      try {
        await this.#sessionAt(member).send(steps({ type: 'delete', key: 'absent' }), {
          timeoutMs: this.#timeoutMs,
        })
      } catch (error) {
        if (!(error instanceof StoreError)) throw error
      }
    })
  }

  /** The history so far. Its lists keep growing until the workload is closed. */
  history(): History {
    const { operations, watches } = this.#recorder
    const isShared = this.#options.isShared ?? false
    return { operations, watches, startRevision: this.#startRevision, isShared, stalls: this.#stalls }
  }

  /**
   * Call this after the faults have ended. It stops the clients, waits for leases to expire, writes once
   * more, reads all keys from each of `members` (default: all), and closes. A step that exceeds `timeoutMs`
   * is recorded as a stall.
   */
  async finish(options: FinishOptions): Promise<History> {
    await this.#clients.close()
    try {
      await this.#settle(options.members ?? [...this.#witnesses.keys()], options)
    } finally {
      await this.close()
    }
    return this.history()
  }

  /** Idempotent. @throws any client error other than a store error */
  async close(): Promise<void> {
    const ending = [this.#clients.close(), this.#watchers.close()]
    await Promise.all([...ending, ...this.#sessions.splice(0).map((session) => session.close())])
    const [error] = this.#errors.splice(0)
    if (error) throw error
  }

  async #settle(members: readonly (string | undefined)[], options: FinishOptions): Promise<void> {
    const { clock } = this.#options
    const startMs = clock.monotonicMs()
    let { timeoutMs } = options
    const isLate = async (): Promise<boolean> => {
      if (await options.isViolated?.()) timeoutMs = Math.min(timeoutMs, waitAfterViolationMsMax)
      return clock.monotonicMs() > startMs + timeoutMs
    }
    const session = this.#connect('final', undefined)
    const expect = async (stall: string, attempt: () => unknown): Promise<boolean> => {
      const isDone = await this.#until(attempt, isLate)
      if (!isDone) this.#stalls.push(`${stall} within ${timeoutMs} ms after the last fault`)
      return isDone
    }
    const write = (): Promise<unknown> =>
      this.#send(session, steps({ type: 'put', key: 'end', value: `v${this.#nextSerial()}` }))
    if (!(await expect('no write succeeded', async () => (await this.#findStart(session)) && write()))) return
    await expect('the leases did not expire', async () => {
      const response = await this.#send(session, steps({ type: 'get', ...leasedKeys }))
      return response?.results[0]?.every(({ lease }) => lease === undefined)
    })
    for (const keys of [registerKeys, listKeys])
      await expect('no read succeeded', () => this.#send(session, steps({ type: 'get', ...keys })))
    if (!(await expect('the last write did not succeed', write))) return
    const { revision } = this.#recorder
    const everything: HistoryRequest = { type: 'local-read', get: { type: 'get', ...allKeys }, revision }
    for (const [name, witness] of this.#witnesses) {
      // Skip a witness whose endpoints have all been removed from the cluster, because it cannot find the
      // cluster any more.
      const endpoints = name === undefined ? this.#options.members : [name]
      if (!endpoints.some((each) => members.includes(each))) continue
      const member = name ?? 'any member'
      await expect(`${member} did not reach revision ${revision}`, () =>
        this.#send(witness.session, everything),
      )
      await expect(
        `the watch at ${member} did not reach revision ${revision}`,
        () => witness.revision >= revision,
      )
    }
  }

  async #findStart(session: StoreSession): Promise<boolean> {
    this.#startRevision ||=
      (await this.#send(session, steps({ type: 'get', ...registerKeys })))?.revision ?? 0
    return this.#startRevision > 0
  }

  async #act(session: StoreSession, signal: AbortSignal): Promise<void> {
    const { clock, pauseMs, traffic: kinds = trafficKinds } = this.#options
    const random = this.#options.random.fork(session.name)
    const lots = kinds.flatMap((kind) =>
      Array.from({ length: traffic[kind].weight }, () => traffic[kind].turn),
    )
    let watch: RecordedWatch | undefined
    const actor: TrafficClient = {
      random,
      send: (request) => this.#recorder.send(session, request, this.#timeoutMs),
      serial: () => this.#nextSerial(),
      pastRevision: () => this.#pastRevision(random),
      watch: (keys, startRevision) => {
        watch?.cancel()
        watch = this.#recorder.watch(session, { keys, startRevision })
        watch.ended.catch((error: Error) => this.#errors.push(error))
      },
    }
    const { burstMs, clientsFromMs = 0, clientsUntilMs = Infinity } = this.#options
    if (clientsFromMs > clock.monotonicMs()) await sleep(clock, clientsFromMs - clock.monotonicMs(), signal)
    while (!signal.aborted && clock.monotonicMs() < clientsUntilMs) {
      if (!this.isHeld) await pick(random, lots)(actor)
      if (random.int(16) === 0) watch?.requestProgress()
      const nextMs = clock.monotonicMs() + random.float() * 2 * pauseMs
      await sleep(clock, (burstMs ? Math.ceil(nextMs / burstMs) * burstMs : nextMs) - clock.monotonicMs())
    }
  }

  async #read(session: StoreSession, everyMs: number, signal: AbortSignal): Promise<void> {
    const request: HistoryRequest =
      this.#options.reads === 'serializable'
        ? { type: 'local-read', get: { type: 'get', key: `${registerKeys.key}0` } }
        : steps({ type: 'get', ...registerKeys, limit: 1 })
    while (!signal.aborted) {
      await this.#send(session, request)
      await sleep(this.#options.clock, everyMs)
    }
  }

  async #witness(witness: Witness, signal: AbortSignal): Promise<void> {
    await this.#until(
      () => this.#startRevision,
      () => signal.aborted,
    )
    let startRevision = this.#startRevision + 1
    while (!signal.aborted) {
      const watch = this.#recorder.watch(
        witness.session,
        { keys: allKeys, startRevision },
        ({ revision }) => {
          witness.revision = revision
        },
      )
      const error = await watch.ended
      startRevision = Math.max(startRevision, witness.revision + 1, (error?.revision ?? 0) + 1)
      await sleep(this.#options.clock, retryMs, signal)
    }
  }

  async #compact(session: StoreSession, everyMs: number, signal: AbortSignal): Promise<void> {
    const random = this.#options.random.fork('compaction')
    while (!signal.aborted) {
      await sleep(this.#options.clock, everyMs, signal)
      const witnessed = Math.max(...[...this.#witnesses.values()].map((witness) => witness.revision))
      const revision = witnessed - random.int(pastRevisionsMax)
      if (revision <= this.#compactRevision) continue
      this.#compactRevision = revision
      await this.#send(session, { type: 'compact', revision })
    }
  }

  #pastRevision(random: Random): number {
    const isAtEdge = this.#compactRevision > 0 && random.int(3) === 0
    const revision = isAtEdge
      ? this.#compactRevision + random.int(3) - 1
      : this.#recorder.revision - random.int(pastRevisionsMax)
    return Math.max(this.#startRevision, revision)
  }

  /** Repeats `attempt` until its result is truthy. Returns false if `shouldStop` becomes true first. */
  async #until(attempt: () => unknown, shouldStop: () => boolean | Promise<boolean>): Promise<boolean> {
    while (!(await attempt())) {
      if (await shouldStop()) return false
      await sleep(this.#options.clock, retryMs)
    }
    return true
  }

  async #send(
    session: StoreSession,
    request: HistoryRequest,
    timeoutMs = this.#timeoutMs,
  ): Promise<OkOutcome | undefined> {
    const outcome = await this.#recorder.send(session, request, timeoutMs)
    return outcome.type === 'ok' ? outcome : undefined
  }

  #connect(role: string, member: string | undefined): StoreSession {
    const { connect, prefix = '/check/' } = this.#options
    const name = member === undefined ? role : `${role}@${member}`
    const session = new StoreSession(connect({ name, member }), { name, prefix })
    this.#sessions.push(session)
    return session
  }

  #sessionAt(member: string): StoreSession {
    return defined(this.#witnesses.get(member), `the witness of ${member}`).session
  }

  #nextSerial(): number {
    this.#serial += 1
    return this.#serial
  }

  get #timeoutMs(): number {
    return this.#options.timeoutMs ?? 1_000
  }
}
