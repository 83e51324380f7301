/**
 * Applies the Service rules of one IP family and deletes stale conntrack entries. IPv6 is set up only when
 * the first Service has an IPv6 address.
 */
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { EndpointSlice, Node, Service } from '../../lib/api/persisted.ts'
import type { LastKnown } from '../../lib/platform/host/last-known.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { ProxyBackend } from './backends.ts'
import type { KernelRules } from './kernel-rules.ts'
import { isRangeOf, type VirtualService, virtualServices } from './rules.ts'
import { FlowCleaner } from './stale-flows.ts'

export interface FamilyOptions {
  readonly log: Log
  readonly family: IpFamily
  /** Undefined if the kernel or the mode does not support the family. */
  readonly backend: ProxyBackend | undefined
  readonly kernel: KernelRules
  readonly lastKnown: LastKnown<WantedRules>
  /** Whether another sync will follow at once. */
  readonly hasMoreChanges: () => boolean
}

interface WantedRules {
  readonly services: readonly VirtualService[]
  readonly clusterCidr: string
  /** The pod CIDR of this node. */
  readonly podCidr: string | undefined
}

/** The input of a sync, shared by both families. */
export interface SyncInput {
  readonly nodeName: string
  readonly node: Node | undefined
  readonly services: readonly Service[]
  readonly slices: readonly EndpointSlice[]
  /** Comma-separated pod CIDRs, one per family; '' if unknown. */
  readonly clusterCidr: string
  readonly ownAddresses: readonly string[]
  /** Also verify that the rules still exist. */
  readonly isPeriodic: boolean
}

export class FamilyRules {
  readonly #options: FamilyOptions
  readonly #flows: FlowCleaner
  #bridgesAreFiltered = false
  #isPrepared = false
  #hasWarned = false

  constructor(options: FamilyOptions) {
    this.#options = options
    this.#flows = new FlowCleaner(options)
  }

  /** @throws ProcessError */
  async apply(facts: SyncInput): Promise<void> {
    const { family, lastKnown } = this.#options
    const { nodeName, node, clusterCidr, ownAddresses } = facts
    const zone = zoneLabelOf(node)
    const wanted = {
      services: virtualServices(facts.services, facts.slices, { family, name: nodeName, zone, ownAddresses }),
      clusterCidr: clusterCidr.split(',').find((range) => isRangeOf(family, range)) ?? '',
      podCidr: podRangeOf(node, family),
    }
    // Write the state file first, so that it is never older than the kernel's rules.
    lastKnown.write(wanted)
    await this.#write(wanted, facts.isPeriodic)
  }

  /** Restores the rules that an earlier process has saved. @throws ProcessError */
  async restore(): Promise<void> {
    const wanted = this.#options.lastKnown.readIfWritable()
    if (wanted) await this.#write(wanted, true)
  }

  async #write({ services, clusterCidr, podCidr }: WantedRules, isPeriodic: boolean): Promise<void> {
    const { family, backend } = this.#options
    const isIdle = family === 'IPv6' && services.length === 0 && !this.#isPrepared
    // No Service has an IPv6 address, so remove any IPv6 rules that an earlier process has left.
    if (isIdle) return backend?.cleanup()
    if (backend === undefined) {
      this.#warn()
      return
    }
    if (isPeriodic || !this.#isPrepared) await this.#prepare()
    if (isPeriodic) await backend.verify()
    const unfilteredBridgeCidr = this.#bridgesAreFiltered ? undefined : podCidr
    await backend.apply(services, { family, clusterCidr, unfilteredBridgeCidr })
    await this.#flows.clean(services, isPeriodic, this.#options.hasMoreChanges())
  }

  async #prepare(): Promise<void> {
    const { kernel, family, log } = this.#options
    this.#bridgesAreFiltered = await kernel.filterBridges(family).catch(() => false)
    const isForwarding = await kernel.forwardPackets(family).catch(() => false)
    if (this.#isPrepared) return
    if (!isForwarding)
      log.warn('cannot enable IP forwarding: pods cannot reach anything outside this node', { family })
    await kernel.extendTimeouts?.()
    this.#isPrepared = true
  }

  #warn(): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    const { family, log } = this.#options
    log.warn(
      `Services are unreachable at their ${family} addresses: that requires the nftables mode and kernel support`,
    )
  }
}

export function zoneLabelOf(node: Node | undefined): string {
  return node?.metadata.labels?.['topology.kubernetes.io/zone'] ?? ''
}

function podRangeOf(node: Node | undefined, family: IpFamily): string | undefined {
  const ranges = node?.spec.podCIDRs ?? [node?.spec.podCIDR ?? '']
  return ranges.find((range) => isRangeOf(family, range))
}
