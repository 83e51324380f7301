/**
 * API Priority and Fairness. Each request belongs to a priority level, which has its own seats, and to a
 * flow, which is queued fairly within the level. No client can starve other clients, nodes or the control
 * plane.
 *
 * A busy level borrows free seats up to its `upperSeats`, but never another level's `lowerSeats`. A lender
 * can use its own seats immediately, even while they are lent, so the total may briefly exceed the server's
 * limit.
 *
 * Source: Kubernetes docs, "API Priority and Fairness"; KEP-1040. Upstream reassigns seats every ten seconds;
 * Skedia does so on each request.
 */
import { tooManyRequests } from '../../../lib/api/meta/status.ts'
import type { Clock } from '../../../lib/platform/clock.ts'
import type { User } from '../../authn/user.ts'
import type { RequestInfo } from '../request-info.ts'
import type { FlowConfig, LevelConfig } from './flow-config.ts'
import { distinguisherOf, matchFlow } from './flow-match.ts'
import type { FlowObserver, LevelState, RejectReason } from './flow-metrics.ts'
import type { PacedRequest, Pacer } from './pacer.ts'
import { QueueSet, type QueuedRequest } from './queue-set.ts'
import { seatsOf, costOf } from './work-estimate.ts'

export interface SeatReservation {
  /** Call when the request ends, or when a watch has started. Idempotent. */
  release(): void
}

/** A request that has been assigned to a flow. */
export interface Classified {
  /** Response headers that identify the FlowSchema and priority level. */
  readonly headers: Readonly<Record<string, string>>
  /** Waits for seats, then for the pacer. @throws ApiError 429 */
  enter(signal: AbortSignal, request?: RequestDetails): Promise<SeatReservation>
}

interface RequestDetails {
  /** Distinguishes one user's programs, so that kubectl does not queue behind the same user's load test. */
  readonly userAgent?: string | undefined
  readonly bodyBytes?: number
  /** The longest time in a queue, if it is shorter than the server's limit. */
  readonly waitMsMax?: number
}

interface Ticket extends QueuedRequest {
  readonly schema: string
  readonly isReadOnly: boolean
  readonly start: (onEnd: (tookMs: number) => void) => void
}

interface Level {
  config: LevelConfig
  queues: QueueSet<Ticket> | undefined
  seatsInUse: number
  readonly advice: RetryAdvice
}

type QueueDecision = 'started' | 'waits' | RejectReason

export interface FlowControlOptions {
  readonly clock: Clock
  readonly observer: FlowObserver
  /** Without a pacer, only seats limit requests. */
  readonly pacer?: Pacer
  /** The current configuration. Returns the same object until it changes. */
  readonly config: () => FlowConfig
  /** Returns a resource's object count, or undefined if it is unknown. */
  readonly objectCount: (info: RequestInfo) => number | undefined
  /** The longest time in a queue. */
  readonly waitMsMax: number
}

const readVerbs = new Set(['get', 'list', 'watch', 'head', 'options'])
/** The verbs that event recorders use. Under overload, these requests are rejected first. */
const eventVerbs = new Set(['create', 'patch'])

/** Leases expire and nodes become NotReady if these levels fall behind. */
const heartbeatLevels = new Set(['leader-election', 'node-high'])
const heartbeatWeight = 8

export class FlowControl {
  readonly #options: FlowControlOptions
  readonly #levels = new Map<string, Level>()
  #config: FlowConfig | undefined

  constructor(options: FlowControlOptions) {
    this.#options = options
  }

  classify(info: RequestInfo, user: User): Classified {
    const config = this.#refresh()
    const flow = matchFlow(config.flows, info, user) ?? config.flows.at(-1)
    const level = this.#levels.get(flow?.level ?? '')
    if (!flow || !level) throw new Error('flow control has no catch-all level')
    const schema = flow.schema.metadata.name
    const objects = this.#options.objectCount(info)
    const ticket = {
      schema,
      flow: `${schema}\n${distinguisherOf(flow.schema, info, user)}`,
      isReadOnly: readVerbs.has(info.verb),
      seats: seatsOf(info, objects, level.config),
    }
    const headers: Record<string, string> = {}
    if (flow.schema.metadata.uid) headers['x-kubernetes-pf-flowschema-uid'] = flow.schema.metadata.uid
    if (level.config.uid) headers['x-kubernetes-pf-prioritylevel-uid'] = level.config.uid
    const isSheddable = info.resource === 'events' && eventVerbs.has(info.verb) && !level.config.isExempt
    return {
      headers,
      enter: (signal, { userAgent = '', bodyBytes = 0, waitMsMax = Infinity } = {}) =>
        this.#enter(level, ticket, {
          lane: schema,
          weight: heartbeatLevels.has(level.config.name) ? heartbeatWeight : 1,
          client: `${user.name}\n${userAgent}`,
          cost: costOf(info, objects, bodyBytes),
          waitMsMax: Math.min(waitMsMax, this.#options.waitMsMax),
          signal,
          isSheddable,
        }),
    }
  }

  /** The current state of each level. */
  describe(): readonly LevelState[] {
    return [...this.#levels.values()].map((level) => ({
      config: level.config,
      seatsInUse: level.seatsInUse,
      seatsNow: Math.min(
        level.config.upperSeats,
        Math.max(level.config.nominalSeats, this.#refresh().seats - this.#keptByOthers(level)),
      ),
      waiting: level.queues?.length ?? 0,
    }))
  }

  async #enter(
    level: Level,
    ticket: Omit<Ticket, 'start'>,
    request: PacedRequest & { readonly isSheddable: boolean },
  ): Promise<SeatReservation> {
    const { clock, observer, pacer } = this.#options
    const arrivedMs = clock.monotonicMs()
    const rejection = (reason: RejectReason): unknown => {
      const nowMs = clock.monotonicMs()
      observer.rejected(level.config.name, ticket, { reason, waitedMs: nowMs - arrivedMs })
      if (reason === 'cancelled') return request.signal.reason
      return tooManyRequests(request.isSheddable ? 1 : level.advice.refused(nowMs, level.config.nominalSeats))
    }
    if (request.isSheddable && pacer?.isOverloaded) throw rejection('concurrency-limit')
    const seats = await this.#reserveSeats(level, ticket, request)
    if (typeof seats === 'string') throw rejection(seats)
    if (!pacer) return seats
    const paced = await pacer.enter(request)
    if (typeof paced === 'string') {
      seats.release()
      throw rejection(paced)
    }
    return {
      release: () => {
        paced()
        seats.release()
      },
    }
  }

  async #reserveSeats(
    level: Level,
    ticket: Omit<Ticket, 'start'>,
    request: PacedRequest,
  ): Promise<SeatReservation | RejectReason> {
    const { clock, observer } = this.#options
    const arrivedMs = clock.monotonicMs()
    let reservation: SeatReservation | undefined
    let wake = () => {}
    const waiting: Ticket = {
      ...ticket,
      start: (onEnd: (tookMs: number) => void) => {
        const startedMs = clock.monotonicMs()
        observer.started(level.config.name, waiting, startedMs - arrivedMs)
        reservation = this.#reservationOf(level, waiting, { startedMs, onEnd })
        wake()
      },
    }
    let outcome: QueueDecision = request.signal.aborted ? 'cancelled' : this.#seat(level, waiting)
    if (outcome === 'waits')
      outcome = await this.#waitInQueue(request, (onTurn) => {
        wake = onTurn
      })
    if (reservation) return reservation
    level.queues?.remove(waiting)
    return outcome === 'started' ? 'cancelled' : outcome
  }

  /** Waits until the request is dispatched, times out or is cancelled. */
  #waitInQueue(
    { signal, waitMsMax }: PacedRequest,
    follow: (onTurn: () => void) => void,
  ): Promise<'started' | 'time-out' | 'cancelled'> {
    const { clock } = this.#options
    return new Promise((resolve) => {
      const finish = (how: 'started' | 'time-out' | 'cancelled') => {
        timer.cancel()
        signal.removeEventListener('abort', onAbort)
        resolve(how)
      }
      const onAbort = () => finish('cancelled')
      const timer = clock.setTimer(waitMsMax, () => finish('time-out'))
      signal.addEventListener('abort', onAbort, { once: true })
      follow(() => finish('started'))
    })
  }

  /** Starts, queues or rejects a request. */
  #seat(level: Level, ticket: Ticket): QueueDecision {
    const { queues, config } = level
    if (queues === undefined) {
      if (!config.isExempt && !this.#hasSeats(level, ticket.seats, 'borrow')) return 'concurrency-limit'
      this.#start(level, ticket, () => {})
      return 'started'
    }
    const length = queues.add(ticket)
    if (length === undefined) return 'queue-full'
    this.#options.observer.queued(config.name, ticket, length)
    let hasStarted = false
    this.#dispatch((started) => {
      hasStarted ||= started === ticket
    })
    return hasStarted ? 'started' : 'waits'
  }

  /** Starts all requests that fit: first within nominal seats, then with borrowed ones. */
  #dispatch(onStart: (ticket: Ticket) => void = () => {}): void {
    for (const from of ['own', 'borrow'] as const) {
      for (const level of this.#levels.values()) {
        for (let next = level.queues?.peek(); next; next = level.queues?.peek()) {
          if (!this.#hasSeats(level, next.seats, from)) break
          const served = level.queues?.take()
          if (!served) break
          this.#start(level, served.request, served.ended)
          onStart(served.request)
        }
      }
    }
  }

  #start(level: Level, ticket: Ticket, onEnd: (tookMs: number) => void): void {
    level.seatsInUse += ticket.seats
    ticket.start(onEnd)
  }

  #reservationOf(
    level: Level,
    ticket: Ticket,
    { startedMs, onEnd }: { readonly startedMs: number; readonly onEnd: (tookMs: number) => void },
  ): SeatReservation {
    let isOpen = true
    return {
      release: () => {
        if (!isOpen) return
        isOpen = false
        const tookMs = this.#options.clock.monotonicMs() - startedMs
        level.seatsInUse -= ticket.seats
        this.#options.observer.ended(level.config.name, ticket, tookMs)
        onEnd(tookMs)
        this.#removeDeletedLevels()
        this.#dispatch()
      },
    }
  }

  #hasSeats(level: Level, seats: number, from: 'own' | 'borrow'): boolean {
    const wanted = level.seatsInUse + seats
    if (wanted <= level.config.nominalSeats) return true
    if (from === 'own' || wanted > level.config.upperSeats) return false
    return wanted + this.#keptByOthers(level) <= this.#refresh().seats
  }

  /** The seats that `level` cannot borrow, because other levels are using them or never lend them. */
  #keptByOthers(level: Level): number {
    let kept = 0
    for (const other of this.#levels.values())
      if (other !== level) kept += Math.max(other.seatsInUse, other.config.lowerSeats)
    return kept
  }

  /** Applies configuration changes. */
  #refresh(): FlowConfig {
    const config = this.#options.config()
    if (config === this.#config) return config
    this.#config = config
    for (const [name, wanted] of config.levels) {
      const level = this.#levels.get(name)
      if (level) reconfigure(level, wanted)
      else this.#levels.set(name, newLevel(wanted))
    }
    this.#removeDeletedLevels()
    return config
  }

  /** A deleted level reserves no seats, and is removed when its last request ends. */
  #removeDeletedLevels(): void {
    for (const [name, level] of this.#levels) {
      if (this.#config?.levels.has(name)) continue
      level.config = { ...level.config, lowerSeats: 0 }
      if (level.seatsInUse === 0 && !level.queues?.length) this.#levels.delete(name)
    }
  }
}

function newLevel(config: LevelConfig): Level {
  const queues = config.queuing && new QueueSet<Ticket>(config.queuing)
  return { config, queues, seatsInUse: 0, advice: new RetryAdvice() }
}

/** Redistributes queued requests if the queuing parameters have changed. */
function reconfigure(level: Level, config: LevelConfig): void {
  const before = level.queues
  level.config = config
  if (JSON.stringify(before?.queuing) === JSON.stringify(config.queuing)) return
  // If queuing was turned off, keep the old queues for the requests in them.
  if (!config.queuing && before?.length) return
  level.queues = config.queuing && new QueueSet<Ticket>(config.queuing)
  for (const ticket of before?.drain() ?? []) level.queues?.add(ticket)
}

/** Seconds. */
const retryAfterMax = 8

/** Chooses `Retry-After`: one second, and longer while many requests are rejected, to spread out retries. */
class RetryAdvice {
  #seconds = 1
  #sinceMs = Number.NEGATIVE_INFINITY
  #refused = 0

  /**
   * Records a rejection. The delay doubles if rejections during the last delay exceeded the level's seats.
   */
  refused(nowMs: number, seats: number): number {
    const isOver = nowMs - this.#sinceMs >= this.#seconds * 1000
    if (isOver) {
      const isOverloaded = this.#refused > seats
      this.#seconds = isOverloaded
        ? Math.min(retryAfterMax, this.#seconds * 2)
        : Math.max(1, this.#seconds - 1)
      this.#sinceMs = nowMs
      this.#refused = 0
    }
    this.#refused += 1
    return this.#seconds
  }
}
