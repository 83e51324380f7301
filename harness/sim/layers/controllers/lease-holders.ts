/**
 * Checks that each Lease has at most one leader, and that while one process leads, the other candidates write
 * nothing but that Lease. Leadership is read from each process's metric, and writes are observed as they are
 * sent. Nothing stops an unfenced process that was paused, so it is exempt briefly after it resumes.
 *
 * A holder that promises to fence its writes may be replaced without knowing it. Such a holder has no
 * exemption: it sends no unfenced write, and none of its writes is applied outside its term.
 */
import { parseFencedPath, termRecordOf } from '../../../../lib/api/coordination/leader-term.ts'
import { leases } from '../../../../lib/api/coordination/lease.ts'
import type { Lease } from '../../../../lib/api/persisted.ts'
import type { ObservedTerm, ApiWrite } from '../../../../lib/client/model/api-backend.ts'
import type { ObjectChange, ObjectLog } from '../../../../lib/client/model/object-log.ts'
import type { Metrics } from '../../../../lib/platform/metrics.ts'
import type { HttpClient } from '../../../../lib/platform/network.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import type { Simulation } from '../../run/simulation.ts'

const wakeUpMs = 50
const leasesPath = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases'

interface Candidate {
  readonly lease: string
  isLeading: boolean
  /** The current term, or the last one. */
  term: ObservedTerm | undefined
}

export class LeaseHolders {
  /** Receives each write of a candidate, except those of its Lease and of Events. */
  onWrite: (lease: string, request: string) => void = () => {}
  readonly #simulation: Simulation
  readonly #objects: ObjectLog
  readonly #candidates = new Map<SimProcess, Candidate>()
  /** The processes that promised, in their last write of their Lease, to fence their writes. */
  readonly #promisers = new Set<string>()

  constructor(simulation: Simulation, objects: ObjectLog) {
    this.#simulation = simulation
    this.#objects = objects
    objects.onChange((change) => this.#checkChange(change))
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

  termOf(process: SimProcess): ObservedTerm | undefined {
    return this.#candidates.get(process)?.term
  }

  leaders(): readonly SimProcess[] {
    return [...this.#candidates]
      .filter(([process, { isLeading }]) => isLeading && process.isAlive)
      .map(([process]) => process)
  }

  /** Checks a write that is about to be sent. */
  noteWrite(process: SimProcess, method: string, sentPath: string): void {
    const { path = sentPath, term } = parseFencedPath(sentPath) ?? {}
    const lease = this.#candidates.get(process)?.lease
    if (
      lease === undefined ||
      (method === 'POST' && path === leasesPath) ||
      path === `${leasesPath}/${lease}`
    )
      return
    if (!term && this.#promisers.has(process.name))
      this.#simulation.violate('fencing', `${process.name} sends ${method} ${path} without its term`)
    this.#checkAlone(process, `sends ${method} ${path}`)
    if (path.includes('/events')) return
    this.#simulation.fire('api-write', process.name)
    this.onWrite(lease, `${process.name} sent ${method} ${path}`)
  }

  #leaseOf(name: string | undefined): Lease | undefined {
    return this.#objects.get(leases, `kube-system/${name}`)
  }

  #checkChange({ kind, key, causes }: ObjectChange): void {
    const lease = kind.kind === leases.kind ? this.#objects.get(leases, key) : undefined
    const holder = lease?.spec.holderIdentity ?? ''
    if (termRecordOf(lease)?.renewsWithinMs) this.#promisers.add(holder)
    else this.#promisers.delete(holder)
    const isDeposed = ({ options }: ApiWrite): boolean => {
      const term = options.fence?.term
      return term !== undefined && termRecordOf(this.#leaseOf(term.leaseName))?.id !== term.id
    }
    if (causes.length > 0 && causes.every(isDeposed))
      this.#simulation.violate(
        'fencing',
        `${causes[0]?.origin.process} changed ${kind.kind} ${key} after its term`,
      )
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
    const isFencedOut = ({ name }: SimProcess): boolean =>
      this.#promisers.has(name) && this.#leaseOf(lease)?.spec.holderIdentity !== name
    if (rival && ![rival, process].some(isFencedOut) && isAwake(rival) && isAwake(process))
      this.#simulation.violate('one lease holder', `${process.name} ${deed} while ${rival.name} leads`)
  }
}
