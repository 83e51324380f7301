/**
 * Sits between one client and the apiserver, records its requests and injects its faults. The apiserver has
 * no part in this, so a client that does not connect through a proxy cannot be affected.
 *
 * Every fault is something that Kubernetes can do. A conflict, for example, is not a forged response: the
 * object really changes, so a controller that relies on the resulting watch event is not reported.
 */
import { EventEmitter } from 'node:events'
import { kindCatalog } from '../../../lib/api/catalog.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import { timeout } from '../../../lib/api/meta/status.ts'
import { parseRequestInfo, type RequestInfo } from '../../../apiserver/pipeline/request-info.ts'
import { readAll } from '../../../lib/platform/async/read-all.ts'
import type { ApiObject } from '../../../lib/client/index.ts'
import { responseBytesMax } from '../../../lib/client/transport.ts'
import type { Clock } from '../../../lib/platform/clock.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { HttpClientResponse } from '../../../lib/platform/network.ts'
import { PullSource } from '../../../lib/platform/async/pull-source.ts'
import type { ApiCall, SendApiCall } from '../backend.ts'
import type { ArmedFault, ClientFaults, ClientRequest, WriteSelector } from './types.ts'
import { WatchRelay } from './watch-relay.ts'

export const conflictAnnotation = 'skedia.dev/injected-conflict'
/** Marks the ConfigMap or Endpoints lock of client-go before 1.24. */
export const lockAnnotation = 'control-plane.alpha.kubernetes.io/leader'
export const writeVerbs: readonly string[] = ['create', 'update', 'patch', 'delete', 'deletecollection']
const requestsMax = 20_000

export type WriteFaultKind = 'crash' | 'lose' | 'conflict'

/** A request that changed an object. */
export interface ObservedWrite {
  readonly verb: string
  readonly resource: string
  readonly name: string
  /** The kind of the object. The response to a deletion may lack the kind. */
  readonly kind: string | undefined
  readonly uid: string | undefined
  readonly canConflict: boolean
  readonly resourceVersion: string | undefined
  readonly deletedUids: readonly string[]
  /** The newest resourceVersion that the client had been sent before this write. */
  readonly viewRevision: number
}

/** How a write was sent. */
export interface SentWrite {
  readonly request: ClientRequest
  readonly body: ApiCall['body']
  /** `WatchRelay.delivered` at the time of the write. */
  readonly delivered: ReadonlyMap<string, number>
}

/** With a `name`, only the writes to that object count. */
type NamedSelector = WriteSelector & { readonly name?: string | undefined }

interface WriteFault {
  readonly kind: WriteFaultKind
  readonly selector: NamedSelector
  /** Matching writes still to come, including the one that is hit. */
  remaining: number
  hasFired: boolean
}

type RequestRecord = { -readonly [Key in keyof ClientRequest]: ClientRequest[Key] }

/** An object, a list or a Status. */
interface ResponseBody extends Partial<ApiObject> {
  readonly message?: string
  readonly details?: { readonly uid?: string; readonly name?: string }
  readonly items?: readonly ApiObject[]
}

/**
 * Whether no built-in kind has this group. The name alone does not tell: `networking.k8s.io` is built in, and
 * `gateway.networking.k8s.io` is not.
 */
export function isCustomGroup(group: string): boolean {
  return !kindCatalog.some((kind) => kind.group === group)
}

/** Resources that controllers write as a side effect, not as part of their work. */
export function isBookkeeping(resource: string): boolean {
  return /^(|events|leases|serviceaccounts\/token|pods\/(exec|attach|portforward)|(token|\w*subject\w*)reviews)$/.test(
    resource,
  )
}

/**
 * Whether a request fills an informer's cache and accepts data from an apiserver that is arbitrarily far
 * behind. A streaming list counts too, because client-go falls back to such a list if the apiserver does not
 * offer streaming.
 */
export function acceptsStaleData(verb: string, query: URLSearchParams): boolean {
  const version = query.get('resourceVersion')
  if (verb === 'list') return version === '0'
  return verb === 'watch' && query.get('sendInitialEvents') === 'true' && !Number(version)
}

export class FaultProxy extends EventEmitter<{
  request: [request: ClientRequest]
  write: [write: ObservedWrite, sent: SentWrite]
  /** An injected crash. The client must have stopped when its listener returns. */
  crash: []
}> {
  readonly requests: RequestRecord[] = []
  readonly watches = new WatchRelay()
  readonly faults: ClientFaults = {
    loseResponse: (write) => this.arm('lose', write),
    conflict: (write) => this.arm('conflict', write),
    delayWatch: (resource) => this.watches.delay(checkResource(resource)),
    expireWatch: (resource) => this.watches.expire(checkResource(resource)),
    staleCache: (resourceVersion) => this.makeStale(resourceVersion, false),
    heal: () => {
      this.disarmWrites()
      this.catchUp()
    },
  }
  readonly #clock: Clock
  readonly #send: SendApiCall
  readonly #startMs: number
  readonly #armed = new Set<WriteFault>()
  /** By path, the patch that releases each lock which the client wrote. */
  readonly #locks = new Map<string, object>()
  #stale: { readonly resourceVersion: string; readonly isCustomOnly: boolean; hasFired: boolean } | undefined
  #inFlight = 0
  #writtenRevision = 0

  constructor(clock: Clock, send: SendApiCall) {
    super()
    this.#clock = clock
    this.#send = send
    this.#startMs = clock.monotonicMs()
  }

  get elapsedMs(): number {
    return this.#clock.monotonicMs() - this.#startMs
  }

  get isBusy(): boolean {
    return this.#inFlight > 0
  }

  arm(kind: WriteFaultKind, selector: NamedSelector = {}): ArmedFault {
    const { verb, resource, nth = 1 } = selector
    if (resource !== undefined) checkResource(resource)
    if (verb !== undefined && !writeVerbs.includes(verb))
      throw new TypeError(`verb must be one of ${writeVerbs.join(', ')}, found ${verb}`)
    if (!Number.isInteger(nth) || nth < 1) throw new TypeError(`nth must be a positive integer, found ${nth}`)
    const fault = { kind, selector, remaining: nth, hasFired: false }
    this.#armed.add(fault)
    return fault
  }

  /**
   * Serves stale lists. With `isCustomOnly`, only those of custom resources are stale, which is realistic
   * because an apiserver has a cache for each resource.
   */
  makeStale(resourceVersion: string, isCustomOnly: boolean): ArmedFault {
    if (!(Number(resourceVersion) > 0)) throw new TypeError(`invalid resourceVersion ${resourceVersion}`)
    this.watches.stall()
    this.#stale = { resourceVersion, isCustomOnly, hasFired: false }
    return this.#stale
  }

  /** Cancels the write faults that have not fired. */
  disarmWrites(): void {
    this.#armed.clear()
  }

  /** Ends delayed watches and stale lists. */
  catchUp(): void {
    this.#stale = undefined
    this.watches.release()
  }

  /** Releases the Leases that the client wrote, so that its successor need not wait for them to expire. */
  async releaseLeases(): Promise<void> {
    for (const [path, release] of this.#locks) await this.#patch(path, release)
    this.#locks.clear()
  }

  async request(call: ApiCall): Promise<HttpClientResponse> {
    const info = parseRequestInfo(call.method, call.url)
    const { verb, name, subresource } = info
    const resource = subresource === '' ? info.resource : `${info.resource}/${subresource}`
    const record: RequestRecord = { atMs: this.elapsedMs, verb, resource, name, url: call.url, status: 0 }
    if (/^(configmaps|endpoints)$/.test(resource) && Buffer.from(call.body ?? '').includes(lockAnnotation))
      record.isLock = true
    if (this.requests.push(record) > requestsMax) this.requests.splice(0, requestsMax / 2)
    this.emit('request', record)
    this.#inFlight += 1
    try {
      const isWrite =
        writeVerbs.includes(verb) &&
        !/^(proxy|exec|attach|portforward)$/.test(subresource) &&
        !info.query.has('dryRun')
      if (isWrite) return await this.#write(acceptingJson(call), info, record)
      return await this.#read(acceptingJson(call), info, record)
    } finally {
      this.#inFlight -= 1
    }
  }

  async #read(
    call: ApiCall,
    { verb, path, query }: RequestInfo,
    record: RequestRecord,
  ): Promise<HttpClientResponse> {
    let { url } = call
    if (
      this.#stale &&
      acceptsStaleData(verb, query) &&
      (!this.#stale.isCustomOnly || isCustomGroup(/^\/apis\/([^/]+)/.exec(path)?.[1] ?? ''))
    ) {
      if (verb === 'watch') {
        record.status = 422
        return streamingRefusal()
      }
      query.set('resourceVersion', this.#stale.resourceVersion)
      query.set('resourceVersionMatch', 'Exact')
      query.delete('limit')
      url = `${path}?${query}`
      this.#stale.hasFired = true
      record.fault = 'served from a stale cache'
    }
    const response = await this.#send({ ...call, url })
    record.status = response.status
    if (verb !== 'watch' || response.status !== 200) return response
    const headers = { 'content-type': 'application/json' }
    return { status: 200, headers, body: this.watches.relay(record.resource, query, response.body) }
  }

  async #write(call: ApiCall, info: RequestInfo, record: RequestRecord): Promise<HttpClientResponse> {
    const { verb, resource } = record
    const sent = { request: record, body: call.body, delivered: new Map(this.watches.delivered) }
    const canConflict =
      verb === 'update' || (verb === 'patch' && Buffer.from(call.body ?? '').includes('resourceVersion'))
    const matching = [...this.#armed].filter(
      ({ kind, selector }) => matches(selector, record) && (kind !== 'conflict' || canConflict),
    )
    const conflict = matching.find(({ kind, remaining }) => kind === 'conflict' && remaining === 1)
    if (conflict) {
      this.#armed.delete(conflict)
      await this.#touch(info)
    }
    const seenRevision = Math.max(this.#writtenRevision, this.watches.revision)
    // A write that has reached the apiserver completes even if its client dies.
    const response = await this.#send({ ...call, signal: undefined })
    const { signal } = new AbortController()
    const bytes = await readAll(response.body, { sizeBytesMax: responseBytesMax, signal })
    const isJson = response.headers['content-type']?.includes('json')
    const body = trusted<ResponseBody>(isJson ? JSON.parse(Buffer.from(bytes).toString()) : {})
    record.status = response.status
    record.name ||= body.metadata?.name ?? body.details?.name ?? ''
    if (response.status >= 400) record.error = body.message
    if (conflict && response.status === 409) {
      conflict.hasFired = true
      record.fault = 'another client modified the object first'
    }
    if (response.status >= 300 || this.#isNoOp(verb, body, seenRevision)) return withBody(response, bytes)

    const path = verb === 'create' ? `${info.path}/${record.name}` : info.path
    if (resource === 'leases') this.#locks.set(path, { spec: { holderIdentity: '' } })
    if (record.isLock) {
      this.#locks.set(path, { metadata: { annotations: { [lockAnnotation]: '{"holderIdentity":""}' } } })
      return withBody(response, bytes)
    }
    const deletedUids = verb.startsWith('delete') ? uidsIn(body) : []
    this.emit(
      'write',
      {
        verb,
        resource,
        name: record.name,
        kind: body.kind,
        uid: uidsIn(body)[0],
        canConflict,
        deletedUids,
        viewRevision: seenRevision,
        resourceVersion: body.metadata?.resourceVersion,
      },
      sent,
    )
    return this.#fire(matching, record) ? timeoutResponse() : withBody(response, bytes)
  }

  /** Counts a write against the faults that match it. Returns true if the client must not see its result. */
  #fire(matching: readonly WriteFault[], record: RequestRecord): boolean {
    // Object names are compared only after the response, because the URL of a create request does not contain
    // the name.
    const counted = matching.filter(({ selector: { name = record.name } }) => name === record.name)
    for (const fault of counted) fault.remaining -= 1
    const due = counted.filter(
      (fault) => fault.kind !== 'conflict' && fault.remaining === 0 && this.#armed.delete(fault),
    )
    if (due.length === 0) return false
    for (const fault of due) fault.hasFired = true
    const isCrash = due.some(({ kind }) => kind === 'crash')
    record.status = isCrash ? 0 : 504
    record.fault = isCrash ? 'applied, then the controller was killed' : 'applied, but the response was lost'
    if (isCrash) this.emit('crash')
    return true
  }

  /** Recognizes a write whose result is no newer than what the client had already seen. */
  #isNoOp(verb: string, { metadata }: ResponseBody, seenRevision: number): boolean {
    const revision = Number(metadata?.resourceVersion)
    if (!(revision > 0) || verb.startsWith('delete')) return false
    this.#writtenRevision = Math.max(this.#writtenRevision, revision)
    // An update that removes the last finalizer deletes the object, and may return its old version.
    const isFinal = metadata?.deletionTimestamp !== undefined && !metadata.finalizers?.length
    return verb !== 'create' && !isFinal && revision <= seenRevision
  }

  /** Advances the object's resourceVersion by adding and removing an annotation. */
  async #touch({ path, subresource }: RequestInfo): Promise<void> {
    const objectPath = subresource === '' ? path : path.slice(0, path.lastIndexOf('/'))
    for (const value of ['true', null])
      await this.#patch(objectPath, { metadata: { annotations: { [conflictAnnotation]: value } } })
  }

  async #patch(url: string, patch: unknown): Promise<void> {
    const headers = { 'content-type': 'application/merge-patch+json' }
    const { body } = await this.#send({
      method: 'PATCH',
      url,
      headers,
      body: JSON.stringify(patch),
      isAdmin: true,
    })
    body.cancel()
  }
}

function matches({ verb, resource }: WriteSelector, request: ClientRequest): boolean {
  if (request.isLock || (verb !== undefined && verb !== request.verb)) return false
  return resource === undefined ? !isBookkeeping(request.resource) : resource === request.resource
}

function checkResource(resource: string): string {
  if (/^[a-z0-9-]+(\/[a-z]+)?$/.test(resource)) return resource
  throw new TypeError(`resource must be a lowercase plural such as "configmaps", found ${resource}`)
}

/** The proxy reads responses. client-go decodes by Content-Type, so it accepts JSON in place of protobuf. */
function acceptingJson(call: ApiCall): ApiCall {
  const { accept = '*/*', 'accept-encoding': _encoding, ...headers } = call.headers ?? {}
  const json = String(accept).replaceAll('application/vnd.kubernetes.protobuf', 'application/json')
  return { ...call, headers: { ...headers, accept: json } }
}

function uidsIn({ items = [], metadata, details }: ResponseBody): readonly string[] {
  return [metadata, details, ...items.map((item) => item.metadata)].map((one) => one?.uid).filter(isDefined)
}

function timeoutResponse(): HttpClientResponse {
  const { status } = timeout('request did not complete within the allotted timeout')
  return withBody(
    { status: 504, headers: { 'content-type': 'application/json' } },
    Buffer.from(JSON.stringify(status)),
  )
}

/** The answer of an apiserver whose WatchList feature gate is off. */
function streamingRefusal(): HttpClientResponse {
  const message = 'sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled'
  const status = {
    kind: 'Status',
    apiVersion: 'v1',
    status: 'Failure',
    reason: 'Invalid',
    code: 422,
    message,
  }
  return withBody(
    { status: 422, headers: { 'content-type': 'application/json' } },
    Buffer.from(JSON.stringify(status)),
  )
}

function withBody(
  { status, headers }: Omit<HttpClientResponse, 'body'>,
  bytes: Uint8Array,
): HttpClientResponse {
  const body = new PullSource()
  body.push(bytes)
  body.finish()
  return { status, headers, body }
}
