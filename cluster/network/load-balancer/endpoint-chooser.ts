/** Chooses among the endpoints of a published port: in turn, or by the client's session affinity. */
import type { Clock } from '../../../lib/platform/clock.ts'
import type { PublishedEndpoint, PublishedPort } from './published-ports.ts'
import type { SilentNodes } from './silent-nodes.ts'

/** The endpoint to which each client is bound. A key is `<id of the port> <client address>`. */
export type Affinities = readonly (readonly [string, PublishedEndpoint])[]

/** With more clients than this, the client that was seen least recently loses its affinity. */
const clientsMax = 4_096

export class EndpointChooser {
  readonly #clock: Clock
  readonly #nodes: SilentNodes
  readonly #onChange: () => void
  /** The round-robin position of each port. */
  readonly #turns = new WeakMap<PublishedPort, number>()
  /** The clients that have session affinity, with the least recently seen one first. */
  readonly #clients = new Map<string, { readonly endpoint: PublishedEndpoint; readonly usedMs: number }>()
  /**
   * Staggers the initial round-robin positions, so that a port whose definition was replaced does not always
   * start with its first endpoint.
   */
  #choices = 0

  /** `onChange` is called when a client gets another endpoint. */
  constructor(clock: Clock, nodes: SilentNodes, onChange: () => void) {
    this.#clock = clock
    this.#nodes = nodes
    this.#onChange = onChange
  }

  get affinities(): Affinities {
    return Array.from(this.#clients, ([key, { endpoint }]) => [key, endpoint])
  }

  /** Takes over the affinities that an earlier process saved. Each gets its whole timeout again. */
  adopt(affinities: Affinities): void {
    for (const [key, endpoint] of affinities)
      this.#clients.set(key, { endpoint, usedMs: this.#clock.monotonicMs() })
  }

  /** The endpoints for a new flow, in the order in which to try them. A hostPort prefers its oldest pod. */
  choose(port: PublishedPort, client: string): readonly PublishedEndpoint[] {
    const targets = this.#nodes.reachable(port.targets)
    const known = this.#clients.get(`${port.id} ${client}`)
    const isBound = known && this.#clock.monotonicMs() - known.usedMs < 1000 * (port.affinitySeconds ?? 0)
    const bound = isBound ? targets.findIndex((one) => isSame(one, known.endpoint)) : -1
    const turn = port.kind === 'HostPort' ? 0 : (this.#turns.get(port) ?? this.#choices++)
    if (bound < 0) this.#turns.set(port, turn + 1)
    // A node that was silent recently is `reachable` but not `preferred`. Its endpoints keep their bound
    // clients, but for other clients they are only a fallback.
    const preferred = this.#nodes.preferred(targets)
    const first = bound < 0 ? targets.findIndex((one) => one === preferred[turn % preferred.length]) : bound
    const order = [...targets.slice(first), ...targets.slice(0, first)]
    // Record the affinity now, because the client may open a second connection before this one is
    // established.
    if (order[0]) this.#bind(port, client, order[0])
    return order
  }

  /**
   * Moves a client away from an endpoint that did not accept its connection, and returns the next endpoint to
   * try. If another connection of the same client has already moved the client, returns the endpoint that it
   * moved to.
   */
  leave(
    port: PublishedPort,
    client: string,
    { from, to }: Record<'from' | 'to', PublishedEndpoint>,
  ): PublishedEndpoint {
    const bound = port.affinitySeconds && this.#clients.get(`${port.id} ${client}`)?.endpoint
    if (bound && !isSame(bound, from)) return bound
    this.#bind(port, client, to)
    return to
  }

  #bind({ id, affinitySeconds }: PublishedPort, client: string, endpoint: PublishedEndpoint): void {
    if (affinitySeconds === undefined) return
    const key = `${id} ${client}`
    const before = this.#clients.get(key)?.endpoint
    this.#clients.delete(key)
    this.#clients.set(key, { endpoint, usedMs: this.#clock.monotonicMs() })
    const [oldest = key] = this.#clients.keys()
    if (this.#clients.size > clientsMax) this.#clients.delete(oldest)
    if (before === undefined || !isSame(before, endpoint)) this.#onChange()
  }

  /** Whether an open UDP flow stays with its endpoint. */
  keeps(port: PublishedPort, endpoint: PublishedEndpoint): boolean {
    return this.#nodes.reachable(port.serving).some((one) => isSame(one, endpoint))
  }
}

function isSame(one: PublishedEndpoint, other: PublishedEndpoint): boolean {
  return one.ip === other.ip && one.port === other.port
}
