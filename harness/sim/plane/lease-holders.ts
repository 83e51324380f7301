/**
 * Checks that each Lease has at most one leader, and that a former leader makes no writes, except to the
 * `unfenced` paths, while another leads. Leadership is read from each process's metric, and writes are
 * observed as they are sent. Leader election cannot fence a paused process, so one is exempt briefly after it
 * resumes.
 */
import type { Metrics } from '../../../platform/metrics.ts'
import type { HttpClient } from '../../../platform/network.ts'
import type { Platform } from '../../../platform/platform.ts'
import type { SimProcess } from '../../../platform/sim/index.ts'
import type { Simulation } from '../simulation.ts'

const wakeUpMs = 50
/** Paths that a non-leader may write. Requesting a token includes creating its ServiceAccount. */
const unfenced = /\/(leases|events|token|kube-system\/serviceaccounts|tokenreviews|subjectaccessreviews)\b/

export class LeaseHolders {
  readonly #simulation: Simulation
  /** Each process that ever led. */
  readonly #holders = new Map<SimProcess, { readonly lease: string; readonly isLeading: boolean }>()
  #hasLostTrack = false

  constructor(simulation: Simulation) {
    this.#simulation = simulation
    simulation.roles.set('lease-holders', () => this.#leaders().map(({ name }) => name))
  }

  /** True after a leadership change or a pod creation with unknown outcome. Either can cause surplus pods. */
  get hasLostTrack(): boolean {
    return this.#hasLostTrack
  }

  /** Returns the instrumented platform for the process. */
  watch(process: SimProcess): Platform {
    const { metrics, network } = process.platform
    const gauge: Metrics['gauge'] = (instrument) => {
      const inner = metrics.gauge(instrument)
      if (instrument.name !== 'leader_election_master_status') return inner
      return { ...inner, set: (value, labels) => this.#note(process, labels?.['name'] ?? '', value === 1) }
    }
    return {
      ...process.platform,
      metrics: { ...metrics, gauge },
      network: { ...network, httpClient: (options) => this.#tap(process, network.httpClient(options)) },
    }
  }

  #leaders(): readonly SimProcess[] {
    return [...this.#holders]
      .filter(([process, { isLeading }]) => isLeading && process.isAlive)
      .map(([process]) => process)
  }

  #note(process: SimProcess, lease: string, isLeading: boolean): void {
    this.#hasLostTrack ||= [...this.#holders.values()].some((holder) => holder.lease === lease)
    this.#holders.set(process, { lease, isLeading })
    if (isLeading) this.#checkAlone(process, `begins to lead ${lease}`)
  }

  #tap(process: SimProcess, client: HttpClient): HttpClient {
    const request: HttpClient['request'] = async (call) => {
      const { method, url } = call
      if (method === 'GET' || unfenced.test(url)) return client.request(call)
      this.#checkAlone(process, `sends ${method} ${url}`)
      this.#simulation.fire('api-write', process.name)
      let isKnown = false
      try {
        const response = await client.request(call)
        isKnown = response.status < 500
        return response
      } finally {
        this.#hasLostTrack ||= !isKnown && method === 'POST' && new URL(url).pathname.endsWith('/pods')
      }
    }
    return { ...client, request }
  }

  #checkAlone(process: SimProcess, deed: string): void {
    const isAwake = ({ name, isAlive }: SimProcess): boolean =>
      isAlive && (this.#simulation.slots.get(name)?.awakeMs ?? 0) > wakeUpMs
    const lease = this.#holders.get(process)?.lease
    const rival = this.#leaders().find(
      (other) => other !== process && this.#holders.get(other)?.lease === lease,
    )
    if (rival && isAwake(rival) && isAwake(process))
      this.#simulation.violate('one lease holder', `${process.name} ${deed} while ${rival.name} leads`)
  }
}
