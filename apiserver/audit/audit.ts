/**
 * Generates audit.k8s.io/v1 events for each stage of a request, according to the audit policy.
 *
 *     RequestReceived ─▶ (long-running: ResponseStarted) ─▶ ResponseComplete
 *
 * Each event is passed to every sink before the request continues.
 * Source: k8s.io/apiserver/pkg/endpoints/filters/audit.go.
 */
import { decode, mediaTypeOf, parseJson, protobufMediaType } from '../../lib/api/meta/codec.ts'
import { parseJsonText } from '../../lib/api/meta/json-text.ts'
import { fieldOf, isObject } from '../../lib/api/meta/json.ts'
import { parseApiVersion } from '../../lib/api/meta/owner.ts'
import { openEnvelope } from '../../lib/api/meta/protobuf.ts'
import { parseYaml } from '../../lib/api/meta/yaml.ts'
import { type Clock, formatMicroTime } from '../../lib/platform/clock.ts'
import type { Metrics } from '../../lib/platform/metrics.ts'
import type { HttpRequest, HttpResponse, HttpUpgrade } from '../../lib/platform/network.ts'
import type { User } from '../authn/user.ts'
import { followBody } from '../pipeline/follow-body.ts'
import type { Impersonation } from '../pipeline/impersonate.ts'
import { isLongRunning } from '../pipeline/long-running.ts'
import type { RequestInfo } from '../pipeline/request-info.ts'
import {
  type AuditPolicy,
  evaluateAuditPolicy,
  auditLevels,
  type AuditStage,
  type AuditDecision,
  withoutManagedFields,
} from './policy.ts'

/** Parsing a larger body would block the event loop, so it is omitted and the event is marked truncated. */
const objectBytesMax = 256 * 1024
/** YAML is about ten times slower to parse. */
const yamlBytesMax = 32 * 1024
const nestingMax = 1000
const decoder = new TextDecoder()

export type AuditEvent = Readonly<Record<string, unknown>>

/** An audit backend. It must not throw: undeliverable events are counted and dropped. */
export interface AuditSink {
  write(event: AuditEvent): void
  close(): Promise<void>
}

export interface AuditParts {
  readonly clock: Clock
  readonly metrics: Metrics
  readonly policy: AuditPolicy
  readonly sinks: readonly AuditSink[]
}

/** A request and its user. */
export interface Audited {
  readonly http: HttpRequest
  readonly info: RequestInfo
  readonly auditId: string
  /** The user before impersonation. Undefined if authentication failed. */
  readonly user: User | undefined
}

export class Auditor {
  readonly #parts: AuditParts
  readonly #events

  constructor(parts: AuditParts) {
    this.#parts = parts
    this.#events = parts.metrics.counter({
      name: 'apiserver_audit_event_total',
      help: 'Number of audit events sent to the backends.',
    })
  }

  /** Starts auditing a request. Returns undefined if the policy excludes it. */
  begin(request: Audited): AuditRecord | undefined {
    const decision = evaluateAuditPolicy(this.#parts.policy, request.info, request.user)
    if (decision.level === 'None') return undefined
    return new AuditRecord(request, decision, this.#parts.clock, (event) => {
      this.#events.add(1)
      for (const sink of this.#parts.sinks) sink.write(event)
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.#parts.sinks.map((sink) => sink.close()))
  }
}

/** Emits the audit events of one request. */
export class AuditRecord {
  /** Set by authorization and admission, for example `authorization.k8s.io/decision`. */
  readonly annotations: Record<string, string> = {}
  readonly #request: Audited
  readonly #decision: AuditDecision
  readonly #clock: Clock
  readonly #write: (event: AuditEvent) => void
  readonly #receivedMs: number
  #impersonation: Impersonation | undefined
  #object: unknown

  constructor(request: Audited, decision: AuditDecision, clock: Clock, write: (event: AuditEvent) => void) {
    this.#request = request
    this.#decision = decision
    this.#clock = clock
    this.#write = write
    this.#receivedMs = clock.wallMs()
    this.#log('RequestReceived', {})
  }

  impersonating(impersonation: Impersonation): void {
    this.#impersonation = impersonation
  }

  /** Records the request body. */
  received(body: Uint8Array): void {
    this.#object = this.#valueOf(body, this.#request.http.headers['content-type'] ?? '')
  }

  /** Records the response. A streaming response is wrapped to record its completion. */
  responded<R extends HttpResponse | HttpUpgrade>(response: R): R {
    const { info } = this.#request
    const responseStatus = this.#statusOf(response)
    if (!isLongRunning(info)) {
      this.#log('ResponseComplete', { responseStatus, ...this.#responseObject(response) })
      return response
    }
    this.#log('ResponseStarted', { responseStatus })
    return followBody(response, { onEnd: () => this.#log('ResponseComplete', { responseStatus }) })
  }

  #wants(level: (typeof auditLevels)[number]): boolean {
    return auditLevels.indexOf(this.#decision.level) >= auditLevels.indexOf(level)
  }

  #log(stage: AuditStage, more: Readonly<Record<string, unknown>>): void {
    if (this.#decision.omitStages.includes(stage)) return
    const { http, info, auditId, user } = this.#request
    const { user: impersonated, constraint } = this.#impersonation ?? {}
    const isPastBody = stage !== 'RequestReceived'
    this.#write({
      kind: 'Event',
      apiVersion: 'audit.k8s.io/v1',
      level: this.#decision.level,
      auditID: auditId,
      stage,
      requestURI: http.url,
      verb: info.verb,
      user: userOf(user),
      ...(impersonated ? { impersonatedUser: userOf(impersonated) } : {}),
      ...(constraint ? { authenticationMetadata: { impersonationConstraint: constraint } } : {}),
      sourceIPs: sourcesOf(http),
      ...(http.headers['user-agent'] === undefined ? {} : { userAgent: http.headers['user-agent'] }),
      ...(info.isResource ? { objectRef: this.#objectRef() } : {}),
      ...(isPastBody && this.#wants('Request') && this.#object !== undefined
        ? { requestObject: this.#object }
        : {}),
      ...more,
      requestReceivedTimestamp: formatMicroTime(this.#receivedMs),
      stageTimestamp: formatMicroTime(this.#clock.wallMs()),
      ...(Object.keys(this.annotations).length === 0 ? {} : { annotations: { ...this.annotations } }),
    })
  }

  #objectRef(): Readonly<Record<string, string>> {
    const { resource, namespace, name, group, version, subresource } = this.#request.info
    const metadata = fieldOf(this.#object, 'metadata')
    const entries = {
      resource,
      namespace,
      name: name || String(fieldOf(metadata, 'name') ?? ''),
      uid: String(fieldOf(metadata, 'uid') ?? ''),
      apiGroup: group,
      apiVersion: version,
      resourceVersion: String(fieldOf(metadata, 'resourceVersion') ?? ''),
      subresource,
    }
    return Object.fromEntries(Object.entries(entries).filter(([, text]) => text !== ''))
  }

  #statusOf(response: HttpResponse | HttpUpgrade): Readonly<Record<string, unknown>> {
    const code = response.status
    if (code < 400) return { metadata: {}, code }
    const status = 'body' in response ? this.#valueOf(response.body, 'application/json') : undefined
    return isObject(status) ? status : { metadata: {}, code }
  }

  #responseObject(response: HttpResponse | HttpUpgrade): Readonly<Record<string, unknown>> {
    if (!this.#wants('RequestResponse') || !('body' in response)) return {}
    const type = response.headers['content-type']
    const value = this.#valueOf(response.body, typeof type === 'string' ? type : '')
    return value === undefined ? {} : { responseObject: value }
  }

  /** Parses a body for an event. Returns undefined if it is missing, malformed or too large. */
  #valueOf(body: HttpResponse['body'], contentType: string): unknown {
    if (body === undefined || (typeof body === 'object' && 'read' in body) || body.length === 0)
      return undefined
    const mediaType = mediaTypeOf(contentType)
    if (body.length > (isYaml(body, mediaType) ? yamlBytesMax : objectBytesMax)) {
      this.annotations['audit.k8s.io/truncated'] = 'true'
      return undefined
    }
    try {
      const value = valueOf(body, mediaType)
      return this.#decision.omitManagedFields ? withoutManagedFields(value) : value
    } catch {
      return undefined // The response already reports the malformed body.
    }
  }
}

/** Server-side apply patches have a YAML media type but usually contain JSON. */
function isYaml(body: Uint8Array | string, mediaType: string): boolean {
  if (!mediaType.endsWith('yaml')) return false
  const firstByte = typeof body === 'string' ? body.charCodeAt(0) : body[0]
  return firstByte !== '{'.charCodeAt(0)
}

function valueOf(body: Uint8Array | string, mediaType: string): unknown {
  if (typeof body === 'string') return parseJsonText(body)
  if (isYaml(body, mediaType)) return parseYaml(decoder.decode(body), nestingMax).value
  if (mediaType !== protobufMediaType) return parseJson(body)
  const { apiVersion, kind } = openEnvelope(body)
  return decode(body, mediaType, { ...parseApiVersion(apiVersion), kind }).object
}

function userOf(user: User | undefined): Readonly<Record<string, unknown>> {
  if (!user) return {}
  const { name, uid, groups, extra } = user
  return {
    username: name,
    ...(uid === '' ? {} : { uid }),
    groups,
    ...(Object.keys(extra).length === 0 ? {} : { extra }),
  }
}

/** Returns the client IPs from proxy headers, followed by the peer address. */
function sourcesOf({ headers, remote }: HttpRequest): readonly string[] {
  const named = [headers['x-forwarded-for'], headers['x-real-ip']]
    .flatMap((text) => (text ?? '').split(','))
    .map((text) => text.trim())
  return [...new Set([...named, remote.host])].filter((address) => address !== '')
}
