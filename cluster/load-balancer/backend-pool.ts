/** The load balancer's backends: their state, and the choice of one for each connection. */
import { type Address, formatAddress } from '../../platform/network.ts'

/**
 * `unready`: it reports that it is not ready. `silent`: its health check is overdue. `dead`: it refuses
 * connections or is frozen.
 */
export type BackendState = 'unknown' | 'ready' | 'unready' | 'silent' | 'dead'

export class Backend {
  readonly address: Address
  readonly name: string
  /** A close function for each open connection. */
  readonly connections = new Set<() => void>()
  #state: BackendState = 'unknown'
  #reason = ''
  #isRemoved = false

  constructor(address: Address) {
    this.address = address
    this.name = formatAddress(address)
  }

  get state(): BackendState {
    return this.#state
  }

  get isRemoved(): boolean {
    return this.#isRemoved
  }

  get reason(): string {
    return this.#reason
  }

  /** Records the result of a health check. */
  markResponded(isReady: boolean): void {
    this.#state = isReady ? 'ready' : 'unready'
    this.#reason = ''
  }

  /** Existing connections stay open. */
  markSilent(): void {
    if (this.#state !== 'dead') this.#state = 'silent'
  }

  /** The port is closed, so the kernel has already closed its connections. */
  markGone(reason: string): void {
    this.#state = 'dead'
    this.#reason = reason
  }

  /** Closes its connections, so that clients reconnect to another backend. */
  markFrozen(reason: string): void {
    this.markGone(reason)
    this.drop()
  }

  /** Ends its health checks and connections. */
  remove(): void {
    this.#isRemoved = true
    this.drop()
  }

  /** Closes every connection to it. */
  drop(): void {
    for (const close of [...this.connections]) close()
    this.connections.clear()
  }
}

const order: Readonly<Record<BackendState, number>> = {
  ready: 0,
  unknown: 1,
  unready: 2,
  silent: 3,
  dead: 4,
}

export class BackendPool {
  backends: readonly Backend[] = []
  readonly #preferredHost: string | undefined
  #turn = 0

  constructor(preferredHost?: string) {
    this.#preferredHost = preferredHost
  }

  /**
   * The backends in order of preference: by state, then fewest connections, then round-robin. Dead ones are
   * still tried last, because they may have restarted since the last check.
   */
  candidates(): readonly Backend[] {
    this.#turn += 1
    const distance = ({ address }: Backend) => Number(address.host !== this.#preferredHost)
    const count = this.backends.length
    const turned = this.backends.map((_, index) => this.backends[(index + this.#turn) % count])
    return turned
      .filter((backend) => backend !== undefined)
      .sort(
        (one, other) =>
          order[one.state] - order[other.state] ||
          distance(one) - distance(other) ||
          one.connections.size - other.connections.size,
      )
  }
}
