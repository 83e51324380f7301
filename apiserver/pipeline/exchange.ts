/** An authenticated API request. */
import type { HttpRequest, HttpResponse } from '../../platform/network.ts'
import type { User } from '../authn/user.ts'
import type { RequestInfo } from './request-info.ts'
import type { Weigh } from './weigh.ts'

export interface Exchange {
  readonly http: HttpRequest
  readonly info: RequestInfo
  readonly user: User
  /** Aborts when the client disconnects or the request times out. */
  readonly signal: AbortSignal
  /** Collects messages for `Warning: 299` headers. */
  readonly warnings: string[]
  /** Audit annotations. Absent if the request is not audited. */
  readonly annotations?: Record<string, string> | undefined
  /** Gives a request up that would hold the event loop for long; absent: it is served here all the same. */
  readonly weigh?: Weigh | undefined
}

/** Serves an authorized request. @throws ApiError */
export type Route = (exchange: Exchange) => Promise<HttpResponse>
