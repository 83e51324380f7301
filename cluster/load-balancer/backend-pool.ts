/** The load balancer's backends: their state, and the choice of one for each connection. */
import { type Deferred, deferred } from '../../platform/deferred.ts'
import { type Address, formatAddress } from '../../platform/network.ts'

/**
 * `unready`: it reports that it is not ready. `silent`: its health check is overdue. `dead`: it refuses
 * connections or has lost them for another failure.
 */
export type BackendState = 'unknown' | 'ready' | 'unready' | 'silent' | 'dead'

export class Backend {
  readonly address: Address
  readonly name: string
  /** A close function for each open connection. */
  readonly connections = new Set<() => void>()
  /** When it last sent anything to a client. All times are on the monotonic clock. */
  lastDataMs = Number.NEGATIVE_INFINITY
  lastReadyMs = Number.NEGATIVE_INFINITY
  /** Set while every health check passes in time. */
  readySinceMs: number | undefined
  /** Set while none does. */
  failingSinceMs: number | undefined
  /** The newest connection has had no response yet. */
  hasIgnoredConnection = false
  #state: BackendState = 'unknown'
  #reason = ''
  #isRemoved = false
  /** Set while the health checks are paused. */
  #resume: (() => void) | undefined
  /** Set from the start of a pause until the first result after it. */
  #result: Deferred<void> | undefined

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
    this.#mark(isReady ? 'ready' : 'unready', '')
  }

  /** Existing connections stay open. */
  markSilent(): void {
    this.#mark(this.#state === 'dead' || this.#state === 'unready' ? this.#state : 'silent', this.#reason)
  }

  /** The port is closed, so the kernel has already closed its connections. */
  markGone(reason: string): void {
    this.#mark('dead', reason)
  }

  /** Closes its connections, so that clients reconnect to another backend. */
  evict(): void {
    if (this.#state === 'silent') this.markGone('it does not respond')
    this.drop()
  }

  /** Ends its health checks and connections. */
  remove(): void {
    this.#isRemoved = true
    this.#resume?.()
    this.#result?.resolve()
    this.drop()
  }

  /** Closes every connection to it. */
  drop(): void {
    for (const close of [...this.connections]) close()
    this.connections.clear()
  }

  /** Resolves when the health checks must go on. */
  pause(): Promise<void> {
    this.#result = deferred()
    return new Promise((resolve) => {
      this.#resume = resolve
    })
  }

  /** Whether the state is from before a pause. */
  get isOutdated(): boolean {
    return this.#result !== undefined
  }

  /** Resolves when the state is current, which after a pause takes one health check. */
  async refresh(): Promise<void> {
    this.#resume?.()
    this.#resume = undefined
    await this.#result?.promise
  }

  #mark(state: BackendState, reason: string): void {
    this.#state = state
    this.#reason = reason
    this.#result?.resolve()
    this.#result = undefined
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

  /** Resolves when a backend is known to be ready, or else when all states are current. */
  refresh(): Promise<unknown> {
    const isReady = deferred<void>()
    const near = this.backends.filter(({ address }) => address.host === this.#preferredHost)
    const refreshed = this.backends.map(async (backend) => {
      await backend.refresh()
      const isPreferred = near.length === 0 || near.includes(backend)
      if (backend.state === 'ready' && isPreferred) isReady.resolve()
    })
    return Promise.race([isReady.promise, Promise.all(refreshed)])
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
          Number(one.isOutdated) - Number(other.isOutdated) ||
          distance(one) - distance(other) ||
          one.connections.size - other.connections.size,
      )
  }
}
