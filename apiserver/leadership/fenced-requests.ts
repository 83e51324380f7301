/** Recognizes the requests that a leader has made conditional on its term. */
import {
  fencedPath,
  fencingHeader,
  parseFencedPath,
  type TermId,
} from '../../lib/api/coordination/leader-term.ts'
import type { HttpHandler, HttpRequest, HttpResponse } from '../../lib/platform/network.ts'
import type { TermGuard } from './term-guard.ts'

/** The header that carries the term within this process, including to `../side-server.ts`. */
const termHeader = 'skedia-term'
const leasesPrefix = '/apis/coordination.k8s.io/'

/** Removes the term from the path, so that authorization, flow control and audit see an ordinary request. */
export function withFencedPaths(handler: HttpHandler, canAllFence: () => boolean): HttpHandler {
  const respond = async (http: HttpRequest): Promise<HttpResponse> => {
    const response = await handler.request(http)
    return {
      ...response,
      headers: { ...response.headers, [fencingHeader]: canAllFence() ? 'all' : 'self' },
    }
  }
  return {
    ...handler,
    request: (http) => {
      const fenced = parseFencedPath(http.url)
      if (!fenced) return http.url.startsWith(leasesPrefix) ? respond(http) : handler.request(http)
      const headers = { ...http.headers, [termHeader]: fencedPath(fenced.term, '/') }
      return respond({ ...http, url: fenced.path, headers })
    },
  }
}

export function requestTermOf({ headers }: Pick<HttpRequest, 'headers'>): TermId | undefined {
  const path = headers[termHeader]
  return path === undefined ? undefined : parseFencedPath(path)?.term
}

/**
 * Checks the term of a request that is forwarded to another server, and so has no transaction. This stops a
 * leader that was replaced before the request arrived, but not one that is replaced while the request is
 * served. @throws TermEnded; StoreError
 */
export async function confirmTerm(terms: TermGuard, http: HttpRequest): Promise<void> {
  const term = requestTermOf(http)
  if (term) await terms.confirm(term)
}
