/** An authenticated API request. */
import type { CostListener } from '../../lib/api/kind.ts'
import type { HttpRequest, HttpResponse } from '../../lib/platform/network.ts'
import type { Lap } from '../../lib/platform/instrumentation/timeline.ts'
import type { User } from '../authn/user.ts'
import type { RequestInfo } from './request-info.ts'
import type { Parents } from '../storage/parents.ts'
import type { StoredObject } from '../storage/stored-object.ts'

export interface RequestExchange {
  readonly http: HttpRequest
  readonly info: RequestInfo
  readonly user: User
  /** Aborts when the client disconnects or the request times out. */
  readonly signal: AbortSignal
  /** Collects messages for `Warning: 299` headers. */
  readonly warnings: string[]
  /** Audit annotations. Absent if the request is not audited. */
  readonly annotations?: Record<string, string> | undefined
  /** Receives the cost of CEL expressions as they run. */
  readonly onCost?: CostListener | undefined
  /** Converts JSON to YAML on the side server's thread. */
  readonly toYaml?: (json: Uint8Array) => Promise<Uint8Array>
  /**
   * Deletes one object of a collection on the side server, if the object is large. Otherwise it returns
   * undefined, and the caller deletes the object.
   */
  readonly deleteAside?: (object: StoredObject) => Promise<HttpResponse | undefined>
  /** Set while a latency profile is recorded. */
  readonly lap?: Lap | undefined
  /** The target object, if it was already read from the store during this request. */
  readonly prefetched?: StoredObject | undefined
  /** The objects, such as the namespace, on which the request's writes depend. See `storage/parents.ts`. */
  readonly parents?: Parents | undefined
  /**
   * Set for a custom resource. Resolves with true if the request's schema is outdated and would drop a field
   * of these objects.
   */
  readonly isOutdated?: ((objects: readonly StoredObject[]) => Promise<boolean>) | undefined
}

/** Serves an authorized request. @throws ApiError */
export type RouteHandler = (exchange: RequestExchange) => Promise<HttpResponse>
