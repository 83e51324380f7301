/**
 * Checks that each Lease has at most one leader, and that while one process leads, the other candidates write
 * nothing but that Lease. Leadership is read from each process's metric, and writes are observed as they are
 * sent. Leader election cannot fence a paused process, so one is exempt briefly after it resumes.
 */
import type { Metrics } from '../../../platform/metrics.ts'
import type { HttpClient } from '../../../platform/network.ts'
import type { Platform } from '../../../platform/platform.ts'
import type { SimProcess } from '../../../platform/sim/index.ts'
import type { Term } from '../../objects/api-backend.ts'
import type { ObjectLog } from '../../objects/object-log.ts'
import type { Simulation } from '../simulation.ts'

const wakeUpMs = 50
const leasesPath = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases'

interface Candidate {
  readonly lease: string
  isLeading: boolean
  /** The current term, or the last one. */
  term: Term | undefined
}

export class LeaseHolders {
  /** Receives each write of a candidate, except those of its Lease and of Events. */
  onWrite: (lease: string, request: string) => void = () => {}
  readonly #simulation: Simulation
  readonly #objects: ObjectLog
  readonly #candidates = new Map<SimProcess, Candidate>()

  constructor(simulation: Simulation, objects: ObjectLog) {
    this.#simulation = simulation
    this.#objects = objects
    simulation.roles.set('lease-holders', () => this.leaders().map(({ name }) => name))
  }

  /** Returns the instrumented platform for a candidate for `lease`. */
  watch(process: SimProcess, lease: string): Platform {
    const { metrics, network } = process.platform
    const candidate: Candidate = { lease, isLeading: false, term: undefined }
    const setLeading = (value: number): void => {
      candidate.isLeading = value === 1
      if (!candidate.isLeading) return
      candidate.term = { startRevision: this.#objects.revision }
      this.#checkAlone(process, `begins to lead ${lease}`)
    }
    const gauge: Metrics['gauge'] = (instrument) => {
      const inner = metrics.gauge(instrument)
      return instrument.name === 'leader_election_master_status' ? { ...inner, set: setLeading } : inner
    }
    this.#candidates.set(process, candidate)
    return {
      ...process.platform,
      metrics: { ...metrics, gauge },
      network: { ...network, httpClient: (options) => this.#tap(process, network.httpClient(options)) },
    }
  }

  termOf(process: SimProcess): Term | undefined {
    return this.#candidates.get(process)?.term
  }

  leaders(): readonly SimProcess[] {
    return [...this.#candidates].flatMap(([process, { isLeading }]) =>
      isLeading && process.isAlive ? [process] : [],
    )
  }

  /** Takes a write that is about to be sent. */
  noteWrite(process: SimProcess, method: string, path: string): void {
    const lease = this.#candidates.get(process)?.lease
    if (
      lease === undefined ||
      (method === 'POST' && path === leasesPath) ||
      path === `${leasesPath}/${lease}`
    )
      return
    this.#checkAlone(process, `sends ${method} ${path}`)
    if (path.includes('/events')) return
    this.#simulation.fire('api-write', process.name)
    this.onWrite(lease, `${process.name} sent ${method} ${path}`)
  }

  #tap(process: SimProcess, client: HttpClient): HttpClient {
    const request: HttpClient['request'] = (call) => {
      if (call.method !== 'GET') this.noteWrite(process, call.method, new URL(call.url).pathname)
      return client.request(call)
    }
    return { ...client, request }
  }

  #checkAlone(process: SimProcess, deed: string): void {
    const isAwake = ({ name, isAlive }: SimProcess): boolean =>
      isAlive && (this.#simulation.slots.get(name)?.awakeMs ?? 0) > wakeUpMs
    const lease = this.#candidates.get(process)?.lease
    const rival = this.leaders().find(
      (other) => other !== process && this.#candidates.get(other)?.lease === lease,
    )
    if (rival && isAwake(rival) && isAwake(process))
      this.#simulation.violate('one lease holder', `${process.name} ${deed} while ${rival.name} leads`)
  }
}
