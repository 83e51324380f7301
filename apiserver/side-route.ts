/**
 * Decides whether a request runs on the main thread or on the side server. The decision is made once, before
 * admission, so no request starts twice. The limits correspond to about 25 ms of work on objects with many
 * small fields.
 */
import type { Kind } from '../lib/api/kind.ts'
import { isJson } from '../lib/api/meta/codec.ts'
import { aliasesMax } from '../lib/api/meta/yaml.ts'
import { defined } from '../lib/platform/assert.ts'
import type { SideResponse, SideServer } from './config.ts'
import type { Parts } from './parts.ts'
import { CelHistory } from './pipeline/cel-history.ts'
import type { RequestExchange, RouteHandler } from './pipeline/exchange.ts'
import { isLongRunning } from './pipeline/long-running.ts'
import { negotiate } from './pipeline/negotiation.ts'
import { readBody, sourceOf } from './pipeline/read-body.ts'
import { storageKeyOf } from './storage/keys.ts'
import type { StoredObject } from './storage/stored-object.ts'

const objectBytesMax = 64 * 1024
const yamlBytesMax = 10 * 1024
const noBody = new Uint8Array()

interface Decision {
  /** Why the request goes to the side server. Absent if it stays on the main thread. */
  readonly reason?: 'body' | 'object' | 'encoding' | 'cel'
  readonly prefetched?: StoredObject | undefined
}

/** Wraps `main` so that expensive requests are served by `side`. */
export function withOffloading(parts: Parts, side: SideServer, main: RouteHandler): RouteHandler {
  const cel = new CelHistory(parts.platform.clock)
  const offloaded = parts.platform.metrics.counter({
    name: 'skedia_apiserver_offloaded_requests_total',
    help: 'Requests sent to the worker thread, by what makes them expensive.',
    labels: ['reason'],
  })
  return async (exchange) => {
    const { http, info, user, signal } = exchange
    if (isLongRunning(info)) return await main(exchange)
    const { method, url, headers } = http
    const body = method === 'GET' ? noBody : await readBody(http.body)
    const { reason, prefetched } = await decide(parts, cel, exchange, body)
    if (reason) offloaded.add(1, { reason })
    const toYaml = async (json: Uint8Array): Promise<Uint8Array> => {
      const request = { method, url, headers, body: json, user, isConversion: true }
      return defined((await side.serve(request, http.signal))?.body, 'YAML')
    }
    if (reason === 'encoding' && info.verb === 'list') return await main({ ...exchange, toYaml })
    const response =
      reason && merged(exchange, await side.serve({ method, url, headers, body, user }, signal))
    if (response) return response
    const onCost = reason ? undefined : cel.listener(info)
    const here = { ...exchange, http: { ...http, body: sourceOf(body) }, prefetched, onCost }
    if (info.verb !== 'deletecollection') return await main(here)
    // A deletecollection lists its objects on the main thread, because the side server would need a second
    // copy of all objects of the kind. Only the large objects are deleted on the side server.
    const deleteAside: RequestExchange['deleteAside'] = async (object) => {
      if (!isLarge(object)) return undefined
      offloaded.add(1, { reason: 'object' })
      const name = encodeURIComponent(object.key.slice(object.key.lastIndexOf('/') + 1))
      const one = {
        method,
        url: `${info.path}/${name}?${info.query}`,
        headers: { ...headers, accept: 'application/json' },
      }
      return merged(exchange, await side.serve({ ...one, body, user }, signal))
    }
    return await main({ ...here, toYaml, deleteAside })
  }
}

function merged(exchange: RequestExchange, response: SideResponse | undefined): SideResponse | undefined {
  exchange.warnings.push(...(response?.warnings ?? []))
  Object.assign(exchange.annotations ?? {}, response?.annotations)
  return response
}

async function decide(
  parts: Parts,
  cel: CelHistory,
  exchange: RequestExchange,
  body: Uint8Array,
): Promise<Decision> {
  const { http, info } = exchange
  if (isExpensiveBody(body, http.headers['content-type'])) return { reason: 'body' }
  if (!info.isResource) return info.path.startsWith('/openapi/v2') ? { reason: 'encoding' } : {}
  if (http.method === 'GET') return prefersYaml(http.headers['accept']) ? { reason: 'encoding' } : {}
  if (cel.isExpensive(info)) return { reason: 'cel' }
  const kind = parts.kinds.find(info.group, info.version, info.resource)
  return kind?.verbs.some((verb) => verb === info.verb) ? await decideByTarget(parts, kind, exchange) : {}
}

function prefersYaml(accept = ''): boolean {
  return /yaml/i.test(accept) && negotiate(accept, { transforms: true }).mediaType === 'application/yaml'
}

function isExpensiveBody(body: Uint8Array, contentType = ''): boolean {
  if (body.length > objectBytesMax) return true
  const contains = (pattern: RegExp) => pattern.test(Buffer.from(body).toString('latin1'))
  // Each `copy` operation can double the object. The pattern also matches Unicode escapes, with which a
  // client could spell "copy".
  if (/json-patch/i.test(contentType)) return contains(/"copy"|\\u00[67]/)
  // kubectl sends JSON under the YAML media type, and that is parsed as JSON.
  if (!/yaml/i.test(contentType) || isJson(body)) return false
  const anchor = /(^|[\s[{,:])&\S/
  return body.length > yamlBytesMax || (body.length * aliasesMax > objectBytesMax && contains(anchor))
}

/** A small request is expensive if it changes a large object. */
async function decideByTarget(parts: Parts, kind: Kind, { info }: RequestExchange): Promise<Decision> {
  if (info.name === '') return {}
  const key = storageKeyOf(kind, info.namespace, info.name)
  const cached = parts.cachers.peek(kind, key)
  // Subresources such as binding and eviction do their own reads, so they get no prefetched object.
  if (cached || info.verb === 'create') return isLarge(cached) ? { reason: 'object' } : {}
  const prefetched = await parts.storage.get(key)
  return isLarge(prefetched) ? { reason: 'object' } : { prefetched }
}

function isLarge(object: StoredObject | undefined): boolean {
  return object !== undefined && object.value.length > objectBytesMax
}
