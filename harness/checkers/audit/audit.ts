/**
 * Checks every request of the clients that it wraps, and every change in the log:
 *
 *     each response   is correct for a state that the store had while the request was in flight
 *     each change     is the effect of a request that was in flight or whose outcome is unknown
 *     each request    takes effect at most once, and not at all if it was refused
 *
 * It also attributes changes to requests, so register it with the log before anything that reads `causes`.
 */
import type { KubeObject } from '../../../lib/api/kind.ts'
import { deepEqual, trusted, valueAt } from '../../../lib/api/meta/json.ts'
import { ApiError, isNotFound } from '../../../lib/api/meta/status.ts'
import {
  type ComponentClient,
  keyOf,
  type ListOptions,
  type ListResult,
  objectKey,
  type WatchOptions,
  type WatchStream,
} from '../../../lib/client/index.ts'
import {
  type ApiBackend,
  apiBackendOf,
  type Collection,
  clientOfBackend,
  describeWrite,
  isDefiniteFailure,
  type RequestOrigin,
  type ApiWrite,
} from '../../../lib/client/model/api-backend.ts'
import { isLogged, type ObjectChange, type ObjectLog } from '../../../lib/client/model/object-log.ts'
import { ModelSelection } from '../../../lib/client/model/read-model.ts'
import { isAboutToBeRemoved } from '../../../lib/client/model/write-model.ts'
import {
  describeObject,
  listProblem,
  oldestAllowed,
  type PageEnd,
  type ReadProblem,
  WatchCheck,
  type Window,
} from './read-checks.ts'
import {
  describeDifference,
  explains,
  isAlike,
  isComposite,
  refusalProblem,
  successProblem,
} from './write-checks.ts'

export interface ApiAuditorOptions {
  readonly objects: ObjectLog
  readonly violate: (checker: string, message: string) => void
  /**
   * Whether only audited clients write the object. If so, each of its changes must be explained by a request.
   */
  readonly isClosed: (change: ObjectChange) => boolean
  /**
   * Set if a response can arrive before the log has its change, so that checks must wait for `stop`. Each
   * call returns a function. After `stop`, that function gives an upper bound on the revision that the store
   * had when `laterCeiling` was called.
   */
  readonly laterCeiling?: () => () => number
}

/** A write that may take effect. */
interface OpenWrite {
  readonly write: ApiWrite
  window: Window
  /**
   * The change that this write made. It is set once the log has a change that no other request can have made.
   */
  effect: ObjectChange | undefined
}

/** The kinds whose status the apiserver itself updates, when it admits a write or an eviction. */
const chargedKinds = new Set(['ResourceQuota', 'PodDisruptionBudget'])

export class Audit {
  readonly #options: ApiAuditorOptions
  readonly #open = new Set<OpenWrite>()
  readonly #pages = new Map<string, PageEnd>()
  readonly #deferred: (() => void)[] = []
  /** The highest revision in any response. */
  #seen = 0

  constructor(options: ApiAuditorOptions) {
    this.#options = options
    options.objects.onChange((change) => this.check('API writes', '', () => this.#attribute(change)))
  }

  /** `adjust` can wrap the audited backend, to change requests before they are checked. */
  client(
    inner: ComponentClient,
    originOf: () => RequestOrigin,
    adjust = (backend: ApiBackend) => backend,
  ): ComponentClient {
    const backend = apiBackendOf(inner)
    const audited: ApiBackend = {
      get: (collection, name, options) =>
        isLogged(collection.kind) && !options.subresource
          ? this.#get(collection, name, options.resourceVersion, backend.get(collection, name, options))
          : backend.get(collection, name, options),
      list: (collection, options) =>
        isLogged(collection.kind)
          ? this.#list(backend, collection, options)
          : backend.list(collection, options),
      watch: (collection, options) =>
        isLogged(collection.kind)
          ? this.#watch(backend, collection, options)
          : backend.watch(collection, options),
      write: (write) =>
        isLogged(write.kind) && !['token', 'storage'].includes(write.subresource)
          ? this.#write(backend, write)
          : backend.write(write),
    }
    return clientOfBackend(adjust(audited), originOf, inner)
  }

  /**
   * Returns a function that runs the checks deferred so far. Call that function once the log has caught up.
   */
  stop(): () => void {
    const checks = this.#deferred.splice(0)
    return () => {
      for (const check of checks) check()
    }
  }

  get #floor(): number {
    return Math.max(this.#options.objects.revision, this.#seen)
  }

  #windowFrom(floor: number, response?: unknown): Window {
    const ceiling = this.#options.laterCeiling?.()
    if (!ceiling) return { floor, ceiling: this.#options.objects.revision }
    this.#seen = Math.max(this.#seen, Number(valueAt(response, ['metadata', 'resourceVersion']) ?? 0))
    return {
      floor,
      get ceiling() {
        return ceiling()
      },
    }
  }

  /** Runs `find` now, or after `stop` if the log is behind. */
  check(checker: string, subject: string | (() => string), find: () => ReadProblem): void {
    const run = (): void => {
      const problem = find()
      if (problem === undefined) return
      this.#options.violate(checker, `${typeof subject === 'string' ? subject : subject()} ${problem}`.trim())
    }
    if (this.#options.laterCeiling) this.#deferred.push(run)
    else run()
  }

  async #get(
    { kind, namespace }: Collection,
    name: string,
    version: string | undefined,
    call: Promise<unknown>,
  ): Promise<unknown> {
    const floor = this.#floor
    const check = (found: KubeObject | undefined): void => {
      const window = this.#windowFrom(floor, found)
      const key = objectKey(namespace, name)
      const oldest = oldestAllowed(version, window)
      this.check('API reads', `a get of ${kind.resource}/${key} at version ${oldest} or later`, () => {
        const states =
          oldest > window.ceiling ? [] : this.#options.objects.states(kind, key, oldest, window.ceiling)
        if (states.some((state) => deepEqual(state, found))) return undefined
        return `returned ${describeObject(found)}, while the object was ${states.map(describeObject).join(', ')}`
      })
    }
    try {
      const found = await call
      check(trusted(found))
      return found
    } catch (error) {
      if (isNotFound(error)) check(undefined)
      else this.#checkReadError(`a get of ${kind.resource}`, error)
      throw error
    }
  }

  /**
   * The clients send only valid reads, so these can fail only for lack of permission, history or capacity.
   */
  #checkReadError(subject: string, error: unknown): void {
    if (error instanceof ApiError && [400, 404, 405, 409, 422, 500].includes(error.code))
      this.#options.violate('API reads', `${subject} failed with ${error.code}: ${error.message}`)
  }

  async #list(
    backend: ApiBackend,
    collection: Collection,
    options: ListOptions,
  ): Promise<ListResult<KubeObject>> {
    const floor = this.#floor
    const subject = (): string => describeRead('list', collection, options)
    const list = await backend.list(collection, options).catch((error: unknown) => {
      this.#checkReadError(subject(), error)
      throw error
    })
    const window = this.#windowFrom(floor, { metadata: list })
    const after = this.#pages.get(`${collection.kind.resource} ${options.continue}`)
    const last = list.items.at(-1)
    if (list.continue && last)
      this.#pages.set(`${collection.kind.resource} ${list.continue}`, {
        revision: Number(list.resourceVersion),
        key: keyOf(last),
      })
    const selection = new ModelSelection(this.#options.objects, collection, options)
    this.check('API lists', subject, () => listProblem(selection, { options, window, after }, list))
    return list
  }

  async #watch(
    backend: ApiBackend,
    collection: Collection,
    options: WatchOptions,
  ): Promise<WatchStream<KubeObject>> {
    const floor = this.#floor
    const subject = (): string => describeRead('watch', collection, options)
    const fail = (error: unknown): never => {
      this.#checkReadError(subject(), error)
      throw error
    }
    const stream = await backend.watch(collection, options).catch(fail)
    const window = this.#windowFrom(floor)
    let check: WatchCheck | undefined
    return {
      ...stream,
      requestBookmark: async () => {
        const acknowledged = this.#floor
        const revision = await stream.requestBookmark?.()
        this.check('API watches', subject, () =>
          revision !== undefined && revision < acknowledged
            ? `promised a bookmark of revision ${revision}, when the store had reached ${acknowledged}`
            : undefined,
        )
        return revision
      },
      read: async () => {
        const event = await stream.read().catch(fail)
        const now = this.#windowFrom(floor)
        if (event)
          this.check('API watches', subject, () => {
            check ??= new WatchCheck(
              new ModelSelection(this.#options.objects, collection, options),
              options,
              window,
            )
            return check.check(event, now.ceiling)
          })
        return event
      },
    }
  }

  async #write(backend: ApiBackend, write: ApiWrite): Promise<unknown> {
    const { objects, laterCeiling } = this.#options
    const open: OpenWrite = { write, window: { floor: this.#floor, ceiling: Infinity }, effect: undefined }
    const subject = (): string => `${describeWrite(write)} by ${write.origin.process}`
    this.#open.add(open)
    try {
      const response = await backend.write(write)
      const window = this.#windowFrom(open.window.floor, response)
      open.window = window
      if (!laterCeiling) this.#open.delete(open)
      this.check('API writes', subject, () =>
        open.effect?.after && deepEqual(open.effect.after, response)
          ? undefined
          : successProblem(objects, write, window, response),
      )
      return response
    } catch (error) {
      // Status 500 is a violation, because a write whose outcome is unknown must fail with 504. The exception
      // is a full range of addresses or ports, as in Kubernetes.
      if (error instanceof ApiError && error.code === 500 && !error.message.includes('is full'))
        this.#options.violate('API writes', `${subject()} failed with 500: ${error.message}`)
      if (!isDefiniteFailure(error)) throw error
      const window = this.#windowFrom(open.window.floor)
      open.window = window
      if (!laterCeiling || !isComposite(write)) this.#open.delete(open)
      this.check('API writes', subject, () => {
        if (open.effect) return `took effect at revision ${open.effect.revision}, but was refused: ${error}`
        return error instanceof ApiError ? refusalProblem(objects, write, window, error) : undefined
      })
      throw error
    }
  }

  #attribute(change: ObjectChange): ReadProblem {
    const { objects, isClosed } = this.#options
    const { kind, key, revision, before, after } = change
    const causes = [...this.#open].filter(
      ({ write, window, effect }) =>
        write.kind === kind &&
        window.floor < revision &&
        revision <= window.ceiling &&
        !effect &&
        explains(objects, write, change),
    )
    change.causes = causes.map(({ write }) => write)
    if (!isClosed(change)) return undefined
    const subject = `${kind.resource}/${key} at revision ${revision}`
    if (
      before &&
      after &&
      deepEqual({ ...before, metadata: { ...before.metadata, resourceVersion: String(revision) } }, after)
    )
      return `${subject} was written without a change`
    const isCharge =
      chargedKinds.has(kind.kind) &&
      before &&
      after &&
      isAlike({ ...before, status: {} }, { ...after, status: {} })
    const [first] = causes
    if (isCharge) return undefined
    const isLast = first && !isComposite(first.write) && !isAboutToBeRemoved(after)
    if (isLast && causes.length === 1) first.effect = change
    if (first) return undefined
    return `no request explains the change of ${subject}: ${describeDifference(before, after)}`
  }
}

function describeRead(
  verb: string,
  { kind, namespace }: Collection,
  options: ListOptions | WatchOptions,
): string {
  const query = JSON.stringify({ ...options, signal: undefined, timeoutMs: undefined })
  return `a ${verb} of ${kind.resource} in ${namespace ?? 'the cluster'} with ${query}`
}
