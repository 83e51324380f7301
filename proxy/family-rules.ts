/**
 * The rules of one IP family: from Services to the kernel, and the flows that a change made stale. IPv6 is
 * prepared with the first Service that has such an address.
 */
import type { IpFamily } from '../api/meta/ip-address.ts'
import type { EndpointSlice, Node, Service } from '../api/types.ts'
import { messageOf } from '../platform/assert.ts'
import type { Log } from '../platform/log.ts'
import type { Dialect } from './dialects.ts'
import type { KernelRules } from './kernel-rules.ts'
import { isRangeOf, type VirtualService, virtualServices } from './rules.ts'
import { staleFlows } from './stale-flows.ts'

export interface FamilyOptions {
  readonly log: Log
  readonly family: IpFamily
  /** Undefined: this kernel cannot, or the mode has no rules for that family. */
  readonly dialect: Dialect | undefined
  readonly kernel: KernelRules
}

/** What all families are made from. */
export interface ProxyFacts {
  readonly nodeName: string
  readonly node: Node | undefined
  readonly services: readonly Service[]
  readonly slices: readonly EndpointSlice[]
  /** Where pods have their addresses, one range per family, with a comma; '' when not known. */
  readonly clusterCidr: string
  readonly ownAddresses: readonly string[]
  /** Nothing has changed: look whether the rules are still there. */
  readonly isRegular: boolean
}

export class FamilyRules {
  readonly #options: FamilyOptions
  #applied: readonly VirtualService[] = []
  #bridgesAreFiltered = false
  #isPrepared = false
  #hasWarned = false

  constructor(options: FamilyOptions) {
    this.#options = options
  }

  /** @throws ProcessError */
  async apply(facts: ProxyFacts): Promise<void> {
    const { family, dialect } = this.#options
    const { nodeName, node, clusterCidr, ownAddresses } = facts
    const zone = zoneOf(node)
    const next = virtualServices(facts.services, facts.slices, { family, name: nodeName, zone, ownAddresses })
    const isIdle = family === 'IPv6' && next.length === 0 && !this.#isPrepared
    if (isIdle) return
    if (dialect === undefined) {
      this.#warn()
      return
    }
    if (!this.#isPrepared) await this.#prepare()
    const own = podRangeOf(node, family)
    if (facts.isRegular) await dialect.verify()
    await dialect.apply(next, {
      family,
      clusterCidr: clusterCidr.split(',').find((range) => isRangeOf(family, range)) ?? '',
      unfilteredBridgeCidr: this.#bridgesAreFiltered ? undefined : own,
    })
    await this.#endFlows(next)
  }

  async #prepare(): Promise<void> {
    const { kernel, family, log } = this.#options
    this.#bridgesAreFiltered = await kernel.filterBridges(family).catch(() => false)
    const isForwarding = await kernel.forwardPackets(family).catch(() => false)
    if (!isForwarding)
      log.warn('this node does not forward packets: pods reach nothing beyond it', { family })
    this.#isPrepared = true
  }

  async #endFlows(next: readonly VirtualService[]): Promise<void> {
    const { kernel, family, log } = this.#options
    const flows = staleFlows(this.#applied, next)
    this.#applied = next
    for (const flow of flows) {
      await kernel.deleteFlow(flow, family).catch((error: unknown) => {
        log.warn('could not end stale UDP flows', { ...flow, error: messageOf(error) })
      })
    }
  }

  #warn(): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    const { family, log } = this.#options
    log.warn(
      `Services cannot be reached at their ${family} addresses: that needs nftables, and a kernel with it`,
    )
  }
}

export function zoneOf(node: Node | undefined): string {
  return node?.metadata.labels?.['topology.kubernetes.io/zone'] ?? ''
}

function podRangeOf(node: Node | undefined, family: IpFamily): string | undefined {
  const ranges = node?.spec?.podCIDRs ?? [node?.spec?.podCIDR ?? '']
  return ranges.find((range) => isRangeOf(family, range))
}
