/**
 * kube-proxy: watches Services, EndpointSlices and its Node, and programs the kernel in the node's network
 * namespace. Rules stay when it exits, so a restart does not interrupt traffic.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import type { Features } from '../../lib/api/features.ts'
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { EndpointSlice, Node, Service } from '../../lib/api/persisted.ts'
import type { Informer, Informers } from '../../lib/client/index.ts'
import { keyOf } from '../../lib/client/informer.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { LastKnown } from '../../lib/platform/host/last-known.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { throughBalancer } from './api-balancer.ts'
import {
  type ProxyBackend,
  type TextHasher,
  iptablesBackend,
  ipvsBackend,
  nftablesBackend,
} from './backends.ts'
import { EndpointLag } from './endpoint-lag.ts'
import { FamilyRules, zoneLabelOf } from './family-rules.ts'
import { type HealthPort, HealthPorts, healthPorts } from './health-ports.ts'
import type { KernelRules } from './kernel-rules.ts'
import { measuredSync } from './metrics.ts'
import { isHeadlessSlice } from './rules.ts'
import { SyncLoop } from './sync-loop.ts'
import { healthResponse, type RulesHealth } from './health.ts'

/** `none` programs nothing, for simulated nodes. */
export type ProxyMode = 'nftables' | 'iptables' | 'ipvs' | 'none'

export interface ProxyConfig {
  /** See `api-balancer.ts`. */
  readonly apiBalancerPort?: number | undefined
  readonly nodeName: string
  /** Default: `defaultFeatures`. */
  readonly features?: Features | undefined
  /** Shared with other components in this process. The caller starts them. */
  readonly informers: Informers
  /** `nftables` falls back to `iptables` if the kernel lacks support. Other modes have no fallback. */
  readonly mode: ProxyMode
  /** Comma-separated pod CIDRs, one per family; '' if unknown. */
  readonly clusterCidr: string
  /** Cluster IPs that this node serves itself while they have no endpoints, such as that of cluster DNS. */
  readonly ownAddresses?: readonly string[]
  readonly kernel: KernelRules
  /** The prefix of the state files, from which the next process restores rules and health check ports. */
  readonly statePrefix?: string | undefined
}

export interface ProxyHealth extends RulesHealth {
  /** The mode in use, after any fallback. */
  readonly mode: ProxyMode
}

export interface Proxy extends Component {
  readonly mode: ProxyMode
  health(): ProxyHealth
  probe(path: '/healthz' | '/livez'): HttpResponse
  /** Why changes to Services do not reach the kernel. Undefined if they do. */
  stall(): string | undefined
  /** Restores missing rules without waiting for the period. */
  verifyNow(): void
}

export type ProxyPlatform = Pick<
  Platform,
  'clock' | 'random' | 'crypto' | 'files' | 'network' | 'log' | 'metrics' | 'fatal'
>

const minSyncMs = 100
/** How often to verify that the rules still exist. */
const maxSyncMs = 30_000

/**
 * Resolves once a backend is chosen and the watches have started. The apiserver need not be reachable.
 * @throws Error with the failure of each backend, if none works
 */
export async function startProxy(platform: ProxyPlatform, config: ProxyConfig): Promise<Proxy> {
  const backend = await chooseBackend(platform, config)
  if (backend !== undefined) await removeOtherModes(platform, config.kernel, backend.name)
  const worker = new ProxyWorker(platform, config, {
    IPv4: backend,
    IPv6: await ipv6Backend(platform, config, backend),
  })
  worker.start()
  return worker
}

/** Removes the rules of an earlier proxy in another mode, which would send traffic to stale endpoints. */
async function removeOtherModes(
  platform: ProxyPlatform,
  kernel: KernelRules,
  mode: ProxyMode,
): Promise<void> {
  const digest = digestWith(platform.crypto)
  const saved = await kernel.iptablesSave().catch(() => '')
  const candidates = [
    ...(['IPv4', 'IPv6'] as const).map((family) => nftablesBackend(kernel, digest, family)),
    ...(saved.includes(':KUBE-PROXY-CHECK ') ? [iptablesBackend(kernel, digest)] : []),
    ...(saved.includes(':KUBE-IPVS-MASQ ') ? [ipvsBackend(kernel, () => [])] : []),
  ]
  for (const backend of candidates.filter(({ name }) => name !== mode)) {
    try {
      await backend.cleanup()
    } catch (error) {
      platform.log.debug(`${backend.name}: nothing cleaned up`, { error: messageOf(error) })
    }
  }
}

async function chooseBackend(
  platform: ProxyPlatform,
  config: ProxyConfig,
): Promise<ProxyBackend | undefined> {
  if (config.mode === 'none') return undefined
  const digest = digestWith(platform.crypto)
  const nft = nftablesBackend(config.kernel, digest)
  const iptables = iptablesBackend(config.kernel, digest)
  const failures: string[] = []
  const choices = {
    nftables: [nft, iptables],
    iptables: [iptables],
    ipvs: [ipvsBackend(config.kernel, () => nodeAddresses(config))],
  }
  for (const backend of choices[config.mode]) {
    try {
      await backend.probe()
      if (failures.length > 0) {
        platform.log.warn('nftables does not work on this kernel: using iptables instead', {
          found: failures.join('; '),
        })
      }
      return backend
    } catch (error) {
      failures.push(`${backend.name}: ${messageOf(error)}`)
    }
  }
  throw new Error(
    `cannot start the proxy of node ${config.nodeName}: the kernel rejects Service rules (${failures.join('; ')}); ` +
      'run it as root with nftables, iptables or ipvsadm installed, or with --proxy-mode=none',
  )
}

function nodeAddresses({ informers, nodeName }: ProxyConfig): readonly string[] {
  const node = informers
    .for(nodes, { fieldSelector: `metadata.name=${nodeName}` })
    .orEmpty.get(undefined, nodeName)
  return (node?.status.addresses ?? [])
    .filter(({ type, address }) => type === 'InternalIP' && !address.includes(':'))
    .map(({ address }) => address)
}

/** Only the nftables backend supports IPv6. */
async function ipv6Backend(
  platform: ProxyPlatform,
  config: ProxyConfig,
  chosen: ProxyBackend | undefined,
): Promise<ProxyBackend | undefined> {
  if (chosen?.name !== 'nftables') return undefined
  const backend = nftablesBackend(config.kernel, digestWith(platform.crypto), 'IPv6')
  try {
    await backend.probe()
    return backend
  } catch (error) {
    platform.log.debug('this kernel does not support IPv6 rules', { error: messageOf(error) })
    return undefined
  }
}

class ProxyWorker implements Proxy {
  readonly mode: ProxyMode
  readonly #platform: ProxyPlatform
  readonly #config: ProxyConfig
  readonly #families: readonly FamilyRules[]
  readonly #tasks: TaskGroup
  readonly #loop: SyncLoop
  readonly #lag: EndpointLag
  readonly #programmed: readonly IpFamily[]
  readonly #healthPorts: HealthPorts
  readonly #lastKnown: LastKnown<readonly HealthPort[]>

  constructor(
    platform: ProxyPlatform,
    config: ProxyConfig,
    backends: Readonly<Record<IpFamily, ProxyBackend | undefined>>,
  ) {
    this.#platform = platform
    this.#config = config
    this.mode = backends.IPv4?.name ?? 'none'
    const families: readonly IpFamily[] = this.mode === 'none' ? [] : ['IPv4', 'IPv6']
    const lastKnownOf = <T>(name: string) =>
      new LastKnown<T>(platform, config.statePrefix && `${config.statePrefix}-${name}.json`, 1)
    this.#families = families.map(
      (family) =>
        new FamilyRules({
          log: platform.log,
          kernel: config.kernel,
          family,
          backend: backends[family],
          lastKnown: lastKnownOf(`services-${family}`),
          hasMoreChanges: () => this.#loop.isDirty,
        }),
    )
    this.#tasks = new TaskGroup((error) => platform.fatal(error))
    this.#programmed = families.filter((family) => backends[family])
    this.#healthPorts = new HealthPorts(platform, () => !this.#loop.isLate)
    this.#lastKnown = lastKnownOf('ports')
    this.#lag = new EndpointLag(platform.clock, () => this.#loop.touch())
    this.#loop = new SyncLoop({
      clock: platform.clock,
      minIntervalMs: minSyncMs,
      maxIntervalMs: maxSyncMs,
      sync: measuredSync(platform, (isPeriodic) => this.#sync(isPeriodic)),
      onFailure: (error, failures, retryMs) =>
        platform.log.error('failed to sync the rules', { error: messageOf(error), failures, retryMs }),
    })
  }

  #sources: { services: Informer<Service>; slices: Informer<EndpointSlice>; node: Informer<Node> } | undefined

  start(): void {
    const { informers } = this.#config
    const sources = {
      services: informers.for(services).stale,
      slices: informers.for(endpointSlices).stale,
      node: informers.for(nodes, { fieldSelector: `metadata.name=${this.#config.nodeName}` }).orEmpty,
    }
    this.#sources = sources
    const touch = () => this.#loop.touch()
    sources.services.onChange({ add: touch, update: touch, delete: touch })
    const noteSlice = (slice: EndpointSlice, change: Parameters<EndpointLag['noteChange']>[2]): void => {
      if (isHeadlessSlice(slice)) return
      const { namespace, labels } = slice.metadata
      const service = sources.services.get(namespace, labels?.['kubernetes.io/service-name'] ?? '')
      // Apply no lag before the first sync. The first list is not a change, and a restarted proxy must keep
      // the endpoints that it was serving.
      this.#lag.noteChange(keyOf(slice), this.#loop.lastSyncedMs === undefined ? undefined : service, change)
    }
    sources.slices.onChange({
      add: (after) => noteSlice(after, { after }),
      update: (before, after) => noteSlice(after, { before, after }),
      delete: (before) => noteSlice(before, { before }),
    })
    let facts = ''
    const nodeChanged = (node: Node) => {
      // Ignore heartbeats: only the zone and the pod CIDRs matter.
      const currentFacts = `${zoneLabelOf(node)} ${node.spec.podCIDRs ?? node.spec.podCIDR}`
      if (currentFacts !== facts) touch()
      facts = currentFacts
    }
    sources.node.onChange({ add: nodeChanged, update: (_previous, next) => nodeChanged(next) })
    this.#tasks.run('proxy', async (signal) => {
      if (this.mode !== 'none') await this.#healthPorts.apply(this.#lastKnown.read() ?? [])
      await this.#loop.restoreUntil(informers.waitForSync(signal), async () => {
        for (const family of this.#families) await family.restore()
      })
      this.#loop.touch()
      await this.#loop.run(signal)
    })
  }

  health(): ProxyHealth {
    const { clock } = this.#platform
    const nowMs = clock.monotonicMs()
    const { isLate, lastSyncedMs } = this.#loop
    const lastUpdated =
      lastSyncedMs === undefined ? undefined : formatTime(clock.wallMs() - (nowMs - lastSyncedMs))
    return { isHealthy: lastSyncedMs !== undefined && !isLate, lastUpdated, mode: this.mode }
  }

  probe(path: '/healthz' | '/livez'): HttpResponse {
    return healthResponse(path, {
      // As in upstream, a proxy counts as healthy while it waits for its first list of Services.
      isHealthy: !this.#loop.isLate,
      lastUpdated: this.health().lastUpdated,
      families: this.#programmed,
      node: this.#sources?.node.get(undefined, this.#config.nodeName),
      nowMs: this.#platform.clock.wallMs(),
    })
  }

  stall(): string | undefined {
    const { failure } = this.#loop
    return failure && `it cannot write the rules for Services (${failure})`
  }

  verifyNow(): void {
    this.#loop.verifyNow()
  }

  async close(): Promise<void> {
    this.#lag.close()
    await this.#tasks.close()
    await this.#healthPorts.close()
  }

  async #sync(isPeriodic: boolean): Promise<void> {
    if (this.#sources === undefined || this.#families.length === 0) return
    const { nodeName, clusterCidr, ownAddresses = [] } = this.#config
    const all = this.#sources.services.list()
    const slices = throughBalancer(this.#lag.view(this.#sources.slices.list()), this.#config.apiBalancerPort)
    const node = this.#sources.node.get(undefined, nodeName)
    const input = { nodeName, node, services: all, slices, clusterCidr, ownAddresses, isPeriodic }
    // Neither family waits for the other, or depends on its success.
    for (const result of await Promise.allSettled(this.#families.map((family) => family.apply(input))))
      if (result.status === 'rejected') throw result.reason
    const ports = healthPorts(all, slices, nodeName)
    await this.#healthPorts.apply(ports)
    this.#lastKnown.write(ports)
  }
}

const base32 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'

/** Base32 of the first 80 bits of SHA-256, as upstream names its chains. */
export function digestWith(crypto: Crypto): TextHasher {
  return (text) => {
    let digest = ''
    let bits = 0
    let bitCount = 0
    for (const byte of crypto.digest(text).subarray(0, 10)) {
      bits = (bits << 8) | byte
      bitCount += 8
      while (bitCount >= 5) {
        bitCount -= 5
        digest += base32[(bits >> bitCount) & 31]
      }
      bits &= (1 << bitCount) - 1
    }
    return digest
  }
}
