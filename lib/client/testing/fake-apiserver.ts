/** Serves the model API over HTTP on the simulated network, so that the real client runs unchanged. */
import type { Kind, KubeObject } from '../../api/kind.ts'
import { trusted } from '../../api/meta/json.ts'
import { ApiError, invalid, pageNotFound } from '../../api/meta/status.ts'
import type { ByteSource, HttpRequest, HttpResponse } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { readAll } from '../../platform/async/read-all.ts'
import type { ApiWrite } from '../model/api-backend.ts'
import { discoveryOf } from '../model/discovery.ts'
import { TestApi } from './test-api.ts'

interface Target {
  readonly kind: Kind
  readonly namespace: string | undefined
  readonly name: string | undefined
  readonly subresource: string | undefined
}

/** Overrides how a request is handled. */
export type Interception =
  | { readonly type: 'refuse'; readonly error: ApiError }
  /** The write is applied, but the response is lost. */
  | { readonly type: 'lose-response' }
  /** Responds with this body, as a proxied backend such as a kubelet would. */
  | { readonly type: 'respond'; readonly body: unknown }

/** What all replicas of one control plane share. */
export class FakeCluster extends TestApi {
  /** Every write that was served, as `POST pods`, in order. */
  readonly writes: string[] = []
  intercept: (request: {
    readonly method: string
    readonly target: Target
    readonly body: unknown
  }) => Interception | undefined = () => undefined
  /** Serves GETs of other paths, such as aggregated APIs. */
  serve: (path: string) => unknown = () => undefined
}

/** Serves a cluster at `host:port` of the given process's network. */
export async function startFakeApiserver(
  platform: Pick<Platform, 'network' | 'clock'>,
  cluster: FakeCluster,
  address: { readonly host: string; readonly port: number },
): Promise<void> {
  await platform.network.listenHttp({
    address,
    tls: undefined,
    handler: {
      request: async (request) => {
        try {
          return await respond(platform, cluster, request)
        } catch (error) {
          if (!(error instanceof ApiError)) throw error
          const response = json(error.code, error.status)
          const seconds = error.status.details?.retryAfterSeconds
          return seconds
            ? { ...response, headers: { ...response.headers, 'retry-after': `${seconds}` } }
            : response
        }
      },
    },
  })
}

function json(status: number, body: unknown): HttpResponse {
  return { status, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
}

async function respond(
  platform: Pick<Platform, 'clock'>,
  cluster: FakeCluster,
  request: HttpRequest,
): Promise<HttpResponse> {
  const url = new URL(request.url, 'http://fake')
  if (['/livez', '/readyz'].includes(url.pathname)) return { status: 200, headers: {}, body: 'ok' }
  const withoutTimeout = request.url.replace(/[?&]timeout=\w+$/, '')
  const served = request.method === 'GET' ? cluster.serve(withoutTimeout) : undefined
  if (served !== undefined) return json(200, served)
  if (url.pathname === '/apis') return json(200, discoveryOf(cluster.kinds))
  const target = targetOf(cluster.kinds, url.pathname)
  if (request.method === 'GET') return read(platform, cluster, target, url.searchParams)
  const bytes = await readAll(request.body, { sizeBytesMax: 1 << 22, signal: request.signal })
  const text = new TextDecoder().decode(bytes)
  const body = trusted<KubeObject | undefined>(text === '' ? undefined : JSON.parse(text))
  const interception = cluster.intercept({ method: request.method, target, body })
  if (interception?.type === 'refuse') throw interception.error
  if (interception?.type === 'respond') return json(200, interception.body)
  const response = await cluster.backend.write(writeOf(request, target, body))
  cluster.writes.push(
    `${request.method} ${[target.kind.resource, target.subresource].filter(Boolean).join('/')}`,
  )
  if (interception?.type === 'lose-response') return new Promise(() => {})
  return json(request.method === 'POST' ? 201 : 200, response ?? {})
}

function targetOf(kinds: readonly Kind[], path: string): Target {
  const parts = path.split('/').filter((part) => part !== '')
  const [group, version, ...rest] = parts[0] === 'api' ? ['', parts[1], ...parts.slice(2)] : parts.slice(1)
  const isScoped =
    rest[0] === 'namespaces' && rest.length > 2 && rest[2] !== 'status' && rest[2] !== 'finalize'
  const [resource, name, subresource] = isScoped ? rest.slice(2) : rest
  const kind = kinds.find(
    (each) => each.group === group && each.version === version && each.resource === resource,
  )
  if (!kind) throw pageNotFound()
  return { kind, namespace: isScoped ? rest[1] : undefined, name, subresource }
}

function writeOf(
  { method, url, headers }: HttpRequest,
  target: Target,
  body: KubeObject | undefined,
): ApiWrite {
  const verbs: Readonly<Record<string, ApiWrite['verb']>> = { POST: 'create', PUT: 'update', PATCH: 'patch' }
  const type = /strategic|apply|merge|json/.exec(headers['content-type'] ?? '')?.[0]
  const query = Object.fromEntries(new URL(url, 'http://fake').searchParams)
  return {
    ...target,
    verb: verbs[method] ?? (target.name ? 'delete' : 'deletecollection'),
    name: target.name ?? body?.metadata?.name ?? '',
    subresource: target.subresource ?? '',
    body,
    options: trusted({ ...query, ...(method === 'DELETE' && body), type }),
    origin: { author: 'user', process: 'test' },
    outcome: 'pending',
  }
}

async function read(
  { clock }: Pick<Platform, 'clock'>,
  cluster: FakeCluster,
  target: Target,
  query: URLSearchParams,
): Promise<HttpResponse> {
  const { backend } = cluster
  const {
    labelSelector,
    fieldSelector,
    resourceVersion = '0',
    timeoutSeconds = '60',
  } = Object.fromEntries(query)
  const selectors = { labelSelector, fieldSelector }
  if (target.name)
    return json(200, await backend.get(target, target.name, { subresource: target.subresource }))
  if (query.get('watch') !== 'true') {
    const { items, ...metadata } = await backend.list(target, selectors)
    return json(200, { kind: `${target.kind.kind}List`, metadata, items })
  }
  if (query.has('resourceVersionMatch'))
    throw invalid({ group: 'meta.k8s.io', resource: 'ListOptions' }, '', [])
  const stream = await backend.watch(target, { ...selectors, resourceVersion })
  let bookmark: unknown
  const timer = clock.setTimer(Number(timeoutSeconds) * 1000, () => {
    const metadata = { resourceVersion: String(cluster.version) }
    bookmark = { type: 'BOOKMARK', object: { kind: target.kind.kind, metadata } }
    stream.cancel()
  })
  const body: ByteSource = {
    read: async () => {
      const event = (await stream.read()) ?? bookmark
      if (event === bookmark) bookmark = undefined
      return event ? new TextEncoder().encode(`${JSON.stringify(event)}\n`) : undefined
    },
    cancel: () => {
      timer.cancel()
      stream.cancel()
    },
  }
  return { status: 200, headers: { 'content-type': 'application/json' }, body }
}
