/** Maps a request to the kubelet's server to RBAC permissions. Source: kubelet `server/auth.go`, KEP-2862. */
import { storagePath } from '../../lib/api/storage/csi-calls.ts'
import type { ReviewAttributes } from '../../lib/client/index.ts'

const verbs: ReadonlyMap<string, string> = new Map([
  ['GET', 'get'],
  ['HEAD', 'get'],
  ['PUT', 'update'],
  ['PATCH', 'patch'],
  ['DELETE', 'delete'],
])

/** Subresources of `nodes` by the first path segment. Every other path requires `proxy`. */
const subresources: ReadonlyMap<string, readonly string[]> = new Map([
  ['configz', ['configz', 'proxy']],
  ['flagz', ['configz']],
  ['healthz', ['healthz', 'proxy']],
  ['logs', ['log']],
  ['metrics', ['metrics']],
  ['pods', ['pods', 'proxy']],
  ['runningpods', ['pods', 'proxy']],
  ['stats', ['stats']],
  ['statusz', ['statusz']],
  [storagePath, [storagePath]],
])

/** A WebSocket handshake is a GET. Unlike upstream, read access to `nodes/proxy` does not allow exec. */
const alwaysCreate: ReadonlySet<string> = new Set([
  'attach',
  'exec',
  'portForward',
  'portforward',
  storagePath,
])

/** Any one of the returned permissions allows the request. */
export function permissionsFor(
  nodeName: string,
  method: string,
  pathname: string,
): readonly ReviewAttributes[] {
  const [, route = ''] = pathname.split('/')
  const verb = alwaysCreate.has(route) ? 'create' : (verbs.get(method) ?? 'create')
  return (subresources.get(route) ?? ['proxy']).map((subresource) => ({
    resourceAttributes: { verb, version: 'v1', resource: 'nodes', subresource, name: nodeName },
  }))
}
