/**
 * A TCP load balancer for apiservers. It passes TLS through, so client certificates work. Each connection
 * goes to the ready backend with the fewest connections; see `backend-health.ts` for what makes a backend
 * ready. If no backend accepts a connection within `dialWindowMs`, the connection is closed.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep, withLivenessClock } from '../../../lib/platform/clock.ts'
import { deadlinesMs } from '../../../lib/platform/timeouts/liveness.ts'
import {
  type Address,
  type ByteConnection,
  formatAddress,
  type Listener,
  NetworkError,
  type TlsIdentity,
} from '../../../lib/platform/network.ts'
import { socketsAllowed } from '../../../lib/platform/connections/open-files.ts'
import type { Component, Platform } from '../../../lib/platform/platform.ts'
import { slowdownMax, stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { AdaptiveTimeout } from './adaptive-timeout.ts'
import { BalancedServer, BackendPool } from './backend-pool.ts'
import { watchBackend } from './backend-watch.ts'
import type { Activity } from './stopped-backend.ts'

export interface LoadBalancerConfig {
  readonly listen: Address
  readonly alsoListen?: readonly Address[]
  /** Ready backends on this host get all connections, so that the loss of another machine closes none. */
  readonly preferredHost?: string
  /** An inherited socket that already listens at `listen`. */
  readonly descriptor?: number | undefined
  /** The apiservers. */
  readonly backends: readonly Address[]
  /** Used only for health checks. */
  readonly tls: TlsIdentity
  /** Returns undefined for a backend whose process is on another host. */
  readonly activityOf?: (backend: Address) => Activity | undefined
}

export interface LoadBalancer extends Component {
  readonly listener: Listener
  /** Whether a backend is ready. */
  isReady(): boolean
  /** Closes the connections of backends that are no longer listed. */
  setBackends(addresses: readonly Address[]): void
  describe(): readonly { readonly backend: string; readonly state: string; readonly connections: number }[]
}

type LoadBalancerPlatform = Pick<Platform, 'clock' | 'files' | 'network' | 'log' | 'metrics'>

/** How long a new connection waits for a backend to accept it. */
export const dialWindowMs = 5_000
const retryMs = 25
/**
 * Health checks go on for this long after the last connection, so that the next connection need not wait for
 * a check.
 */
const lingerMs = 5_000
const refusalWarningEveryMs = 60_000

/** @throws NetworkError EADDRINUSE */
export async function startLoadBalancer(
  host: LoadBalancerPlatform,
  config: LoadBalancerConfig,
): Promise<LoadBalancer> {
  const platform = withLivenessClock(host)
  const tasks = new TaskGroup((error, name) => platform.log.warn(`load balancer: ${name} failed`, { error }))
  const pool = new BackendPool(config.preferredHost)
  const timeout = new AdaptiveTimeout()
  const connectTimeoutMs = stretchMs(deadlinesMs.request, slowdownMax)
  const newClient = () => platform.network.httpClient({ tls: config.tls, connectTimeoutMs })
  const connections = platform.metrics.counter({
    name: 'skedia_front_connections_total',
    help: 'Connections passed to each apiserver.',
    labels: ['backend'],
  })
  const clients = new Clients(
    platform,
    socketsAllowed((path) => platform.files.readText(path)),
  )
  const [listener, ...others] = await listenAll(platform, config, (client) => {
    if (!clients.admit()) return client.cancel()
    tasks.run('connection', async (signal) => {
      const backend = await proxyConnection(platform, pool, client, signal).finally(() => clients.leave())
      if (backend) connections.add(1, { backend: backend.name })
    })
  })
  const add = (address: Address): BalancedServer => {
    const backend = new BalancedServer(address)
    const watch = {
      backend,
      pool,
      newClient,
      timeout,
      hasClients: () => clients.isRecent,
      activity: () => config.activityOf?.(address),
    }
    tasks.run(`watch of ${backend.name}`, (signal) => watchBackend(platform, watch, signal))
    return backend
  }
  const setBackends = (addresses: readonly Address[]) => {
    const before = pool.backends
    pool.backends = addresses.map(
      (address) => before.find(({ name }) => name === formatAddress(address)) ?? add(address),
    )
    for (const backend of before) if (!pool.backends.includes(backend)) backend.remove()
  }
  setBackends(config.backends)
  platform.log.info('load balancer is listening', { address: formatAddress(listener.address) })
  return {
    listener,
    setBackends,
    isReady: () => pool.backends.some((backend) => backend.health.kind === 'ready'),
    describe: () =>
      pool.backends.map((backend) => ({
        backend: backend.name,
        state: backend.health.kind,
        connections: backend.connections.size,
      })),
    close: async () => {
      await Promise.all([listener, ...others].map((one) => one.close()))
      for (const backend of pool.backends) backend.remove()
      await tasks.close()
    },
  }
}

/**
 * Counts the client connections, and limits them. The load balancer runs in the supervisor, which needs file
 * descriptors to restart processes and to answer `skedia status`.
 */
class Clients {
  readonly #platform: LoadBalancerPlatform
  readonly #countMax: number
  #count = 0
  #leftMs: number
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(platform: LoadBalancerPlatform, socketsMax: number) {
    this.#platform = platform
    // Each client takes two sockets: its own, and one to its backend.
    this.#countMax = Math.floor(socketsMax / 2)
    this.#leftMs = platform.clock.monotonicMs()
  }

  /** Whether a client is connected, or was within `lingerMs`. */
  get isRecent(): boolean {
    return this.#count > 0 || this.#platform.clock.monotonicMs() - this.#leftMs < lingerMs
  }

  /** Counts a new client. Returns false if too many are connected already. */
  admit(): boolean {
    const { clock, log } = this.#platform
    if (this.#count < this.#countMax) {
      this.#count += 1
      return true
    }
    if (clock.monotonicMs() - this.#warnedMs >= refusalWarningEveryMs) {
      this.#warnedMs = clock.monotonicMs()
      log.warn(
        `the load balancer refuses new connections because ${this.#count} are open; close idle ones, or raise ulimit -n and restart`,
      )
    }
    return false
  }

  leave(): void {
    this.#count -= 1
    this.#leftMs = this.#platform.clock.monotonicMs()
  }
}

/** Proxies one connection until it closes, and returns its backend. */
async function proxyConnection(
  platform: LoadBalancerPlatform,
  pool: BackendPool,
  client: ByteConnection,
  signal: AbortSignal,
): Promise<BalancedServer | undefined> {
  await pool.refresh()
  const dialled = await dial(platform, pool, signal)
  if (dialled === undefined) {
    client.cancel()
    return undefined
  }
  const { backend, upstream } = dialled
  const close = () => {
    client.cancel()
    upstream.cancel()
  }
  backend.connections.add(close)
  signal.addEventListener('abort', close, { once: true })
  let isNew = true
  backend.hasIgnoredConnection = true
  const onData = () => {
    backend.lastDataMs = platform.clock.monotonicMs()
    if (isNew) backend.hasIgnoredConnection = false
    isNew = false
  }
  const onRequest = () => {
    backend.lastRequestMs = platform.clock.monotonicMs()
  }
  try {
    await Promise.all([copy(client, upstream, close, onRequest), copy(upstream, client, close, onData)])
  } finally {
    signal.removeEventListener('abort', close)
    backend.connections.delete(close)
    close()
  }
  return backend
}

async function dial(
  platform: LoadBalancerPlatform,
  pool: BackendPool,
  signal: AbortSignal,
): Promise<{ backend: BalancedServer; upstream: ByteConnection } | undefined> {
  const slowdown = platform.clock.slowdown()
  const deadlineMs = platform.clock.monotonicMs() + stretchMs(dialWindowMs, slowdown)
  while (!signal.aborted && platform.clock.monotonicMs() < deadlineMs) {
    for (const backend of pool.candidates()) {
      const startMs = platform.clock.monotonicMs()
      try {
        const upstream = await platform.network.dialBytes({
          address: backend.address,
          timeoutMs: stretchMs(deadlinesMs.ping, slowdown),
          signal,
        })
        return { backend, upstream }
      } catch (error) {
        if (error instanceof NetworkError && error.code === 'ETIMEDOUT')
          backend.record({ kind: 'overdue', startMs })
        else backend.record({ kind: 'refused', startMs, reason: messageOf(error) })
      }
    }
    try {
      await sleep(platform.clock, stretchMs(retryMs, slowdown), signal)
    } catch {
      return undefined // the load balancer is closing
    }
  }
  return undefined
}

/** Copies one direction until it ends. After an error, `onError` must close both connections. */
export async function copy(
  from: ByteConnection,
  to: ByteConnection,
  onError: () => void,
  onData?: () => void,
): Promise<void> {
  try {
    for (let chunk = await from.read(); chunk !== undefined; chunk = await from.read()) {
      onData?.()
      await to.write(chunk)
    }
    to.end()
  } catch {
    onError() // one side was reset or closed
  }
}

async function listenAll(
  { network }: LoadBalancerPlatform,
  { listen, descriptor, alsoListen = [] }: LoadBalancerConfig,
  onConnection: (client: ByteConnection) => void,
): Promise<readonly [Listener, ...Listener[]]> {
  const listeners: [Listener, ...Listener[]] = [
    await network.listenBytes({ address: listen, descriptor, onConnection }),
  ]
  try {
    for (const address of alsoListen) listeners.push(await network.listenBytes({ address, onConnection }))
    return listeners
  } catch (error) {
    await Promise.all(listeners.map((listener) => listener.close()))
    throw error
  }
}
