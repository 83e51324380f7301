/**
 * Enforces NetworkPolicies for this node's pods. Pods and namespaces are watched only once a policy exists.
 */
import { namespaces } from '../../lib/api/core/namespace.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { apiserversIn } from '../../lib/api/discovery/apiserver-aliases.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { networkPolicies } from '../../lib/api/networking/network-policy.ts'
import { selectingPolicies } from '../../lib/api/networking/selecting-policies.ts'
import type { EndpointSlice, Namespace, NetworkPolicy, Node, Pod } from '../../lib/api/persisted.ts'
import type { Informer, Informers, SharedInformer } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { LastKnown } from '../../lib/platform/host/last-known.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { KernelRules } from './kernel-rules.ts'
import { KernelTable } from './kernel-table.ts'
import type { NftTableId } from './nft-script.ts'
import { type ResolvedPolicy, resolvePolicies, type PolicyPod, policyPodOf } from './policies.ts'
import { type PolicyNetwork, policyTable } from './policy-nftables.ts'
import type { EnforcedPolicies } from './policy-port.ts'
import { digestWith } from './proxy.ts'
import { isRangeOf } from './rules.ts'
import { SyncLoop } from './sync-loop.ts'

export interface NetworkPoliciesConfig {
  readonly nodeName: string
  readonly informers: Informers
  readonly kernel: KernelRules
  /** The node's DNS address. Policies that allow egress to `k8s-app: kube-dns` also allow it. */
  readonly dnsAddress: string | undefined
  /** See `api-balancer.ts`. */
  readonly apiBalancerPort?: number | undefined
  /** Whether the kubelet asks `enforcedFor` before it starts a pod that a policy selects. */
  readonly isAwaited?: boolean
  /**
   * The path prefix of the state files. They pass the rules and the local pods on to the next process,
   * because by then the API may no longer have those pods.
   */
  readonly statePrefix?: string | undefined
  /**
   * Called before a missing policy table is written. After a flush, the Service rules must return together
   * with the policy rules. The policy rules turn conntrack on, and without a NAT chain, conntrack drops each
   * new flow whose ports clash with those of an earlier flow that was translated.
   */
  readonly onMissingTable: () => void
}

type PolicyPlatform = Pick<Platform, 'clock' | 'crypto' | 'files' | 'log' | 'fatal'>

const minSyncMs = 50
const maxSyncMs = 30_000
const pollMs = 20
/**
 * How long a deleted pod stays isolated, in addition to its grace period. A pod that was deleted by force
 * runs until its kubelet has noticed the deletion and the grace period has passed.
 */
const deletedPodMs = 600_000

const comment = 'NetworkPolicy rules for the pods of this node'

/** One table per IP family. The IPv6 table is created when a local pod has an IPv6 address. */
export const policyTables: Readonly<Record<IpFamily, NftTableId>> = {
  IPv4: { table: 'ip kube-network-policies', comment },
  IPv6: { table: 'ip6 kube-network-policies', comment },
}
const allFamilies: readonly IpFamily[] = ['IPv4', 'IPv6']

interface NetworkPolicies extends Component, EnforcedPolicies {
  /** Why changes to policies do not reach the kernel. Undefined if they do. */
  failure(): string | undefined
}

/** Starts watching, and updates the rules after each change. */
export function startNetworkPolicies(
  platform: PolicyPlatform,
  config: NetworkPoliciesConfig,
): NetworkPolicies {
  const worker = new PolicyWorker(platform, config)
  worker.start()
  return worker
}

interface Watches {
  readonly pods: Informer<Pod>
  readonly namespaces: Informer<Namespace>
  readonly api: Informer<EndpointSlice>
}

interface WantedTable extends PolicyNetwork {
  readonly resolvedPolicies: readonly ResolvedPolicy[]
}

class PolicyWorker implements NetworkPolicies {
  readonly #platform: PolicyPlatform
  readonly #config: NetworkPoliciesConfig
  readonly #tasks: TaskGroup
  readonly #loop: SyncLoop
  readonly #policies: SharedInformer<NetworkPolicy>
  readonly #node: Informer<Node>
  readonly #digest: (text: string) => string
  #watches: Watches | undefined
  readonly #tables: ReadonlyMap<IpFamily, KernelTable>
  /** The local pods that were deleted before they had stopped, by address. */
  readonly #deleted = new Map<string, { readonly pod: PolicyPod; readonly untilMs: number }>()
  readonly #lastKnown: LastKnown<readonly PolicyPod[]>
  readonly #lastTables: LastKnown<readonly WantedTable[]>
  #enforced: { readonly policies: readonly NetworkPolicy[]; readonly pods: readonly PolicyPod[] } | undefined
  #hasWarned = false

  constructor(platform: PolicyPlatform, config: NetworkPoliciesConfig) {
    this.#platform = platform
    this.#config = config
    this.#tasks = new TaskGroup((error) => platform.fatal(error))
    this.#policies = config.informers.for(networkPolicies)
    this.#node = config.informers.for(nodes, { fieldSelector: `metadata.name=${config.nodeName}` }).stale
    this.#tables = new Map(
      allFamilies.map((family) => [
        family,
        new KernelTable(config.kernel, policyTables[family], config.onMissingTable),
      ]),
    )
    const { statePrefix } = config
    this.#lastKnown = new LastKnown(platform, statePrefix && `${statePrefix}-pods.json`, 1)
    this.#lastTables = new LastKnown(platform, statePrefix && `${statePrefix}-policies.json`, 1)
    const digest = digestWith(platform.crypto)
    this.#digest = (text) => digest(text).slice(0, 8)
    this.#loop = new SyncLoop({
      clock: platform.clock,
      minIntervalMs: minSyncMs,
      maxIntervalMs: maxSyncMs,
      sync: (isPeriodic) => this.#sync(isPeriodic),
      onFailure: (error, failures, retryMs) =>
        platform.log.error('cannot enforce NetworkPolicies', {
          error: messageOf(error),
          failures,
          retryMs,
        }),
    })
  }

  start(): void {
    for (const pod of this.#lastKnown.read() ?? []) this.#keepIsolated(pod, 0)
    const touch = () => this.#loop.touch()
    this.#policies.onChange({ add: touch, update: touch, delete: touch })
    this.#tasks.run('network policies', async (signal) => {
      await this.#loop.restoreUntil(this.#untilListed(signal), async () => {
        const wanted = this.#lastTables.readIfWritable()
        if (wanted) await this.#write(wanted, true)
      })
      touch()
      await this.#loop.run(signal)
    })
  }

  failure(): string | undefined {
    return this.#loop.failure
  }

  enforcedFor(address: string): string | undefined {
    if (this.#enforced === undefined) return undefined
    const { policies, pods } = this.#enforced
    const pod = pods.find(({ addresses }) => addresses.includes(address))
    return policies.length === 0 ? '' : pod && selectingPolicies(policies, pod)
  }

  async areCurrent(signal: AbortSignal): Promise<boolean> {
    const current = await this.#policies.current(signal)
    return deepEqual(current.list(), this.#enforced?.policies)
  }

  close(): Promise<void> {
    return this.#tasks.close()
  }

  async #untilListed(signal: AbortSignal): Promise<void> {
    while (!this.#policies.hasSynced()) await sleep(this.#platform.clock, pollMs, signal)
  }

  async #sync(isPeriodic: boolean): Promise<void> {
    const policies = this.#policies.stale.list()
    if (policies.length > 0) this.#watches ??= await this.#startWatches()
    const pods = (this.#watches?.pods.list() ?? []).map(policyPodOf).filter((pod) => pod !== undefined)
    const local = pods.filter(({ nodeName }) => nodeName === this.#config.nodeName)
    const inUse = new Set(local.flatMap(({ addresses }) => addresses))
    for (const [address, { untilMs }] of this.#deleted)
      if (inUse.has(address) || untilMs < this.#platform.clock.monotonicMs()) this.#deleted.delete(address)
    const hasIpv6 = [...inUse, ...this.#deleted.keys()].some((address) => address.includes(':'))
    const wanted = allFamilies
      .filter((family) => policies.length > 0 && (family === 'IPv4' || hasIpv6))
      .map((family) => this.#tableFor(family, policies, pods))
    this.#lastTables.write(wanted)
    await this.#write(wanted, isPeriodic)
    this.#lastKnown.write([...local, ...Array.from(this.#deleted.values(), ({ pod }) => pod)])
    this.#enforced = { policies, pods: local }
  }

  async #write(all: readonly WantedTable[], isPeriodic: boolean): Promise<void> {
    for (const [family, table] of this.#tables) {
      const wanted = all.find((one) => one.family === family)
      if (isPeriodic) await table.verify()
      if (isPeriodic && wanted) await this.#config.kernel.filterBridges(family)
      await (wanted
        ? table.apply(policyTable(wanted.resolvedPolicies, wanted, this.#digest))
        : table.remove())
    }
  }

  #noteDeleted(object: Pod): void {
    const pod = policyPodOf(object)
    if (pod?.nodeName !== this.#config.nodeName) return
    this.#keepIsolated(pod, 1000 * object.spec.terminationGracePeriodSeconds)
  }

  #keepIsolated(pod: PolicyPod, graceMs: number): void {
    const untilMs = this.#platform.clock.monotonicMs() + graceMs + deletedPodMs
    for (const address of pod.addresses)
      this.#deleted.set(address, { pod: { ...pod, addresses: [address] }, untilMs })
  }

  /** Starts watching pods and namespaces, and enables filtering of bridged traffic. */
  async #startWatches(): Promise<Watches> {
    const { informers, kernel } = this.#config
    const api = informers.for(endpointSlices, {
      namespace: 'default',
      labelSelector: 'kubernetes.io/service-name=kubernetes',
    }).stale
    const watches = { api, pods: informers.for(pods).stale, namespaces: informers.for(namespaces).stale }
    const touch = () => this.#loop.touch()
    watches.pods.onChange({
      add: touch,
      update: (previous, next) => {
        if (previous.metadata.uid !== next.metadata.uid) this.#noteDeleted(previous)
        if (affectsPolicies(previous, next)) touch()
      },
      delete: (pod) => {
        this.#noteDeleted(pod)
        touch()
      },
    })
    watches.namespaces.onChange({ add: touch, update: touch, delete: touch })
    api.onChange({ add: touch, update: touch, delete: touch })
    await informers.waitForSync(this.#tasks.signal)
    const filtered = await Promise.all(
      allFamilies.map((family) => kernel.filterBridges(family).catch(() => false)),
    )
    const isFiltered = filtered.every((one) => one)
    if (!isFiltered && !this.#hasWarned) {
      this.#hasWarned = true
      this.#platform.log.warn('NetworkPolicies are not enforced between pods of this node', {
        found: 'bridged packets bypass netfilter; run `modprobe br_netfilter`',
      })
    }
    return watches
  }

  #tableFor(family: IpFamily, policies: readonly NetworkPolicy[], found: readonly PolicyPod[]): WantedTable {
    const { nodeName } = this.#config
    const resolvedPolicies: readonly ResolvedPolicy[] = resolvePolicies({
      policies,
      pods: [...found, ...this.#nameServer()],
      deletedPods: Array.from(this.#deleted.values(), ({ pod }) => pod),
      namespaces: new Map(
        (this.#watches?.namespaces.list() ?? []).map(({ metadata }) => [
          metadata.name,
          metadata.labels ?? {},
        ]),
      ),
      nodeName,
      apiBalancerPort: this.#config.apiBalancerPort,
      apiservers: (this.#watches?.api.list() ?? []).flatMap(apiserversIn),
    })
    const localPods = found.filter((pod) => pod.nodeName === nodeName).flatMap(({ addresses }) => addresses)
    const spec = this.#config.isAwaited ? undefined : this.#node.get(undefined, nodeName)?.spec
    const podCidr = (spec?.podCIDRs ?? [spec?.podCIDR ?? '']).find((range) => isRangeOf(family, range))
    return { resolvedPolicies, family, localPods: localPods.sort(), podCidr }
  }

  /** Represents the node's DNS server as a kube-dns pod. */
  #nameServer(): readonly PolicyPod[] {
    const { dnsAddress } = this.#config
    if (dnsAddress === undefined) return []
    const ports = [
      { name: 'dns', protocol: 'UDP', port: 53 },
      { name: 'dns-tcp', protocol: 'TCP', port: 53 },
    ]
    const labels = { 'k8s-app': 'kube-dns' }
    return [{ namespace: 'kube-system', labels, addresses: [dnsAddress], nodeName: '', ports }]
  }
}

/** Whether a pod update needs a sync. Most change nothing that policies use. */
function affectsPolicies(previous: Pod, next: Pod): boolean {
  const facts = (pod: Pod) => JSON.stringify([policyPodOf(pod), pod.spec.nodeName])
  return facts(previous) !== facts(next)
}
