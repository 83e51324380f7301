/**
 * Deletes stale conntrack entries. A UDP flow is never closed, so it would keep going to a removed endpoint
 * for as long as packets arrive. A flow that began while the rules were missing would likewise keep bypassing
 * them. The flows are read from the kernel, so a new process deletes only those that are stale.
 *
 * Source: `pkg/proxy/conntrack/cleanup.go`.
 */
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { FlowFilter, KernelRules, UdpFlow } from './kernel-rules.ts'
import type { ServiceTarget, VirtualService } from './rules.ts'

/** The serving endpoints behind each `address port`. The address of a node port is `*`. */
type Frontends = ReadonlyMap<string, readonly ServiceTarget[]>

export class FlowCleaner {
  readonly #kernel: KernelRules
  readonly #family: IpFamily
  readonly #log: Log
  #latest: Frontends = new Map()
  /** All frontends that have existed since the last cleanup. Undefined unless a cleanup is due. */
  #uncleaned: Frontends | undefined

  constructor({
    kernel,
    family,
    log,
  }: { readonly kernel: KernelRules; readonly family: IpFamily; readonly log: Log }) {
    this.#kernel = kernel
    this.#family = family
    this.#log = log
  }

  /**
   * Call this after the rules for `services` have been written. A failure is logged, and the next call tries
   * again. With `hasMoreChanges`, the cleanup is postponed to the next call, but only once. Postponing pays
   * because a cleanup is slow on a busy node, and is cheapest once a pod has left all of its Services.
   */
  async clean(
    services: readonly VirtualService[],
    isPeriodic: boolean,
    hasMoreChanges = false,
  ): Promise<void> {
    const next = frontendsOf(services)
    const previous = this.#latest
    const overdue = this.#uncleaned
    this.#latest = next
    if (!overdue && !canStrandFlows(previous, next) && (!isPeriodic || next.size === 0)) return
    const known = new Map([...(overdue ?? previous), ...next])
    this.#uncleaned = known
    if (hasMoreChanges && !overdue) return
    try {
      const stale = (await this.#kernel.listFlows(this.#family)).filter((flow) => isStale(flow, known, next))
      for (const filter of filtersFor(stale, next)) await this.#kernel.deleteFlow(filter, this.#family)
      this.#uncleaned = undefined
    } catch (error) {
      this.#log.warn('cannot delete stale UDP conntrack entries', { error: messageOf(error) })
    }
  }
}

/**
 * Whether the change can leave stale flows: an endpoint was removed, or a frontend may have had flows before
 * it had an endpoint.
 */
function canStrandFlows(previous: Frontends, next: Frontends): boolean {
  return [...new Set([...previous.keys(), ...next.keys()])].some((key) => {
    const before = previous.get(key)?.map(({ ip, port }) => `${ip} ${port}`)
    const after = next.get(key)?.map(({ ip, port }) => `${ip} ${port}`)
    const kept = new Set(after)
    return (
      before === undefined || (before.length === 0 ? kept.size > 0 : before.some((one) => !kept.has(one)))
    )
  })
}

function isStale({ original, actual }: UdpFlow, previous: Frontends, next: Frontends): boolean {
  const behind = (frontends: Frontends) =>
    frontends.get(`${original.ip} ${original.port}`) ?? frontends.get(`* ${original.port}`)
  const serving = behind(next) ?? (behind(previous) && [])
  return serving?.every(({ ip, port }) => ip !== actual.ip || port !== actual.port) ?? false
}

/**
 * The filters that delete the stale flows. Each deletion scans the kernel's whole table, so an endpoint that
 * has left all Services gets one filter for all of its flows.
 */
function filtersFor(stale: readonly UdpFlow[], frontends: Frontends): readonly FlowFilter[] {
  const serving = new Set([...frontends.values()].flat().map(({ ip }) => ip))
  const filters = stale.map(({ original, actual }) =>
    serving.has(actual.ip) || original.ip === actual.ip ? { original, actual } : { actual },
  )
  return [...new Map(filters.map((filter) => [JSON.stringify(filter), filter])).values()]
}

function frontendsOf(services: readonly VirtualService[]): Frontends {
  const frontends = new Map<string, readonly ServiceTarget[]>()
  for (const { protocol, clusterIp, externalIps, port, nodePort, serving } of services) {
    if (protocol !== 'udp') continue
    for (const ip of [clusterIp, ...externalIps]) frontends.set(`${ip} ${port}`, serving)
    if (nodePort !== undefined) frontends.set(`* ${nodePort}`, serving)
  }
  return frontends
}
