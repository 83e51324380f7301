/** The metrics of the health checks. */
import type { Metrics } from '../../lib/platform/metrics.ts'

/** Records health check results for `/metrics/slis`. */
export class HealthRecord {
  readonly #metrics: Metrics
  readonly #last
  readonly #total

  /** @param metrics a registry dedicated to the health checks */
  constructor(metrics: Metrics) {
    this.#metrics = metrics
    this.#last = metrics.gauge({
      name: 'kubernetes_healthcheck',
      help: 'Result of the latest health check: 1 if it passed.',
      labels: ['name', 'type'],
    })
    this.#total = metrics.counter({
      name: 'kubernetes_healthchecks_total',
      help: 'Number of health checks, by result.',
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
