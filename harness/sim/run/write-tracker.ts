/**
 * Notes what each component knew when it sent a write, and turns the object log into the events of a report.
 * The tracker returns the backend's promises unchanged and only listens to them, so that recording does not
 * reorder a run.
 */
import { parseFencedPath, termRecordOf } from '../../../lib/api/coordination/leader-term.ts'
import { leases } from '../../../lib/api/coordination/lease.ts'
import { valueAt } from '../../../lib/api/meta/json.ts'
import { objectKey } from '../../../lib/client/index.ts'
import {
  type ApiBackend,
  describeWrite,
  type RequestOrigin,
  type ApiWrite,
} from '../../../lib/client/model/api-backend.ts'
import { type ObjectChange, type ObjectLog, storeRevisionOf } from '../../../lib/client/model/object-log.ts'
import { resourcePath } from '../../../lib/client/resource-client.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { HttpClient } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { SimProcess } from '../../../lib/platform/sim/index.ts'
import type { WriteRequest } from '../../../lib/trace/events.ts'
import type { TracedChange } from '../../../lib/trace/objects.ts'
import { counted } from '../../../lib/trace/wording.ts'
import { differenceOf, preconditionsOf } from '../../report/object-events.ts'
import type { Simulation } from './simulation.ts'

const readsMax = 3

interface Sent extends Pick<WriteRequest, 'sentMs' | 'delivered' | 'reads'> {
  readonly revision: number
}

export class WriteTracker {
  readonly #simulation: Simulation
  readonly #objects: ObjectLog
  /** By `RequestOrigin`, an object that is unique to one write and is shared by the copies of that write. */
  readonly #sent = new WeakMap<RequestOrigin, Sent>()
  /** By process, the revision that each watch has delivered. A process's controllers share its watches. */
  readonly #delivered = new WeakMap<SimProcess, Record<string, number>>()
  readonly #requests: { readonly process: string; readonly atMs: number; readonly url: URL }[] = []

  constructor(simulation: Simulation, objects: ObjectLog) {
    this.#simulation = simulation
    this.#objects = objects
  }

  /** Wraps the backend of one controller, scheduler or kubelet. */
  wrap(backend: ApiBackend, process: SimProcess): ApiBackend {
    const simulation = this.#simulation
    const delivered = this.#delivered.get(process) ?? {}
    let reads: WriteRequest['reads'] = []
    this.#delivered.set(process, delivered)
    const noteRead = <T>(
      request: string,
      response: Promise<T>,
      describe: (found: T) => string,
    ): Promise<T> => {
      const note = (result: string): void => {
        reads = [...reads, { atMs: simulation.world.nowMs, text: `${request} → ${result}` }].slice(-readsMax)
      }
      return this.#listen(
        response,
        (found) => note(describe(found)),
        (error) => note(messageOf(error)),
      )
    }
    return {
      get: (collection, name, options) =>
        noteRead(
          `get ${collection.kind.kind} ${objectKey(collection.namespace, name)}`,
          backend.get(collection, name, options),
          (found) => `revision ${valueAt(found, ['metadata', 'resourceVersion'])}`,
        ),
      list: (collection, options) =>
        noteRead(
          `list ${collection.kind.resource}`,
          backend.list(collection, options),
          ({ items, resourceVersion }) => `${counted(items.length, 'item')} at revision ${resourceVersion}`,
        ),
      watch: (collection, options) => {
        const { kind } = collection.kind
        delivered[kind] = Number(options.resourceVersion ?? 0)
        return this.#listen(backend.watch(collection, options), (stream) => {
          const read = stream.read.bind(stream)
          stream.read = () =>
            this.#listen(read(), (event) => {
              if (event)
                delivered[kind] =
                  'object' in event ? storeRevisionOf(event.object) : Number(event.resourceVersion)
            })
        })
      },
      write: (write) => {
        const sentMs = simulation.world.nowMs
        const { revision } = this.#objects
        if (simulation.isRecorded)
          this.#sent.set(write.origin, { sentMs, revision, reads, delivered: { ...delivered } })
        return backend.write(write)
      },
    }
  }

  /** Records the URLs of writes. Only the URL shows a write's apiserver, and the term that it carried. */
  recordUrls(platform: Platform, process: string): Platform {
    const { network } = platform
    const tapped = (client: HttpClient): HttpClient => ({
      ...client,
      request: (call) => {
        if (this.#simulation.isRecorded && call.method !== 'GET')
          this.#requests.push({ process, atMs: this.#simulation.world.nowMs, url: new URL(call.url) })
        return client.request(call)
      },
    })
    return {
      ...platform,
      network: { ...network, httpClient: (options) => tapped(network.httpClient(options)) },
    }
  }

  /** The last `count` changes, without the renewals of Leases, which would hide everything else. */
  changes(count: number): readonly TracedChange[] {
    const holderOf = (lease: unknown): unknown => valueAt(lease, ['spec', 'holderIdentity'])
    return this.#objects.changes
      .filter(({ kind, before, after }) => kind.kind !== leases.kind || holderOf(before) !== holderOf(after))
      .slice(-count)
      .map((change) => {
        const {
          kind: { kind },
          key,
          atMs,
          revision,
          before,
          after,
          causes,
        } = change
        const authors = causes.map(({ origin: { author, process } }) =>
          author === 'user' ? author : `${author} on ${process}`,
        )
        const [write] = causes.slice(-1)
        return {
          type: 'object',
          process: `${kind} ${key}`,
          atMs,
          revision,
          author: [...new Set(authors)].join(' or ') || 'the apiserver',
          ...differenceOf(kind, before, after),
          request: write && this.#requestOf(write, change),
        }
      })
  }

  #requestOf(write: ApiWrite, change: ObjectChange): WriteRequest | undefined {
    const { origin, kind, namespace, verb, name, body, options } = write
    const sent = this.#sent.get(origin)
    if (sent === undefined) return undefined
    const { revision, ...known } = sent
    const path = resourcePath(kind, {
      namespace,
      name: (verb !== 'create' || write.subresource) && name ? name : undefined,
      subresource: write.subresource || undefined,
    })
    const urls = this.#requests
      .filter(({ process, atMs }) => process === origin.process && sent.sentMs <= atMs && atMs <= change.atMs)
      .filter(({ url }) => url.pathname.endsWith(path))
      .map(({ url }) => url)
    // Keep only the requests of the first term. While the write was in flight, its process may have begun
    // another term and written to the same path.
    const termOf = (url: URL) => parseFencedPath(url.pathname)?.term
    const term = urls[0] && termOf(urls[0])
    const apiservers = urls.filter((url) => termOf(url)?.id === term?.id).map((url) => url.hostname)
    const termAt = (at: number): string =>
      termRecordOf(this.#objects.get(leases, `${term?.namespace}/${term?.leaseName}`, at))?.id ?? 'none'
    const settings = (['propagationPolicy', 'gracePeriodSeconds'] as const)
      .filter((option) => options[option] !== undefined)
      .map((option) => `${option} ${options[option]}`)
    return {
      ...known,
      sender: origin.process,
      text: [describeWrite(write), ...settings].join(', '),
      apiserver: [...new Set(apiservers)].join(' or ') || 'a1, a model of the API',
      preconditions: preconditionsOf(body ?? options),
      term: term && {
        carried: term.id,
        whenSent: termAt(revision),
        whenApplied: termAt(change.revision - 1),
      },
    }
  }

  #listen<T>(
    promise: Promise<T>,
    onValue: (value: T) => void,
    onError = (_error: unknown): void => {},
  ): Promise<T> {
    if (this.#simulation.isRecorded) promise.then(onValue, onError)
    return promise
  }
}
