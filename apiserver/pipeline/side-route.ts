/** Sends the requests that `weigh.ts` finds too large to the side server. */
import type { SideServer } from '../config.ts'
import type { Exchange, Route } from './exchange.ts'
import { isLongRunning } from './long-running.ts'
import { readBody, sourceOf } from './read-body.ts'
import { OffloadRequired, weigh, weighBody } from './weigh.ts'

/** `here`, but what would hold the event loop for long is served by `side`. */
export function withOffloading(side: SideServer, here: Route): Route {
  return async (exchange) => {
    const { http, info, user, signal, warnings } = exchange
    if (isLongRunning(info)) return await here(exchange)
    const body = http.method === 'GET' ? new Uint8Array() : await readBody(http.body)
    const again = (): Exchange => ({ ...exchange, http: { ...http, body: sourceOf(body) } })
    try {
      weighBody(body, http.headers['content-type'])
      if (info.path.startsWith('/openapi/v2')) throw new OffloadRequired('convert', 0)
      return await here({ ...again(), weigh })
    } catch (error) {
      if (!(error instanceof OffloadRequired)) throw error
    }
    // The request begins anew, and gives its warnings again.
    warnings.length = 0
    const { method, url, headers } = http
    const answer = await side.serve({ method, url, headers, body, user }, signal)
    if (!answer) return await here(again())
    warnings.push(...answer.warnings)
    Object.assign(exchange.annotations ?? {}, answer.annotations)
    return answer
  }
}
