/** Flow control metrics, with upstream's names (k8s.io/apiserver/pkg/util/flowcontrol/metrics). */
import type { Clock } from '../../../lib/platform/clock.ts'
import type { Metrics } from '../../../lib/platform/metrics.ts'
import type { LevelConfig } from './flow-config.ts'

export type RejectReason = 'queue-full' | 'concurrency-limit' | 'time-out' | 'cancelled'

export interface ObservedRequest {
  readonly schema: string
  readonly seats: number
  readonly isReadOnly: boolean
}

/** Notified of each step of a request through a priority level. */
export interface FlowObserver {
  queued(level: string, request: ObservedRequest, queueLength: number): void
  started(level: string, request: ObservedRequest, waitedMs: number): void
  ended(level: string, request: ObservedRequest, tookMs: number): void
  rejected(
    level: string,
    request: ObservedRequest,
    rejection: { readonly reason: RejectReason; readonly waitedMs: number },
  ): void
}

export interface LevelState {
  readonly config: LevelConfig
  readonly seatsInUse: number
  /** The current limit, including seats that the level can borrow. */
  readonly seatsNow: number
  readonly waiting: number
}

const durationBuckets = [0, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30]
const commonLabels = ['priority_level', 'flow_schema']
/** The window of `apiserver_current_inflight_requests`. */
const peakMs = 1000

export function observeFlows(clock: Clock, metrics: Metrics): FlowObserver {
  const counter = (name: string, help: string, labels: readonly string[] = []) =>
    metrics.counter({ name: `apiserver_flowcontrol_${name}`, help, labels: [...commonLabels, ...labels] })
  const histogram = (
    name: string,
    help: string,
    buckets: readonly number[],
    labels: readonly string[] = [],
  ) =>
    metrics.histogram({
      name: `apiserver_flowcontrol_${name}`,
      help,
      buckets,
      labels: [...commonLabels, ...labels],
    })
  const dispatched = counter('dispatched_requests_total', 'Requests dispatched.')
  const rejected = counter('rejected_requests_total', 'Requests rejected, by reason.', ['reason'])
  const lengths = histogram(
    'request_queue_length_after_enqueue',
    'Queue length after a request was enqueued.',
    [0, 10, 25, 50, 100, 250, 500, 1000],
  )
  const waits = histogram(
    'request_wait_duration_seconds',
    'Time that requests spent in a queue.',
    durationBuckets,
    ['execute'],
  )
  const runs = histogram('request_execution_seconds', 'Execution time of requests.', durationBuckets, [
    'type',
  ])
  const seats = histogram('work_estimated_seats', 'Estimated seats per request.', [1, 2, 4, 10])
  const inFlight = { readOnly: new Peak(clock), mutating: new Peak(clock) }
  const current = metrics.gauge({
    name: 'apiserver_current_inflight_requests',
    help: 'Maximum number of requests in flight in the last second.',
    labels: ['request_kind'],
  })
  metrics.collect(() => {
    for (const [kind, peak] of Object.entries(inFlight)) current.set(peak.read(), { request_kind: kind })
  })
  const kindOf = ({ isReadOnly }: ObservedRequest) => (isReadOnly ? 'readOnly' : 'mutating')
  const labels = (level: string, { schema }: ObservedRequest) => ({
    priority_level: level,
    flow_schema: schema,
  })
  return {
    queued: (level, request, length) => lengths.observe(length, labels(level, request)),
    started: (level, request, waitedMs) => {
      inFlight[kindOf(request)].add(1)
      dispatched.add(1, labels(level, request))
      seats.observe(request.seats, labels(level, request))
      waits.observe(waitedMs / 1000, { ...labels(level, request), execute: 'true' })
    },
    ended: (level, request, tookMs) => {
      inFlight[kindOf(request)].add(-1)
      runs.observe(tookMs / 1000, { ...labels(level, request), type: 'regular' })
    },
    rejected: (level, request, { reason, waitedMs }) => {
      rejected.add(1, { ...labels(level, request), reason })
      waits.observe(waitedMs / 1000, { ...labels(level, request), execute: 'false' })
    },
  }
}

/** Exposes the seats of each level. */
export function exposeLevels(metrics: Metrics, flow: { describe(): readonly LevelState[] }): void {
  const gauge = (name: string, help: string) =>
    metrics.gauge({ name: `apiserver_flowcontrol_${name}`, help, labels: ['priority_level'] })
  const nominal = gauge('nominal_limit_seats', 'Nominal seats of the priority level.')
  const lower = gauge('lower_limit_seats', 'Seats that the priority level never lends.')
  const upper = gauge('upper_limit_seats', 'Maximum seats, including borrowed ones.')
  const currentLimit = gauge('current_limit_seats', 'Seats currently available to the priority level.')
  const inUse = gauge('current_executing_seats', 'Seats in use.')
  const waiting = gauge('current_inqueue_requests', 'Queued requests.')
  metrics.collect(() => {
    for (const { config, seatsInUse, seatsNow, waiting: queued } of flow.describe()) {
      const labels = { priority_level: config.name }
      nominal.set(config.nominalSeats, labels)
      lower.set(config.lowerSeats, labels)
      upper.set(config.upperSeats, labels)
      currentLimit.set(config.isExempt ? config.upperSeats : seatsNow, labels)
      inUse.set(seatsInUse, labels)
      waiting.set(queued, labels)
    }
  })
}

/** Tracks the maximum over the current and the previous one-second window. */
class Peak {
  readonly #clock: Clock
  #value = 0
  #highest = 0
  #highestBefore = 0
  #sinceMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(change: number): void {
    this.#advanceWindow()
    this.#value += change
    this.#highest = Math.max(this.#highest, this.#value)
  }

  read(): number {
    this.#advanceWindow()
    return Math.max(this.#highest, this.#highestBefore)
  }

  #advanceWindow(): void {
    const nowMs = this.#clock.monotonicMs()
    const passedMs = nowMs - this.#sinceMs
    if (passedMs < peakMs) return
    this.#highestBefore = passedMs < 2 * peakMs ? this.#highest : this.#value
    this.#highest = this.#value
    this.#sinceMs = nowMs
  }
}
