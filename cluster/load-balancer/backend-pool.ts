/** The apiservers behind the front: what is known of each, and who gets the next connection. */
import { type Address, formatAddress } from '../../platform/network.ts'

/**
 * `unready`: it answers, and says that it is not ready. `silent`: it has not answered yet. `dead`: it refuses
 * connections, or has been silent for so long that it will not answer any more.
 */
export type BackendState = 'unknown' | 'ready' | 'unready' | 'silent' | 'dead'

export class Backend {
  readonly address: Address
  readonly name: string
  /** How to close each connection that goes to it. */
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

  /** What its health check said. */
  markAnswered(isReady: boolean): void {
    this.#state = isReady ? 'ready' : 'unready'
    this.#reason = ''
  }

  /** It takes its time. What it is doing goes on. */
  markSilent(): void {
    if (this.#state !== 'dead') this.#state = 'silent'
  }

  /** Nobody listens there. Connections that its process had are closed by the system. */
  markGone(reason: string): void {
    this.#state = 'dead'
    this.#reason = reason
  }

  /** It will not answer any more: its connections are closed, so that their clients turn to another. */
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
   * Whom to try, best first: ready ones by the number of their connections, equal ones in turn; then those
   * that may still answer. Dead ones come last: the health check may just not have seen them come back.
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
