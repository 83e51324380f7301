/**
 * Parses a request's verb and resource from its method and path.
 *
 *     /api/v1/namespaces/{ns}/pods/{name}/{subresource}      /apis/{group}/{version}/…
 *
 * Source: k8s.io/apiserver/pkg/endpoints/request/requestinfo.go.
 */
export interface RequestInfo {
  readonly isResource: boolean
  /**
   * get, list, watch, create, update, patch, delete, deletecollection, proxy; else the method in lower case.
   */
  readonly verb: string
  readonly path: string
  readonly query: URLSearchParams
  readonly group: string
  readonly version: string
  /** '' for a cluster-scoped request. */
  readonly namespace: string
  readonly resource: string
  readonly subresource: string
  readonly name: string
  /** The path segments after the subresource, which `proxy` forwards. */
  readonly rest: readonly string[]
}

/** The subresources of a Namespace. Any other third segment is a resource in that namespace. */
const namespaceSubresources = new Set(['status', 'finalize'])
const verbsByMethod: Readonly<Record<string, string>> = {
  POST: 'create',
  GET: 'get',
  HEAD: 'get',
  PUT: 'update',
  PATCH: 'patch',
  DELETE: 'delete',
}

/** @throws URIError on malformed percent-encoding */
export function parseRequestInfo(method: string, url: string): RequestInfo {
  const mark = url.indexOf('?')
  const path = mark < 0 ? url : url.slice(0, mark)
  const query = new URLSearchParams(mark < 0 ? '' : url.slice(mark + 1))
  const segments = path
    .split('/')
    .filter((segment) => segment !== '')
    .map(decodeURIComponent)
  const groupVersion = groupVersionOf(segments)
  if (!groupVersion) return nonResource(method, path, query)
  const isWatchPath = method === 'GET' && groupVersion.rest[0] === 'watch' && groupVersion.rest.length > 1
  const named = resourceParts(isWatchPath ? groupVersion.rest.slice(1) : groupVersion.rest)
  if (!named) return nonResource(method, path, query)
  const parts = isWatchPath ? asWatch(named, query) : named
  return {
    isResource: true,
    verb: refineVerb(verbsByMethod[method] ?? method.toLowerCase(), parts.name, query),
    path,
    query,
    group: groupVersion.group,
    version: groupVersion.version,
    ...parts,
    name: parts.name === '' ? nameFromSelector(method, query) : parts.name,
  }
}

/**
 * Handles `/api/v1/watch/…`, the legacy form of `?watch=true`, in which a name is a selector. Modifies
 * `query`.
 */
function asWatch(parts: Parts, query: URLSearchParams): Parts {
  query.set('watch', 'true')
  if (parts.name === '') return parts
  const others = query.get('fieldSelector') ?? ''
  query.set('fieldSelector', `${others === '' ? '' : `${others},`}metadata.name=${parts.name}`)
  return { ...parts, name: '' }
}

function nonResource(method: string, path: string, query: URLSearchParams): RequestInfo {
  return {
    isResource: false,
    verb: method.toLowerCase(),
    path,
    query,
    group: '',
    version: '',
    namespace: '',
    resource: '',
    subresource: '',
    name: '',
    rest: [],
  }
}

function groupVersionOf(
  segments: readonly string[],
): { group: string; version: string; rest: readonly string[] } | undefined {
  const [root, first, second] = segments
  if (root === 'api' && first !== undefined && segments.length > 2)
    return { group: '', version: first, rest: segments.slice(2) }
  if (root === 'apis' && first !== undefined && second !== undefined && segments.length > 3)
    return { group: first, version: second, rest: segments.slice(3) }
  return undefined
}

type Parts = Pick<RequestInfo, 'namespace' | 'resource' | 'subresource' | 'name' | 'rest'>

function resourceParts(segments: readonly string[]): Parts | undefined {
  const [first, second, third] = segments
  if (first === undefined) return undefined
  if (first !== 'namespaces' || second === undefined) return partsBelow('', segments)
  if (third === undefined || namespaceSubresources.has(third))
    return { ...partsBelow('', segments), namespace: second }
  return partsBelow(second, segments.slice(2))
}

function partsBelow(namespace: string, segments: readonly string[]): Parts {
  const [resource = '', name = '', subresource = '', ...rest] = segments
  return { namespace, resource, name, subresource, rest }
}

function refineVerb(verb: string, name: string, query: URLSearchParams): string {
  if (name !== '') return verb
  if (verb === 'get') return isTrue(query.get('watch')) ? 'watch' : 'list'
  return verb === 'delete' ? 'deletecollection' : verb
}

/** A list or watch of one name by field selector is authorized as that name. */
function nameFromSelector(method: string, query: URLSearchParams): string {
  if (method !== 'GET') return ''
  const match = /(?:^|,)metadata\.name==?([^,!=]+)(?:,|$)/.exec(query.get('fieldSelector') ?? '')
  return match?.[1] ?? ''
}

/** Parses a boolean query parameter as upstream does: any value other than `false` or `0` is true. */
export function isTrue(text: string | null): boolean {
  return text !== null && !['0', 'false'].includes(text.toLowerCase())
}
