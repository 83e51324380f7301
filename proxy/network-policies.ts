/**
 * Keeps the gates of this node's pods in step with NetworkPolicies. Pods and namespaces are followed only
 * from the first policy on: a cluster without any pays nothing.
 */
import { namespaces } from '../api/core/namespace.ts'
import { nodes } from '../api/core/node.ts'
import { pods } from '../api/core/pod.ts'
import type { IpFamily } from '../api/meta/ip-address.ts'
import { networkPolicies } from '../api/networking/network-policy.ts'
import type { Namespace, NetworkPolicy, Node, Pod } from '../api/types.ts'
import type { Informer, Informers } from '../client/index.ts'
import { messageOf } from '../platform/assert.ts'
import { sleep } from '../platform/clock.ts'
import type { Component, Platform } from '../platform/platform.ts'
import { TaskGroup } from '../platform/tasks.ts'
import type { KernelRules } from './kernel-rules.ts'
import { type NftTableId, nftScripts, removalScript } from './nft-script.ts'
import type { NftTable } from './nftables.ts'
import { type Gate, gatesOf, type PolicyPod, policyPodOf } from './policies.ts'
import { policyTable } from './policy-nftables.ts'
import { digestWith } from './proxy.ts'
import { isRangeOf } from './rules.ts'
import { SyncLoop } from './sync-loop.ts'

export interface NetworkPoliciesConfig {
  readonly nodeName: string
  readonly informers: Informers
  readonly kernel: KernelRules
  /** Where this node serves names; policies that let pods ask `k8s-app: kube-dns` mean it too. */
  readonly dnsAddress: string | undefined
}

type PolicyPlatform = Pick<Platform, 'clock' | 'crypto' | 'log' | 'fatal'>

const minSyncMs = 50
const maxSyncMs = 30_000
const pollMs = 20

const comment = 'who may talk to the pods of this node'

/** One table per IP family; that of IPv6 appears with the first pod that has such an address. */
export const policyTables: Readonly<Record<IpFamily, NftTableId>> = {
  IPv4: { table: 'ip kube-network-policies', comment },
  IPv6: { table: 'ip6 kube-network-policies', comment },
}
const allFamilies: readonly IpFamily[] = ['IPv4', 'IPv6']

/** Begins to watch; rules follow within a moment of each change. */
export function startNetworkPolicies(platform: PolicyPlatform, config: NetworkPoliciesConfig): Component {
  const worker = new PolicyWorker(platform, config)
  worker.start()
  return { close: () => worker.close() }
}

interface Followed {
  readonly pods: Informer<Pod>
  readonly namespaces: Informer<Namespace>
}

class PolicyWorker {
  readonly #platform: PolicyPlatform
  readonly #config: NetworkPoliciesConfig
  readonly #tasks: TaskGroup
  readonly #loop: SyncLoop
  readonly #policies: Informer<NetworkPolicy>
  readonly #node: Informer<Node>
  readonly #digest: (text: string) => string
  #followed: Followed | undefined
  readonly #applied = new Map<IpFamily, NftTable>()
  /** An earlier life may have left some. */
  readonly #tables = new Set<IpFamily>(allFamilies)
  #hasWarned = false

  constructor(platform: PolicyPlatform, config: NetworkPoliciesConfig) {
    this.#platform = platform
    this.#config = config
    this.#tasks = new TaskGroup((error) => platform.fatal(error))
    this.#policies = config.informers.for(networkPolicies)
    this.#node = config.informers.for(nodes, { fieldSelector: `metadata.name=${config.nodeName}` })
    const digest = digestWith(platform.crypto)
    this.#digest = (text) => digest(text).slice(0, 8)
    this.#loop = new SyncLoop({
      clock: platform.clock,
      minIntervalMs: minSyncMs,
      maxIntervalMs: maxSyncMs,
      sync: (isRegular) => this.#sync(isRegular),
      onFailure: (error, failures, retryMs) =>
        platform.log.error('network policies are not in effect', {
          error: messageOf(error),
          failures,
          retryMs,
        }),
    })
  }

  start(): void {
    const touch = () => this.#loop.touch()
    this.#policies.onChange({ add: touch, update: touch, delete: touch })
    this.#tasks.run('network policies', async (signal) => {
      while (!this.#policies.hasSynced()) await sleep(this.#platform.clock, pollMs, signal)
      touch()
      await this.#loop.run(signal)
    })
  }

  close(): Promise<void> {
    return this.#tasks.close()
  }

  async #sync(isRegular: boolean): Promise<void> {
    const policies = this.#policies.list()
    if (policies.length > 0) this.#followed ??= await this.#follow()
    const pods = (this.#followed?.pods.list() ?? []).map(policyPodOf).filter((pod) => pod !== undefined)
    for (const family of allFamilies) {
      const isNeeded =
        family === 'IPv4' || pods.some(({ addresses }) => addresses.some((one) => one.includes(':')))
      if (policies.length === 0 || !isNeeded) await this.#removeTable(family)
      else {
        if (isRegular) await this.#verify(family)
        await this.#apply(family, this.#tableFor(family, policies, pods))
      }
    }
  }

  async #apply(family: IpFamily, next: NftTable): Promise<void> {
    const { apply, cleanUp } = nftScripts(this.#applied.get(family), next, policyTables[family])
    this.#applied.delete(family)
    this.#tables.add(family)
    if (apply !== '') await this.#config.kernel.nft(apply)
    if (cleanUp !== '') await this.#config.kernel.nft(cleanUp)
    this.#applied.set(family, next)
  }

  async #removeTable(family: IpFamily): Promise<void> {
    if (!this.#tables.has(family)) return
    const isOurs = this.#applied.delete(family)
    try {
      await this.#config.kernel.nft(removalScript(policyTables[family]))
    } catch (error) {
      if (isOurs) throw error // else nft does not work here, and there was nothing to remove
    }
    this.#tables.delete(family)
  }

  /** With the first policy: pods, namespaces, and packets between pods of one bridge. */
  async #follow(): Promise<Followed> {
    const { informers, kernel } = this.#config
    const followed = { pods: informers.for(pods), namespaces: informers.for(namespaces) }
    const touch = () => this.#loop.touch()
    followed.pods.onChange({
      add: touch,
      update: (previous, next) => {
        if (isOtherForPolicies(previous, next)) touch()
      },
      delete: touch,
    })
    followed.namespaces.onChange({ add: touch, update: touch, delete: touch })
    await informers.waitForSync(this.#tasks.signal)
    const filtered = await Promise.all(
      allFamilies.map((family) => kernel.filterBridges(family).catch(() => false)),
    )
    const isFiltered = filtered.every((one) => one)
    if (!isFiltered && !this.#hasWarned) {
      this.#hasWarned = true
      this.#platform.log.warn('network policies do not hold between pods of this node', {
        found: 'bridged packets do not pass netfilter: the kernel lacks br_netfilter',
      })
    }
    return followed
  }

  #tableFor(family: IpFamily, policies: readonly NetworkPolicy[], found: readonly PolicyPod[]): NftTable {
    const { nodeName } = this.#config
    const gates: readonly Gate[] = gatesOf({
      policies,
      pods: [...found, ...this.#nameServer()],
      namespaces: new Map(
        (this.#followed?.namespaces.list() ?? []).map(({ metadata }) => [
          metadata.name ?? '',
          metadata.labels ?? {},
        ]),
      ),
      nodeName,
    })
    const localPods = found.filter((pod) => pod.nodeName === nodeName).flatMap(({ addresses }) => addresses)
    const spec = this.#node.get(undefined, nodeName)?.spec
    const podCidr = (spec?.podCIDRs ?? [spec?.podCIDR ?? '']).find((range) => isRangeOf(family, range))
    return policyTable(gates, { family, localPods: localPods.sort(), podCidr }, this.#digest)
  }

  /** The node's own name server, as the pods that it stands for. */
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

  async #verify(family: IpFamily): Promise<void> {
    try {
      await this.#config.kernel.nft(`list chain ${policyTables[family].table} ingress-forward\n`)
    } catch {
      this.#applied.delete(family)
    }
  }
}

/** Pods change all the time; only this matters. */
function isOtherForPolicies(previous: Pod, next: Pod): boolean {
  const facts = (pod: Pod) => JSON.stringify([policyPodOf(pod), pod.spec?.nodeName])
  return facts(previous) !== facts(next)
}
