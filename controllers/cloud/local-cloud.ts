/**
 * The cloud provider for clusters whose nodes are network namespaces on one bridge.
 *
 *     a client on the host ──▶ 10.64.128.1 ──route──▶ a node ──▶ its Service rules ──▶ a pod
 *
 * A load balancer is an address in the bridge's subnet with a multipath route to the nodes. Allocated
 * addresses are stored only in the Services' status. With `externalTrafficPolicy: Local`, a node receives
 * traffic while its health check port reports endpoints.
 *
 * Without a bridge (simulated pods, or rootless), addresses are allocated but the host cannot reach them.
 *
 * Only a standalone controller-manager makes these routes. `skedia up` sets `hasFront`, because a route knows
 * nothing of connections; see `cluster/network/load-balancer/balancer-addresses.ts`.
 */
import {
  formatIpAddress,
  type IpBlock,
  isInBlock,
  parseIpAddress,
  parseIpBlock,
  sizeOfBlock,
} from '../../lib/api/meta/ip-address.ts'
import type { Node, Service, Unsaved } from '../../lib/api/persisted.ts'
import type { LoadBalancerStatus } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ControllerSetup } from '../framework/controller.ts'
import type { CloudProvider, Instances, LoadBalancers, CloudRoute, CloudRoutes } from './provider.ts'

export interface LocalCloudConfig {
  /** Addresses for load balancers, such as 10.64.128.0/17. */
  readonly balancerRange: string
  /** If undefined, no routes are created. */
  readonly bridge?: string | undefined
  /** Set if `skedia front` serves the load balancers' addresses, which then get no routes. */
  readonly hasFront?: boolean
  /** A node's network namespace is named by this prefix and the node's name. */
  readonly namespacePrefix?: string | undefined
}

type LocalPlatform = Pick<Platform, 'clock' | 'files' | 'network' | 'log' | 'processes'>

const timeoutMs = 10_000
const healthPeriodMs = 1_000
const healthTimeoutMs = 500
const proxyHealthPort = 10_256

/** @throws RangeError if the range is invalid */
export function createLocalCloud(platform: LocalPlatform, config: LocalCloudConfig): CloudProvider {
  const range = parseIpBlock(config.balancerRange)
  if (range === undefined) throw new RangeError(`${config.balancerRange} is not a valid CIDR`)
  const { bridge, namespacePrefix } = config
  return {
    name: 'local',
    loadBalancers: new LocalBalancers(platform, range, config.hasFront ? undefined : bridge),
    ...(bridge === undefined ? {} : { routes: localRoutes(platform.processes, bridge) }),
    ...(namespacePrefix === undefined ? {} : { instances: localInstances(platform, namespacePrefix) }),
  }
}

/**
 * Returns the requested address, the Service's current address, or the lowest free one. Pure.
 * @throws Error
 */
export function chooseBalancerAddress(
  range: IpBlock,
  service: Service,
  all: readonly Unsaved<Service>[],
): string {
  const taken = new Set(
    all.filter((other) => other.metadata.uid !== service.metadata.uid).flatMap(addressesOf),
  )
  const isFree = (text: string) => {
    const address = parseIpAddress(text)
    return address !== undefined && isInBlock(range, address) && !taken.has(text)
  }
  const requested = service.spec.loadBalancerIP ?? ''
  if (requested !== '') {
    if (isFree(requested)) return requested
    throw new Error(`${requested} is in use or outside this cluster's load balancer range`)
  }
  const own = addressesOf(service).find(isFree)
  if (own !== undefined) return own
  // Skip the network and broadcast addresses.
  for (let at = 1n; at < sizeOfBlock(range) - 1n; at += 1n) {
    const text = formatIpAddress({ family: range.family, value: range.first + at })
    if (!taken.has(text)) return text
  }
  throw new Error('all load balancer addresses are in use')
}

function addressesOf({ status }: Unsaved<Service>): readonly string[] {
  return (status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip).filter(isDefined)
}

interface Balancer {
  readonly address: string
  readonly nodes: readonly string[]
  readonly healthPort: number | undefined
}

class LocalBalancers implements LoadBalancers {
  readonly #platform: LocalPlatform
  readonly #range: IpBlock
  readonly #bridge: string | undefined
  readonly #balancers = new Map<string, Balancer>()
  /** The last route applied, by address. */
  readonly #routed = new Map<string, string>()
  /** Addresses that were allocated but may not be in a Service's status yet. */
  readonly #pending = new Map<string, string>()
  #silentNodes: readonly string[] = []

  constructor(platform: LocalPlatform, range: IpBlock, bridge: string | undefined) {
    this.#platform = platform
    this.#range = range
    this.#bridge = bridge
  }

  initialize(setup: ControllerSetup): void {
    for (const known of [this.#balancers, this.#routed, this.#pending]) known.clear()
    if (this.#bridge === undefined) return
    setup.every('load-balancer-health', healthPeriodMs, async () => {
      const nodes = [...new Set([...this.#balancers.values()].flatMap((balancer) => balancer.nodes))]
      const silences = await Promise.all(nodes.map(async (node) => nodes.length > 1 && this.#isSilent(node)))
      // If no node responds, exclude none, because the fault is more likely on this host.
      this.#silentNodes = silences.includes(false) ? nodes.filter((_, at) => silences[at]) : []
      for (const balancer of this.#balancers.values()) await this.#route(balancer)
    })
  }

  async ensure(
    service: Service,
    nodes: readonly Node[],
    all: readonly Service[],
  ): Promise<LoadBalancerStatus> {
    const uid = service.metadata.uid
    const address = this.#addressFor(service, uid, all)
    const balancer = {
      address,
      nodes: nodes.flatMap(internalAddress),
      healthPort: service.spec.healthCheckNodePort || undefined,
    }
    this.#balancers.set(uid, balancer)
    await this.#route(balancer)
    return { ingress: [{ ip: address, ipMode: 'VIP' }] }
  }

  async ensureDeleted({ metadata }: Service): Promise<void> {
    const uid = metadata.uid
    const address = this.#balancers.get(uid)?.address
    this.#balancers.delete(uid)
    this.#pending.delete(uid)
    if (address === undefined || this.#bridge === undefined) return
    this.#routed.delete(address)
    await this.#ip(['route', 'del', `${address}/32`], true)
  }

  #addressFor(service: Service, uid: string, all: readonly Service[]): string {
    const others = [...this.#pending].filter(([owner]) => owner !== uid)
    const given = others.map(([owner, ip]): Unsaved<Service> => {
      const status = { loadBalancer: { ingress: [{ ip }] } }
      return { apiVersion: 'v1', kind: 'Service', metadata: { uid: owner }, status }
    })
    const address = chooseBalancerAddress(this.#range, service, [...all, ...given])
    this.#pending.set(uid, address)
    return address
  }

  /** With no healthy node, an unreachable route makes clients fail immediately. */
  async #route({ address, nodes, healthPort }: Balancer): Promise<void> {
    if (this.#bridge === undefined) return
    const responses = await Promise.all(nodes.map((node) => this.#isHealthy(node, healthPort)))
    const hops = nodes.filter((_, index) => responses[index])
    const steps = hops.flatMap((hop) => ['nexthop', 'via', hop, 'dev', this.#bridge ?? ''])
    const route = hops.length === 0 ? ['unreachable', `${address}/32`] : [`${address}/32`, ...steps]
    const text = route.join(' ')
    if (this.#routed.get(address) === text) return
    // `route replace` does not replace a route of a different type.
    await this.#ip(['route', 'flush', 'exact', `${address}/32`], true)
    await this.#ip(['route', 'replace', ...route], false)
    this.#routed.set(address, text)
  }

  async #isHealthy(node: string, port: number | undefined): Promise<boolean> {
    if (port === undefined) return !this.#silentNodes.includes(node)
    const client = this.#platform.network.httpClient({ connectTimeoutMs: healthTimeoutMs })
    const late = new AbortController()
    const timer = this.#platform.clock.setTimer(healthTimeoutMs, () => late.abort(new Error('timed out')))
    try {
      const url = `http://${node}:${port}/healthz`
      const { status, body } = await client.request({ method: 'GET', url, signal: late.signal })
      body.cancel()
      return status === 200
    } catch (error) {
      this.#platform.log.debug('the health check of a node failed', {
        node,
        error: messageOf(error),
      })
      return false
    } finally {
      timer.cancel()
      client.close()
    }
  }

  /**
   * Whether a node does not respond. A node that refuses the connection has only lost its proxy, and still
   * forwards traffic.
   */
  async #isSilent(host: string): Promise<boolean> {
    const address = { host, port: proxyHealthPort }
    try {
      const connection = await this.#platform.network.dialBytes({ address, timeoutMs: healthTimeoutMs })
      connection.cancel()
      return false
    } catch (error) {
      return !(error instanceof NetworkError && error.code === 'ECONNREFUSED')
    }
  }

  async #ip(args: readonly string[], allowFailure: boolean): Promise<void> {
    await this.#platform.processes.run({ command: 'ip', args, timeoutMs, allowFailure })
  }
}

function internalAddress({ status }: Node): readonly string[] {
  const address = status.addresses?.find(
    (one) => one.type === 'InternalIP' && parseIpAddress(one.address)?.family === 'IPv4',
  )
  return address ? [address.address] : []
}

/** The host's routes to pods through the bridge. */
function localRoutes(processes: Processes, bridge: string): CloudRoutes {
  const run = (args: readonly string[], allowFailure = false) =>
    processes.run({ command: 'ip', args, timeoutMs, allowFailure })
  return {
    list: async () => {
      const { stdout } = await run(['-4', 'route', 'show', 'dev', bridge])
      return parseRoutes(stdout)
    },
    create: async ({ destinationCidr, nodeAddress }) => {
      await run(['route', 'replace', destinationCidr, 'via', nodeAddress, 'dev', bridge])
    },
    delete: async ({ destinationCidr, nodeAddress }) => {
      await run(['route', 'del', destinationCidr, 'via', nodeAddress, 'dev', bridge], true)
    },
  }
}

/** Parses lines such as `10.244.1.0/24 via 10.64.0.11`. */
export function parseRoutes(text: string): readonly CloudRoute[] {
  return text
    .split('\n')
    .map((line) => {
      const [, destinationCidr, nodeAddress] = /^(\S+\/\d+) via (\S+)/.exec(line) ?? []
      return destinationCidr === undefined || nodeAddress === undefined
        ? undefined
        : { destinationCidr, nodeAddress }
    })
    .filter(isDefined)
}

/** An instance exists as long as its network namespace does. */
function localInstances({ files }: LocalPlatform, prefix: string): Instances {
  const scheme = 'skedia://'
  const namespaceOf = (name: string) => `/run/netns/${prefix}${name}`
  return {
    exists: async ({ metadata, spec }) =>
      !(spec.providerID ?? '').startsWith(scheme) || files.exists(namespaceOf(metadata.name)),
    metadata: async ({ metadata, status }) => {
      const name = metadata.name
      if (!files.exists(namespaceOf(name))) return undefined
      return { providerId: `${scheme}${prefix}${name}`, addresses: status.addresses ?? [] }
    },
  }
}
