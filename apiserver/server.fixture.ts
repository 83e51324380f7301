/** Test fixture: API servers and clients in a simulation, backed by an in-memory store. */
import { parseJsonText, stringifyJson } from '../lib/api/meta/json-text.ts'
import { trusted } from '../lib/api/meta/json.ts'
import { type Metrics, silentMetrics } from '../lib/platform/metrics.ts'
import type { ByteSource, HttpClient, TlsIdentity } from '../lib/platform/network.ts'
import type { Platform } from '../lib/platform/platform.ts'
import { readAllText } from '../lib/platform/async/read-all.ts'
import { SimWorld, simIdentity, simTokenKey } from '../lib/platform/sim/index.ts'
import { MemoryStore } from './memory-store.fixture.ts'
import { type Apiserver, type ApiserverConfig, startApiserver } from './index.ts'

const decoder = new TextDecoder()
const ca = 'cluster-ca'

export interface TestResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly text: string
  // biome-ignore lint: tests inspect arbitrary responses
  readonly json: Body
}

/** A loosely typed JSON body in which every property is optional. */
export interface Body {
  readonly [field: string]: Body
}

export interface TestCallOptions {
  /** The API server to call. Default: `a1`. */
  readonly server?: string
  readonly user?: string
  readonly groups?: readonly string[]
  readonly headers?: Readonly<Record<string, string | readonly string[]>>
  /** The issuer of the client certificate. Default: the cluster CA. */
  readonly ca?: string
}

export class ServerWorld {
  readonly world: SimWorld
  readonly store: MemoryStore
  /** Set this before calling `start`. */
  serviceCidr = '10.96.0.0/16'
  metrics: Metrics = silentMetrics
  readonly #clients = new Map<string, HttpClient>()
  readonly #servers: Apiserver[] = []

  /** `world` can be the seed of a new one. */
  constructor(world: SimWorld | bigint, store = new MemoryStore()) {
    this.world = world instanceof SimWorld ? world : new SimWorld(world)
    this.store = store
  }

  get nowMs(): number {
    return this.world.nowMs
  }

  /** Starts an apiserver and waits until it is ready. */
  async start(name = 'a1', more: Partial<ApiserverConfig> = {}): Promise<this> {
    const server = await this.settle(this.launch(name, more))
    await this.world.runUntil(() => server.isReady(), 10_000)
    return this
  }

  /** Starts an API server without advancing the simulation. */
  async launch(name: string, more: Partial<ApiserverConfig> = {}): Promise<Apiserver> {
    const { platform } = this.world.startProcess({ name, machine: this.world.machine(name) })
    const server = await startApiserver(
      { ...platform, metrics: this.metrics },
      { ...this.configOf(name), ...more },
    )
    this.#servers.push(server)
    return server
  }

  configOf(name: string): ApiserverConfig {
    const key = simTokenKey('service accounts')
    return {
      name,
      bindAddresses: [{ host: name, port: 6443 }],
      advertiseAddress: { host: `10.0.0.${name.slice(1)}`, port: 6443 },
      tls: simIdentity(ca, `apiserver ${name}`),
      store: this.store,
      serviceAccountKey: { privateKey: key.privateKey, publicKeys: [key.publicKey] },
      serviceAccountIssuer: 'https://kubernetes.default.svc',
      kubeletClientTls: simIdentity(ca, 'kube-apiserver-kubelet-client', ['system:masters']),
      serviceCidr: this.serviceCidr,
      clusterDomain: 'cluster.local',
    }
  }

  /** Returns the platform of a simulated machine, for running test servers such as webhooks. */
  platformOn(machine: string): Platform {
    return this.world.startProcess({ name: machine, machine: this.world.machine(machine) }).platform
  }

  /** Issues a certificate from the cluster CA. */
  identity(commonName: string, organizations: readonly string[] = []): TlsIdentity {
    return simIdentity(ca, commonName, organizations)
  }

  /** Runs the simulation until the promise settles. */
  async settle<T>(promise: Promise<T>, timeoutMs = 120_000): Promise<T> {
    return await this.world.settle(promise, timeoutMs)
  }

  async close(): Promise<void> {
    for (const server of this.#servers) await this.settle(server.close())
  }

  /** Returns the response body as a stream, for watches. */
  async open(method: string, path: string, options: TestCallOptions = {}): Promise<ByteSource> {
    const response = await this.settle(
      this.#client(options).request({
        method,
        url: `https://${options.server ?? 'a1'}:6443${path}`,
        headers: options.headers ?? {},
      }),
    )
    return response.body
  }

  /** Requests a WebSocket upgrade. */
  upgrade(path: string): ReturnType<HttpClient['upgrade']> {
    const headers = { connection: 'Upgrade', upgrade: 'websocket' }
    return this.settle(this.#client({}).upgrade({ method: 'GET', url: `https://a1:6443${path}`, headers }))
  }

  /** Sends a request and reads the whole response. Objects are sent as JSON. */
  async call(
    method: string,
    path: string,
    body?: unknown,
    options: TestCallOptions = {},
  ): Promise<TestResponse> {
    return await this.settle(this.send(method, path, body, options))
  }

  /** Like `call`, but does not advance the simulation. */
  async send(
    method: string,
    path: string,
    body?: unknown,
    options: TestCallOptions = {},
  ): Promise<TestResponse> {
    const text = typeof body === 'string' ? body : stringifyJson(body)
    const response = await this.#client(options).request({
      method,
      url: `https://${options.server ?? 'a1'}:6443${path}`,
      headers: { 'content-type': 'application/json', ...options.headers },
      ...(body === undefined ? {} : { body: text }),
    })
    const received = await readAllText(response.body, { sizeBytesMax: Infinity })
    return { status: response.status, headers: response.headers, text: received, json: parse(received) }
  }

  #client(options: TestCallOptions): HttpClient {
    const user = options.user ?? 'kubernetes-admin'
    const groups = options.groups ?? (options.user === undefined ? ['system:masters'] : [])
    const issuer = options.ca ?? ca
    const key = `${issuer} ${user} ${groups.join(' ')}`
    const known = this.#clients.get(key)
    if (known) return known
    const { platform } = this.world.startProcess({
      name: `client ${this.#clients.size}`,
      machine: this.world.machine('client'),
    })
    const identity = user === '' ? {} : simIdentity(issuer, user, groups)
    const tls = { ...identity, certificateAuthority: ca }
    const client = platform.network.httpClient({ tls, connectTimeoutMs: 1000 })
    this.#clients.set(key, client)
    return client
  }
}

/** Reads and parses `count` watch events. */
export async function readWatchEvents(
  world: ServerWorld,
  body: ByteSource,
  count: number,
): Promise<readonly Body[]> {
  const events: Body[] = []
  let rest = ''
  while (events.length < count) {
    const chunk = await world.settle(body.read())
    if (!chunk) break
    rest += decoder.decode(chunk)
    const lines = rest.split('\n')
    rest = lines.pop() ?? ''
    events.push(...lines.map(parse))
  }
  return events
}

function parse(text: string): Body {
  try {
    return trusted(parseJsonText(text))
  } catch {
    return {}
  }
}
