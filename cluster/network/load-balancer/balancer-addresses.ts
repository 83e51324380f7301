/**
 * Makes the addresses of LoadBalancer Services reachable from the host, with the proxy's rules. Needs root.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { livenessClock, type Timer } from '../../../lib/platform/clock.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import {
  type BalancerRules,
  createBalancerRules,
  createKernelRules,
  SyncLoop,
} from '../../../addons/proxy/index.ts'
import { balancerTableOf } from './balancer-table.ts'
import type { Balancer } from './published-ports.ts'
import { probePeriodMs, type SilentNodes } from './silent-nodes.ts'

export type BalancerPlatform = Pick<Platform, 'clock' | 'crypto' | 'log' | 'processes'>

const minSyncMs = 50
/** How often the rules are read back, because a reload of the host's firewall deletes them. */
const verifyMs = 10_000

export class BalancerAddresses {
  readonly loop: SyncLoop
  readonly #platform: BalancerPlatform
  readonly #cidr: string
  readonly #nodes: SilentNodes
  readonly #rules: BalancerRules
  /** Undefined until `set` is called. Meanwhile the kernel keeps the rules that an earlier process wrote. */
  #balancers: readonly Balancer[] | undefined
  /** The addresses of the endpoints that get new flows, by the id of the port. */
  #offered: ReadonlyMap<string, ReadonlySet<string>> = new Map()
  #probes: Timer | undefined
  #hasOldRoutes = true

  constructor(platform: BalancerPlatform, cidr: string, nodes: SilentNodes) {
    const { clock, log, processes } = platform
    this.#platform = platform
    this.#cidr = cidr
    this.#nodes = nodes
    this.#rules = createBalancerRules(platform, createKernelRules(processes), balancerTableOf(cidr))
    this.loop = new SyncLoop({
      clock,
      minIntervalMs: minSyncMs,
      maxIntervalMs: verifyMs,
      sync: (isPeriodic) => this.#sync(isPeriodic),
      onFailure: (error, failures, retryMs) =>
        log.error('cannot write the rules for load balancers', {
          error: messageOf(error),
          failures,
          retryMs,
        }),
    })
  }

  set(balancers: readonly Balancer[]): void {
    this.#balancers = balancers
    this.loop.touch()
    this.#probe()
  }

  /** Stops the probes of nodes. The rules stay in the kernel, so traffic goes on. */
  close(): void {
    this.#probes?.cancel()
  }

  /**
   * Makes `SilentNodes` keep probing the endpoints' nodes. It probes only when it is asked about a node, and
   * nothing else asks, because the kernel forwards a load balancer's traffic by itself.
   */
  #probe(): void {
    this.#probes?.cancel()
    if (!this.#balancers?.some(({ serving }) => serving.length > 1)) return
    for (const { serving } of this.#balancers) this.#nodes.reachable(serving)
    this.#probes = livenessClock(this.#platform.clock).setTimer(probePeriodMs, () => this.#probe())
  }

  /**
   * The endpoints for new flows. With session affinity, an endpoint that already has clients stays in the
   * list while its node responds, even if other endpoints are preferred.
   */
  #targetsOf({ id, targets, affinitySeconds }: Balancer): Balancer['targets'] {
    const preferred = new Set(this.#nodes.preferred(targets))
    const bound = affinitySeconds === undefined ? undefined : this.#offered.get(id)
    return this.#nodes.reachable(targets).filter((one) => preferred.has(one) || bound?.has(one.ip))
  }

  async #sync(isPeriodic: boolean): Promise<void> {
    const ports = this.#balancers?.map((one) => {
      return { ...one, targets: this.#targetsOf(one), serving: this.#nodes.reachable(one.serving) }
    })
    if (ports === undefined) return
    this.#offered = new Map(ports.map(({ id, targets }) => [id, new Set(targets.map(({ ip }) => ip))]))
    await this.#rules(ports, isPeriodic)
    if (ports.length === 0 || !this.#hasOldRoutes) return
    // Releases up to 0.6.0 gave a load balancer without endpoints an `unreachable` route, which would
    // take precedence over the rules.
    const args = ['-4', 'route', 'flush', 'root', this.#cidr, 'type', 'unreachable']
    await this.#platform.processes.run({ command: 'ip', args, timeoutMs: verifyMs })
    this.#hasOldRoutes = false
  }
}
