/** The metrics of the health checks. */
import type { Metrics } from '../../platform/metrics.ts'

/** What came of each check, for `/metrics/slis`. */
export class HealthRecord {
  readonly #metrics: Metrics
  readonly #last
  readonly #total

  /** `metrics`: for these alone. */
  constructor(metrics: Metrics) {
    this.#metrics = metrics
    this.#last = metrics.gauge({
      name: 'kubernetes_healthcheck',
      help: 'What came of a health check the last time: 1 is well.',
      labels: ['name', 'type'],
    })
    this.#total = metrics.counter({
      name: 'kubernetes_healthchecks_total',
      help: 'Health checks by what came of them.',
      labels: ['name', 'type', 'status'],
    })
  }

  note(check: { readonly name: string; readonly type: string }, isWell: boolean): void {
    this.#last.set(isWell ? 1 : 0, check)
    this.#total.add(1, { ...check, status: isWell ? 'success' : 'error' })
  }

  expose(): Promise<string> {
    return this.#metrics.expose()
  }
}
