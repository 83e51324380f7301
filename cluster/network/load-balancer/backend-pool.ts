/** The load balancer's backends: their state, and the choice of one for each connection. */
import { type Address, formatAddress } from '../../../lib/platform/network.ts'
import { type BackendHealth, type HealthEvent, stepHealth } from './backend-health.ts'

/**
 * The health checks of a ready backend pause while there are no clients, so that an idle cluster stays idle.
 */
type Checks =
  | { readonly kind: 'running' }
  | { readonly kind: 'paused'; readonly resume: () => void; readonly result: PromiseWithResolvers<void> }
  /** The first check after a pause has not ended yet. */
  | { readonly kind: 'resuming'; readonly result: PromiseWithResolvers<void> }
  | { readonly kind: 'removed' }

export class BalancedServer {
  readonly address: Address
  readonly name: string
  /** A close function for each open connection. */
  readonly connections = new Set<() => void>()
  /** When the backend last sent anything to a client, on the monotonic clock. */
  lastDataMs = Number.NEGATIVE_INFINITY
  /** When a client last sent anything to the backend. */
  lastRequestMs = Number.NEGATIVE_INFINITY
  /** The latency of the last health check that passed. */
  lastCheckTookMs = 0
  /** The newest connection has had no response yet. */
  hasIgnoredConnection = false
  #health: BackendHealth = { kind: 'unknown' }
  #checks: Checks = { kind: 'running' }

  constructor(address: Address) {
    this.address = address
    this.name = formatAddress(address)
  }

  get health(): BackendHealth {
    return this.#health
  }

  get isRemoved(): boolean {
    return this.#checks.kind === 'removed'
  }

  /** Whether the health checks are paused, or have had no result since they were resumed. */
  get isOutdated(): boolean {
    return 'result' in this.#checks
  }

  record(event: HealthEvent): void {
    this.#health = stepHealth(this.#health, event)
    if (this.#checks.kind === 'resuming') this.#setChecks({ kind: 'running' })
  }

  /** Closes its connections, so that clients reconnect to another backend. */
  evict(): void {
    this.record({ kind: 'evicted' })
    this.#closeConnections()
  }

  /** Ends its health checks and connections. */
  remove(): void {
    this.#setChecks({ kind: 'removed' })
    this.#closeConnections()
  }

  /** Pauses the health checks. Resolves when `refresh` or `remove` ends the pause. */
  pause(): Promise<void> {
    return new Promise((resume) => {
      if (this.isRemoved) resume()
      else this.#setChecks({ kind: 'paused', resume, result: Promise.withResolvers<void>() })
    })
  }

  /** Resolves when `health` is current. If the health checks were paused, that takes one check. */
  async refresh(): Promise<void> {
    const checks = this.#checks
    if (checks.kind === 'paused') {
      this.#checks = { kind: 'resuming', result: checks.result }
      checks.resume()
    }
    if ('result' in checks) await checks.result.promise
  }

  /** Also resolves the promises of `pause` and `refresh` that wait for the previous state to end. */
  #setChecks(next: Checks): void {
    if (this.#checks.kind === 'paused') this.#checks.resume()
    if ('result' in this.#checks) this.#checks.result.resolve()
    this.#checks = next
  }

  #closeConnections(): void {
    for (const close of [...this.connections]) close()
    this.connections.clear()
  }
}

const order: Readonly<Record<BackendHealth['kind'], number>> = {
  ready: 0,
  unknown: 1,
  unready: 2,
  silent: 3,
  dead: 4,
}

export class BackendPool {
  backends: readonly BalancedServer[] = []
  readonly #preferredHost: string | undefined
  #turn = 0

  constructor(preferredHost?: string) {
    this.#preferredHost = preferredHost
  }

  /** Resolves when a backend is known to be ready, or else when the health of all backends is current. */
  refresh(): Promise<unknown> {
    const isReady = Promise.withResolvers<void>()
    const near = this.backends.filter(({ address }) => address.host === this.#preferredHost)
    const refreshed = this.backends.map(async (backend) => {
      await backend.refresh()
      const isPreferred = near.length === 0 || near.includes(backend)
      if (backend.health.kind === 'ready' && isPreferred) isReady.resolve()
    })
    return Promise.race([isReady.promise, Promise.all(refreshed)])
  }

  /**
   * The backends in order of preference: by state, then fewest connections, then round-robin. Dead backends
   * are still tried last, because they may have restarted since the last check.
   */
  candidates(): readonly BalancedServer[] {
    this.#turn += 1
    const distance = ({ address }: BalancedServer) => Number(address.host !== this.#preferredHost)
    const count = this.backends.length
    const turned = this.backends.map((_, index) => this.backends[(index + this.#turn) % count])
    return turned
      .filter((backend) => backend !== undefined)
      .sort(
        (one, other) =>
          order[one.health.kind] - order[other.health.kind] ||
          Number(one.isOutdated) - Number(other.isOutdated) ||
          distance(one) - distance(other) ||
          one.connections.size - other.connections.size,
      )
  }
}
