/**
 * The cloud provider for clusters whose nodes are network namespaces on one bridge.
 *
 * A load balancer is an address in the bridge's subnet, which is stored only in its Service's status. Each
 * node's proxy serves it to pods, and `cluster/load-balancer/balancer-addresses.ts` serves it to the host.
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
import type { Service, Unsaved } from '../api/persisted.ts'
import type { LoadBalancerStatus } from '../api/types.ts'
import type { Processes } from '../platform/processes.ts'
import type { Platform } from '../platform/platform.ts'
import type { CloudContext } from './context.ts'
import type { CloudProvider, Instances, LoadBalancers, Route, Routes } from './provider.ts'

export interface LocalCloudConfig {
  /** Addresses for load balancers, such as 10.64.128.0/17. */
  readonly balancerRange: string
  /** If undefined, no routes are created. */
  readonly bridge?: string | undefined
  /** A node's network namespace is named by this prefix and the node's name. */
  readonly namespacePrefix?: string | undefined
}

type LocalPlatform = Pick<Platform, 'files' | 'processes'>

const timeoutMs = 10_000

/** @throws RangeError if the range is invalid */
export function createLocalCloud(platform: LocalPlatform, config: LocalCloudConfig): CloudProvider {
  const range = parseIpBlock(config.balancerRange)
  if (range === undefined) throw new RangeError(`${config.balancerRange} is not a valid CIDR`)
  const { bridge, namespacePrefix } = config
  return {
    name: 'local',
    loadBalancers: new LocalBalancers(range),
    ...(bridge === undefined ? {} : { routes: localRoutes(platform.processes, bridge) }),
    ...(namespacePrefix === undefined ? {} : { instances: localInstances(platform, namespacePrefix) }),
  }
}

/**
 * Returns the requested address, the Service's current address, or the lowest free one. Pure.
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
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => ip ?? [])
}

class LocalBalancers implements LoadBalancers {
  readonly #range: IpBlock
  /** Addresses that were allocated but may not be in a Service's status yet. */
  readonly #pending = new Map<string, string>()
  #allServices: () => readonly Unsaved<Service>[] = () => []

  constructor(range: IpBlock) {
    this.#range = range
  }

  initialize(context: CloudContext): void {
    this.#pending.clear()
    const informer = context.informer(services)
    this.#allServices = () => informer.list()
  }

  async ensure(service: Service): Promise<LoadBalancerStatus> {
    return { ingress: [{ ip: this.#addressFor(service, service.metadata.uid), ipMode: 'VIP' }] }
  }

  async ensureDeleted({ metadata }: Service): Promise<void> {
    this.#pending.delete(metadata.uid)
  }

  #addressFor(service: Service, uid: string): string {
    const others = [...this.#pending].filter(([owner]) => owner !== uid)
    const given = others.map(([owner, ip]): Unsaved<Service> => {
      const status = { loadBalancer: { ingress: [{ ip }] } }
      return { apiVersion: 'v1', kind: 'Service', metadata: { uid: owner }, status }
    })
    const address = chooseAddress(this.#range, service, [...this.#allServices(), ...given])
    this.#pending.set(uid, address)
    return address
  }
}

/** The host's routes to pods through the bridge. */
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

/** Parses lines such as `10.244.1.0/24 via 10.64.0.11`. */
export function parseRoutes(text: string): readonly Route[] {
  return text.split('\n').flatMap((line) => {
    const [, destinationCidr, nodeAddress] = /^(\S+\/\d+) via (\S+)/.exec(line) ?? []
    return destinationCidr === undefined || nodeAddress === undefined
      ? []
      : [{ destinationCidr, nodeAddress }]
  })
}

/** An instance exists as long as its network namespace does. */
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
