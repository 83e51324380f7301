/**
 * Fault injection inside a store member: a platform that misbehaves on request, and the health endpoint
 * actions that control it. Enabled by `--fault-token-file`.
 *
 *     POST /cut, /heal                     all connections, including clients'
 *     POST /impair   FaultPortRequest      replaces all impairments → Hits
 *     POST /time                           → the member's wall clock
 *
 * Raft sends only on connections that it dialed, so impairing those affects exactly one direction.
 */
import type { Clock } from '../../platform/clock.ts'
import type { Disk } from '../../platform/disk.ts'
import { type FrameConnection, formatAddress, type Network } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { DelayLine } from './delay-line.ts'
import { type ActiveImpairment, actorsOf, parseImpairment } from './impairment.ts'
import { createSilentNetwork, type SilentNetwork } from './silent-network.ts'

export interface FaultPortRequest {
  /** Each member's `host:port` for peers, by its name. */
  readonly peers: Readonly<Record<string, string>>
  readonly impairments: readonly ActiveImpairment[]
}

/** By impairment id: the number of frames, syncs or clock readings that it affected before this request. */
type Hits = Readonly<Record<number, number>>

/** The handler of one `POST /<action>`. */
export type PortAction = (request: unknown) => unknown

type Counted = ActiveImpairment & { hits: number }

export class FaultPort {
  /** The wrapped platform that the member runs on. */
  readonly platform: Platform
  readonly actions: ReadonlyMap<string, PortAction>
  readonly #name: string
  readonly #clock: Clock
  /** By the address that was dialled. */
  readonly #links = new Map<string, SilentNetwork>()
  /** The syncs that wait for a hung disk. */
  readonly #hung: (() => void)[] = []
  #peers: ReadonlyMap<string, unknown> = new Map()
  #impairments: readonly Counted[] = []
  /** The member's monotonic clock read `shownMs` at `trueMs`, and has run at `rate` since. */
  #drift = { trueMs: 0, shownMs: 0, rate: 1 }

  constructor(name: string, platform: Platform) {
    this.#name = name
    this.#clock = platform.clock
    const all = createSilentNetwork(
      { ...platform.network, dialFrames: (options) => this.#dial(platform.network, options) },
      platform.clock,
    )
    this.platform = {
      ...platform,
      network: all.network,
      disk: this.#slowed(platform.disk),
      clock: this.#skewed(platform.clock),
    }
    this.actions = new Map<string, PortAction>([
      ['cut', () => all.cut()],
      ['heal', () => all.heal()],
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
    this.#impairments = given
      .map(
        (each): Counted => ({
          ...parseImpairment(each, [...peers.keys()]),
          id: Number(each.id),
          hits: hits[each.id] ?? 0,
        }),
      )
      .filter((impairment) => actorsOf(impairment).includes(this.#name))
    this.#peers = peers
    const trueMs = this.#clock.monotonicMs()
    const drift = this.#impairments.findLast((each) => each.kind === 'clock-drift')
    this.#drift = { trueMs, shownMs: this.#shownAt(trueMs), rate: (drift?.ratePercent ?? 100) / 100 }
    for (const [address, link] of this.#links) this.#switch(address, link)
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

  #isOn(impairment: Counted, address: string): boolean {
    return (
      'links' in impairment &&
      impairment.links.some(([from, to]) => from === this.#name && this.#peers.get(to) === address)
    )
  }

  #switch(address: string, link: SilentNetwork): void {
    if (this.#impairments.some((each) => each.kind === 'cut' && this.#isOn(each, address))) link.cut()
    else link.heal()
  }

  async #dial(network: Network, options: Parameters<Network['dialFrames']>[0]): Promise<FrameConnection> {
    const address = formatAddress(options.address)
    const link = this.#links.get(address) ?? createSilentNetwork(network, this.#clock)
    this.#links.set(address, link)
    this.#switch(address, link)
    const delayOf = (each: Counted): number | false =>
      this.#isOn(each, address) && (each.kind === 'delay' ? each.delayMs : 0)
    if (link.isCut()) this.#applyHits(delayOf)
    return delayed(await link.network.dialFrames(options), new DelayLine(this.#clock), () =>
      this.#applyHits(delayOf),
    )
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

  #skewed(clock: Clock): Clock {
    const offsetOf = (each: Counted): number | false => each.kind === 'clock-jump' && each.offsetMs
    const isSkewed = (each: Counted): number | false =>
      (each.kind === 'clock-drift' || each.kind === 'clock-jump') && 0
    return {
      wallMs: () => clock.wallMs() + this.#applyHits(offsetOf),
      monotonicMs: () => this.#shownAt(clock.monotonicMs()),
      slowdown: () => clock.slowdown(),
      setTimer: (delayMs, callback) => {
        // A member rarely reads the wall clock, so its timers count as evidence that it ran with a skewed
        // one.
        this.#applyHits(isSkewed)
        return clock.setTimer(delayMs / this.#drift.rate, callback)
      },
    }
  }

  #shownAt(trueMs: number): number {
    return this.#drift.shownMs + (trueMs - this.#drift.trueMs) * this.#drift.rate
  }
}

/** Delayed frames count as buffered, so the sender's backpressure bounds them. */
function delayed(inner: FrameConnection, line: DelayLine, delayMs: () => number): FrameConnection {
  let waitingBytes = 0
  const outer: FrameConnection = {
    peer: inner.peer,
    remote: inner.remote,
    onFrame: () => {},
    onClose: () => {},
    send: (frame) => {
      waitingBytes += frame.length
      line.run(delayMs(), () => {
        waitingBytes -= frame.length
        inner.send(frame)
      })
    },
    bufferedBytes: () => waitingBytes + inner.bufferedBytes(),
    close: () => inner.close(),
  }
  inner.onFrame = (frame) => outer.onFrame(frame)
  inner.onClose = (reason) => outer.onClose(reason)
  return outer
}
