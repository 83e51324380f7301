/**
 * Fault injection inside a process: a platform that misbehaves on request, and the actions of the health
 * endpoint that control it. Enabled by `--fault-token-file`.
 *
 *     POST /cut      {only?: addresses}    its clients, and these servers (default: all)
 *     POST /heal
 *     POST /impair   FaultPortRequest      replaces all impairments → Hits
 *     POST /time                           → the process's wall clock
 *
 * A single link is impaired by the process that dials. A store member loses the frames on a link that is cut.
 * Other processes hold them back, as TCP does, so that old requests arrive late.
 */
import { trusted } from '../../api/meta/json.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Disk } from '../../platform/disk.ts'
import type { Platform } from '../../platform/platform.ts'
import { DelayLine } from './delay-line.ts'
import { impairedNetwork } from './impaired-network.ts'
import { type ActiveImpairment, actorsOf, type Impairment, parseImpairment } from './impairment.ts'
import { type LinkDirection, LinkGate } from './link-gate.ts'

export interface FaultPortRequest {
  /** By name, the `host:port` of each process that the receiver dials. */
  readonly peers: Readonly<Record<string, string>>
  readonly impairments: readonly ActiveImpairment[]
  /**
   * The receiving process's machine is cut off, so the process must not serve any client, even one without a
   * fault port.
   */
  readonly isIsolated?: boolean
  /** As for `POST /cut`, until the next request. */
  readonly isolation?: Isolation
}

/** By impairment id: the number of frames, syncs or clock readings that it affected before this request. */
type Hits = Readonly<Record<number, number>>

interface Isolation {
  readonly only?: readonly string[]
}

type Counted = ActiveImpairment & { hits: number }

/** A monotonic clock showed `shownMs` at `trueMs`, and has run at `rate` since. */
interface Drift {
  readonly clock: Clock
  trueMs: number
  shownMs: number
  rate: number
}

export class FaultPort<P extends Pick<Platform, 'clock' | 'disk' | 'network'> = Platform> {
  /** The wrapped platform. Processes other than members use only its network. */
  readonly platform: P
  readonly actions: ReadonlyMap<string, (request: unknown) => unknown>
  readonly #member: string | undefined
  readonly #clock: Clock
  readonly #gate: LinkGate
  /** Set between `POST /cut` and `POST /heal`. */
  #isolation: Isolation | undefined
  /** The isolation in the latest `POST /impair`. */
  #listedIsolation: Isolation | undefined
  /** The syncs that wait for a hung disk. */
  readonly #hung: (() => void)[] = []
  #peers: ReadonlyMap<string, unknown> = new Map()
  #impairments: readonly Counted[] = []
  /** One for each of the member's clocks. */
  readonly #drifts: Drift[] = []

  /** `member` is the name of a store member, and undefined for any other process. */
  constructor(platform: P, member?: string) {
    this.#member = member
    this.#clock = platform.clock
    this.#gate = new LinkGate(platform.clock, { isLossy: member !== undefined })
    const delayMsOf = (remote: string): number =>
      this.#applyHits((each) => this.#isOn(each, remote, 'out') && (each.kind === 'delay' ? each.delayMs : 0))
    this.platform = {
      ...platform,
      network: impairedNetwork(platform, this.#gate, delayMsOf),
      disk: this.#slowed(platform.disk),
      clock: this.#skewedWithPurposes(platform.clock),
    }
    this.actions = new Map<string, (request: unknown) => unknown>([
      ['cut', (request) => this.#switchLinks(trusted<Isolation | undefined>(request) ?? {})],
      ['heal', () => this.#switchLinks(undefined)],
      ['time', () => this.platform.clock.wallMs()],
      ['impair', (request) => this.#replace(request)],
    ])
  }

  #replace(request: unknown): Hits {
    const fields = new Map<string, unknown>(Object.entries(request ?? {}))
    const peers = new Map<string, unknown>(Object.entries(fields.get('peers') ?? {}))
    const given = fields.get('impairments')
    if (!Array.isArray(given)) throw new Error('an impair request needs {peers, impairments}')
    const hits: Hits = Object.fromEntries(this.#impairments.map(({ id, hits }) => [id, hits]))
    const member = this.#member
    // Validate only for a member, because only a member's port is documented for callers other than the
    // supervisor.
    const parse = (each: unknown) =>
      member ? parseImpairment(each, [...peers.keys()]) : trusted<ActiveImpairment>(each)
    this.#impairments = given
      .map((each): Counted => ({ ...parse(each), id: Number(each.id), hits: hits[each.id] ?? 0 }))
      .filter((impairment) => !member || actorsOf(impairment).includes(member))
    this.#peers = peers
    this.#listedIsolation = fields.get('isIsolated') ? { only: [] } : trusted(fields.get('isolation'))
    const drift = this.#impairments.findLast((each) => each.kind === 'clock-drift')
    for (const one of this.#drifts) {
      const trueMs = one.clock.monotonicMs()
      Object.assign(one, { trueMs, shownMs: shownAt(one, trueMs), rate: (drift?.ratePercent ?? 100) / 100 })
    }
    this.#switchLinks(this.#isolation)
    if (!this.#impairments.some(({ kind }) => kind === 'hung-disk'))
      for (const finish of this.#hung.splice(0)) finish()
    return hits
  }

  /** Sums `amountOf` over all impairments, and counts a hit for each that returns a number. */
  #applyHits(amountOf: (impairment: Counted) => number | false): number {
    let sum = 0
    for (const impairment of this.#impairments) {
      const amount = amountOf(impairment)
      if (amount === false) continue
      impairment.hits += 1
      sum += amount
    }
    return sum
  }

  #isOn(impairment: Impairment, remote: string, direction: LinkDirection): boolean {
    if (!('links' in impairment)) return false
    const isRemote = (name: string): boolean => this.#peers.get(name) === remote
    // A Raft member sends only on connections that it dialled, so both directions of such a connection belong
    // to the link from that member.
    return impairment.links.some(([from, to]) =>
      this.#member ? from === this.#member && isRemote(to) : isRemote(direction === 'in' ? from : to),
    )
  }

  #switchLinks(requested: Isolation | undefined): object {
    const cuts = this.#impairments.filter(({ kind }) => kind === 'cut')
    const isolation = requested ?? this.#listedIsolation
    this.#isolation = requested
    this.#gate.set((remote, direction) => {
      if (remote === undefined) return isolation !== undefined
      if (isolation && (isolation.only?.includes(remote) ?? true)) return true
      return cuts.some((cut) => this.#isOn(cut, remote, direction))
    })
    return {}
  }

  #slowed(disk: Disk): Disk {
    const line = new DelayLine(this.#clock)
    const delayOf = (each: Counted): number | false => each.kind === 'slow-disk' && each.delayMs
    return {
      ...disk,
      open: (path, options) => {
        const file = disk.open(path, options)
        return {
          path,
          write: (bytes, position) => file.write(bytes, position),
          sync: (done, how) =>
            file.sync((error) => {
              const finish = () => line.run(this.#applyHits(delayOf), () => done(error))
              if (this.#applyHits(({ kind }) => kind === 'hung-disk' && 1) > 0) this.#hung.push(finish)
              else finish()
            }, how),
          read: (position, length) => file.read(position, length),
          truncate: (sizeBytes) => file.truncate(sizeBytes),
          sizeBytes: () => file.sizeBytes(),
          close: () => file.close(),
        }
      },
    }
  }

  /**
   * Skews each of the clock's purposes separately. A simulation can skip idle time only if heartbeats stay on
   * their own clock.
   */
  #skewedWithPurposes(clock: Clock): Clock {
    if (clock.purposes === undefined) return this.#skewed(clock)
    const { exact, polling, liveness } = clock.purposes
    const purposes = {
      exact: this.#skewed(exact),
      polling: this.#skewed(polling),
      liveness: this.#skewed(liveness),
    }
    for (const one of Object.values(purposes)) Object.assign(one, { purposes })
    return purposes.exact
  }

  #skewed(clock: Clock): Clock {
    const drift: Drift = { clock, trueMs: 0, shownMs: 0, rate: 1 }
    this.#drifts.push(drift)
    const offsetOf = (each: Counted): number | false => each.kind === 'clock-jump' && each.offsetMs
    const isSkewed = (each: Counted): number | false =>
      (each.kind === 'clock-drift' || each.kind === 'clock-jump') && 0
    return {
      wallMs: () => clock.wallMs() + this.#applyHits(offsetOf),
      monotonicMs: () => shownAt(drift, clock.monotonicMs()),
      slowdown: () => clock.slowdown(),
      gcPauseMs: clock.gcPauseMs,
      setTimer: (delayMs, callback) => {
        // A member rarely reads the wall clock, so its timers count as evidence that it ran with a skewed
        // clock.
        this.#applyHits(isSkewed)
        return clock.setTimer(delayMs / drift.rate, callback)
      },
    }
  }
}

function shownAt(drift: Drift, trueMs: number): number {
  return drift.shownMs + (trueMs - drift.trueMs) * drift.rate
}
