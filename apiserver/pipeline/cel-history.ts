/**
 * Records the resources whose CEL rules or admission policies were slow, which the size of a request does not
 * predict. The first slow request finishes on the main thread. Later writes to that resource go to the side
 * server, and other expensive writes that were already running on the main thread are rejected with 429.
 */
import type { CostListener } from '../../lib/api/kind.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { RequestInfo } from './request-info.ts'

/** About 25 ms of evaluation. */
const costMax = 65_536
const retentionMs = 10 * 60_000

/** Not an ApiError, so that a policy's `failurePolicy: Ignore` cannot swallow it. */
export class CelOverloaded extends Error {
  constructor(resource: string) {
    super(`too many concurrent requests for ${resource} evaluate expensive CEL expressions, please try again`)
    this.name = 'CelOverloaded'
  }
}

export class CelHistory {
  readonly #clock: Clock
  readonly #expensiveUntilMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  isExpensive(info: RequestInfo): boolean {
    return (this.#expensiveUntilMs.get(keyOf(info)) ?? 0) > this.#clock.monotonicMs()
  }

  /** Adds up the cost of one request. The listener throws CelOverloaded. */
  listener(info: RequestInfo): CostListener {
    let spent = 0
    return (cost) => {
      if (spent > costMax) return
      spent += cost
      if (spent <= costMax) return
      if (this.isExpensive(info)) throw new CelOverloaded(info.resource)
      this.#expensiveUntilMs.set(keyOf(info), this.#clock.monotonicMs() + retentionMs)
    }
  }
}

function keyOf({ group, resource, subresource }: RequestInfo): string {
  return `${group}/${resource}/${subresource}`
}
