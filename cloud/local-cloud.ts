/**
 * The machine as a cloud, for clusters whose nodes are its network namespaces on one bridge.
 *
 *     a client on the host ──▶ 10.64.128.1 ──route──▶ one of the nodes ──▶ its rules for Services ──▶ a pod
 *
 * A load balancer is an address of the bridge's network with a route to the nodes that serve it; the kernel
 * chooses among them. Addresses in use are those in the Services' status: nothing else is remembered. With
 * `externalTrafficPolicy: Local` a node counts while its health port says that it has endpoints.
 *
 * Without a bridge (pods that only pretend to run) addresses are given all the same, and nothing answers
 * there.
 */
import {
  formatIpAddress,
  type IpBlock,
  isInBlock,
  parseIpAddress,
  parseIpBlock,
  sizeOfBlock,
} from '../api/meta/ip-address.ts'
import { services } from '../api/core/service.ts'
import type { Node, Service, Unsaved } from '../api/persisted.ts'
import type { LoadBalancerStatus } from '../api/types.ts'
import { messageOf } from '../platform/assert.ts'
import type { Processes } from '../platform/processes.ts'
import type { Platform } from '../platform/platform.ts'
import type { CloudContext } from './context.ts'
import type { CloudProvider, Instances, LoadBalancers, Route, Routes } from './provider.ts'

export interface LocalCloudConfig {
  /** Addresses for load balancers, such as 10.64.128.0/17. */
  readonly balancerRange: string
  /** Undefined: no routes are made. */
  readonly bridge?: string | undefined
  /** Of the nodes' network namespaces, before the node's name. */
  readonly namespacePrefix?: string | undefined
}

type LocalPlatform = Pick<Platform, 'clock' | 'files' | 'network' | 'log' | 'processes'>

const timeoutMs = 10_000
const healthPeriodMs = 1_000
const healthTimeoutMs = 500

/** @throws RangeError on a range that is none */
export function createLocalCloud(platform: LocalPlatform, config: LocalCloudConfig): CloudProvider {
  const range = parseIpBlock(config.balancerRange)
  if (range === undefined) throw new RangeError(`${config.balancerRange} is no range of IP addresses`)
  const { bridge, namespacePrefix } = config
  return {
    name: 'local',
    loadBalancers: new LocalBalancers(platform, range, bridge),
    ...(bridge === undefined ? {} : { routes: localRoutes(platform.processes, bridge) }),
    ...(namespacePrefix === undefined ? {} : { instances: localInstances(platform, namespacePrefix) }),
  }
}

/**
 * The lowest address that nobody has; the Service's own if it has one, or the one it asks for. Pure.
 * @throws Error
 */
export function chooseAddress(range: IpBlock, service: Service, all: readonly Unsaved<Service>[]): string {
  const taken = new Set(
    all.filter((other) => other.metadata.uid !== service.metadata.uid).flatMap(addressesOf),
  )
  const isFree = (text: string) => {
    const address = parseIpAddress(text)
    return address !== undefined && isInBlock(range, address) && !taken.has(text)
  }
  const requested = service.spec?.loadBalancerIP ?? ''
  if (requested !== '') {
    if (isFree(requested)) return requested
    throw new Error(`${requested} is taken, or is not in the range of this cluster's load balancers`)
  }
  const own = addressesOf(service).find(isFree)
  if (own !== undefined) return own
  // Neither the first nor the last of the range, which may mean all of it.
  for (let at = 1n; at < sizeOfBlock(range) - 1n; at += 1n) {
    const text = formatIpAddress({ family: range.family, value: range.first + at })
    if (!taken.has(text)) return text
  }
  throw new Error('all addresses for load balancers are taken')
}

function addressesOf({ status }: Unsaved<Service>): readonly string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => ip ?? [])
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
  /** What the kernel was told last, by address. */
  readonly #routed = new Map<string, string>()
  /** Given in this moment, and in no status yet. */
  readonly #fresh = new Map<string, string>()
  #allServices: () => readonly Unsaved<Service>[] = () => []

  constructor(platform: LocalPlatform, range: IpBlock, bridge: string | undefined) {
    this.#platform = platform
    this.#range = range
    this.#bridge = bridge
  }

  initialize(context: CloudContext): void {
    for (const known of [this.#balancers, this.#routed, this.#fresh]) known.clear()
    const informer = context.informer(services)
    this.#allServices = () => informer.list()
    if (this.#bridge === undefined) return
    context.every('load-balancer-health', healthPeriodMs, async () => {
      for (const balancer of this.#balancers.values())
        if (balancer.healthPort !== undefined) await this.#route(balancer)
    })
  }

  async ensure(service: Service, nodes: readonly Node[]): Promise<LoadBalancerStatus> {
    const uid = service.metadata.uid
    const address = this.#addressFor(service, uid)
    const balancer = {
      address,
      nodes: nodes.flatMap(internalAddress),
      healthPort: service.spec?.healthCheckNodePort || undefined,
    }
    this.#balancers.set(uid, balancer)
    await this.#route(balancer)
    return { ingress: [{ ip: address, ipMode: 'VIP' }] }
  }

  async ensureDeleted({ metadata }: Service): Promise<void> {
    const uid = metadata.uid
    const address = this.#balancers.get(uid)?.address
    this.#balancers.delete(uid)
    this.#fresh.delete(uid)
    if (address === undefined || this.#bridge === undefined) return
    this.#routed.delete(address)
    await this.#ip(['route', 'del', `${address}/32`], true)
  }

  #addressFor(service: Service, uid: string): string {
    const others = [...this.#fresh].filter(([owner]) => owner !== uid)
    const given = others.map(([owner, ip]): Unsaved<Service> => {
      const status = { loadBalancer: { ingress: [{ ip }] } }
      return { apiVersion: 'v1', kind: 'Service', metadata: { uid: owner }, status }
    })
    const address = chooseAddress(this.#range, service, [...this.#allServices(), ...given])
    this.#fresh.set(uid, address)
    return address
  }

  /** No node: who asks is told at once that nobody is there. */
  async #route({ address, nodes, healthPort }: Balancer): Promise<void> {
    if (this.#bridge === undefined) return
    const answers = await Promise.all(nodes.map((node) => this.#isHealthy(node, healthPort)))
    const hops = nodes.filter((_, index) => answers[index])
    const steps = hops.flatMap((hop) => ['nexthop', 'via', hop, 'dev', this.#bridge ?? ''])
    const route = hops.length === 0 ? ['unreachable', `${address}/32`] : [`${address}/32`, ...steps]
    const text = route.join(' ')
    if (this.#routed.get(address) === text) return
    // A route of another type stands beside the one before instead of in its place.
    await this.#ip(['route', 'flush', 'exact', `${address}/32`], true)
    await this.#ip(['route', 'replace', ...route], false)
    this.#routed.set(address, text)
  }

  async #isHealthy(node: string, port: number | undefined): Promise<boolean> {
    if (port === undefined) return true
    const client = this.#platform.network.httpClient({ connectTimeoutMs: healthTimeoutMs })
    const late = new AbortController()
    const timer = this.#platform.clock.setTimer(healthTimeoutMs, () => late.abort(new Error('no answer')))
    try {
      const url = `http://${node}:${port}/healthz`
      const { status, body } = await client.request({ method: 'GET', url, signal: late.signal })
      body.cancel()
      return status === 200
    } catch (error) {
      this.#platform.log.debug('a node does not say whether it has endpoints', {
        node,
        error: messageOf(error),
      })
      return false
    } finally {
      timer.cancel()
      client.close()
    }
  }

  async #ip(args: readonly string[], allowFailure: boolean): Promise<void> {
    await this.#platform.processes.run({ command: 'ip', args, timeoutMs, allowFailure })
  }
}

function internalAddress({ status }: Node): readonly string[] {
  const address = status?.addresses?.find(
    (one) => one.type === 'InternalIP' && parseIpAddress(one.address)?.family === 'IPv4',
  )
  return address ? [address.address] : []
}

/** Routes of the host to the pods, by way of the bridge. */
function localRoutes(processes: Processes, bridge: string): Routes {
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

/** Lines such as `10.244.1.0/24 via 10.64.0.11`. Pure. */
export function parseRoutes(text: string): readonly Route[] {
  return text.split('\n').flatMap((line) => {
    const [, destinationCidr, nodeAddress] = /^(\S+\/\d+) via (\S+)/.exec(line) ?? []
    return destinationCidr === undefined || nodeAddress === undefined
      ? []
      : [{ destinationCidr, nodeAddress }]
  })
}

/** A node is a network namespace: it exists as long as that does. */
function localInstances({ files }: LocalPlatform, prefix: string): Instances {
  const scheme = 'skedia://'
  const namespaceOf = (name: string) => `/run/netns/${prefix}${name}`
  return {
    exists: async ({ metadata, spec }) =>
      !(spec?.providerID ?? '').startsWith(scheme) || files.exists(namespaceOf(metadata.name)),
    metadata: async ({ metadata, status }) => {
      const name = metadata.name
      if (!files.exists(namespaceOf(name))) return undefined
      return { providerId: `${scheme}${prefix}${name}`, addresses: status?.addresses ?? [] }
    },
  }
}
