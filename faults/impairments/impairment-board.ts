/**
 * Tracks a store's impairments and sends them to the members' fault ports. A member always gets its whole
 * list, so overlapping impairments do not undo each other. The list is resent while it is not empty, because
 * a restart loses it, and until it is acknowledged, because the member may be paused.
 */
import type { Clock, Timer } from '../../platform/clock.ts'
import type { Link } from '../links.ts'
import type { Undo } from '../target.ts'
import type { FaultPortRequest } from './fault-port.ts'
import {
  type ActiveImpairment,
  actorsOf,
  type Impairment,
  impairmentKinds,
  InvalidImpairment,
  parseImpairment,
  shareOf,
} from './impairment.ts'

interface BoardOptions {
  readonly clock: Clock
  readonly peers: FaultPortRequest['peers']
  /** The processes other than members whose links can be cut. */
  readonly others?: () => readonly string[]
  /** Called when `list` has changed, before any member is told. */
  readonly onChange?: () => void
  /** Resolves with the response body, or undefined on failure. Never rejects. */
  readonly send: (member: string, request: FaultPortRequest) => Promise<string | undefined>
}

interface Posted {
  readonly impairment: ActiveImpairment
  readonly expiry: Timer | undefined
  /** By member. */
  readonly hits: Map<string, number>
  isOver: boolean
}

const repeatMs = 200
const impairmentsMax = 64

export class ImpairmentBoard {
  readonly #options: BoardOptions
  readonly #posted = new Map<number, Posted>()
  /**
   * The last request to each member. Requests are serialized, so that an old list cannot overtake a new one.
   */
  readonly #requests = new Map<string, Promise<void>>()
  readonly #repeats = new Map<string, Timer>()
  #severed: ActiveImpairment = { kind: 'cut', links: [], id: 0 }
  #lastId = 0
  #isClosed = false

  constructor(options: BoardOptions) {
    this.#options = options
  }

  list(): readonly ActiveImpairment[] {
    return [...this.#posted.values()].filter(({ isOver }) => !isOver).map(({ impairment }) => impairment)
  }

  /**
   * Takes an `Impairment` or a `Partition`. Resolves when it is active on all reachable members.
   * @throws InvalidImpairment
   */
  async impair(given: unknown): Promise<ActiveImpairment> {
    const parsed = parseImpairment(given, Object.keys(this.#options.peers), this.#options.others?.())
    if (this.#posted.size >= impairmentsMax)
      throw new InvalidImpairment(
        'cannot impair the store',
        `${impairmentsMax} impairments are active; remove some first`,
      )
    this.#lastId += 1
    const impairment = { ...parsed, id: this.#lastId }
    const { id, forMs } = impairment
    const expiry =
      forMs === undefined ? undefined : this.#options.clock.setTimer(forMs, () => void this.clear([id]))
    this.#posted.set(id, { impairment, expiry, hits: new Map(), isOver: false })
    this.#options.onChange?.()
    await Promise.all(actorsOf(impairment).map((member) => this.#enqueue(member)))
    return impairment
  }

  /**
   * Removes the given impairments, by default all.
   * @returns how many frames, syncs and timers they affected
   */
  async clear(ids: readonly number[] = [...this.#posted.keys()]): Promise<number> {
    const ended = ids.flatMap((id) => this.#posted.get(id) ?? [])
    for (const posted of ended) {
      posted.isOver = true
      posted.expiry?.cancel()
    }
    this.#options.onChange?.()
    const members = new Set(ended.flatMap(({ impairment }) => actorsOf(impairment)))
    await Promise.all([...members].map((member) => this.#enqueue(member)))
    for (const { impairment } of ended) this.#posted.delete(impairment.id)
    return ended.flatMap(({ hits }) => [...hits.values()]).reduce((sum, count) => sum + count, 0)
  }

  /** Replaces the cuts that follow from the faults of machines. `list` and `clear` do not know those. */
  async sever(links: readonly Link[]): Promise<void> {
    const before = this.#severed
    this.#severed = { kind: 'cut', links, id: 0 }
    if (JSON.stringify(before) === JSON.stringify(this.#severed)) return
    const actors = new Set([before, this.#severed].flatMap(actorsOf))
    await Promise.all([...actors].map((actor) => this.#enqueue(actor)))
  }

  /** Stops sending. Members keep their current impairments. */
  close(): void {
    this.#isClosed = true
    for (const timer of this.#repeats.values()) timer.cancel()
    for (const { expiry } of this.#posted.values()) expiry?.cancel()
  }

  #enqueue(member: string): Promise<void> {
    const request = (this.#requests.get(member) ?? Promise.resolve()).then(() => this.#send(member))
    this.#requests.set(member, request)
    return request
  }

  async #send(member: string): Promise<void> {
    const { clock, peers, send } = this.#options
    this.#repeats.get(member)?.cancel()
    const impairments = [...this.list(), this.#severed]
      .filter((impairment) => actorsOf(impairment).includes(member))
      .map((one) => shareOf(one, member))
    const response = await send(member, { peers, impairments })
    for (const [id, count] of Object.entries(JSON.parse(response ?? '{}'))) {
      const hits = this.#posted.get(Number(id))?.hits
      hits?.set(member, Math.max(hits.get(member) ?? 0, Number(count)))
    }
    if (!this.#isClosed && (response === undefined || impairments.length > 0))
      this.#repeats.set(
        member,
        clock.setTimer(repeatMs, () => void this.#enqueue(member)),
      )
  }
}

/** Injects an impairment through a board, which may be that of another process. */
export async function impairThrough(
  board: {
    impair(impairment: Impairment): Promise<ActiveImpairment>
    clear(ids: readonly number[]): Promise<number>
  },
  impairment: Impairment,
): Promise<Undo | undefined> {
  if ('links' in impairment && impairment.links.length === 0) return undefined
  const { id } = await board.impair(impairment)
  return async () => {
    const hits = await board.clear([id])
    return hits > 0 ? `${hits} ${impairmentKinds[impairment.kind][0]}` : undefined
  }
}
