/** Admission webhook metrics. The names match k8s.io/apiserver pkg/admission/metrics. */
import type { Metrics } from '../../../lib/platform/metrics.ts'
import type { AdmissionOperation } from '../plugin.ts'

export interface WebhookCallRecord {
  readonly name: string
  readonly type: 'admit' | 'validating'
  readonly operation: AdmissionOperation
  readonly seconds: number
  /** `ignored` means that the call failed open. */
  readonly outcome: 'allowed' | 'denied' | 'failed' | 'ignored'
}

export function countWebhookCall(
  metrics: Metrics,
  { name, type, operation, seconds, outcome }: WebhookCallRecord,
): void {
  const prefix = 'apiserver_admission_webhook'
  const count = (suffix: string, help: string, labels: Readonly<Record<string, string>>): void =>
    metrics.counter({ name: `${prefix}_${suffix}`, help, labels: Object.keys(labels) }).add(1, labels)
  const isRejected = outcome === 'denied' || outcome === 'failed'
  const labels = { name, type, operation, rejected: String(isRejected) }
  const durations = metrics.histogram({
    name: `${prefix}_admission_duration_seconds`,
    help: 'Admission webhook latency.',
    labels: Object.keys(labels),
    buckets: [0.005, 0.025, 0.1, 0.5, 1, 2.5, 10, 25],
  })
  durations.observe(seconds, labels)
  metrics.timeline.span(`webhook ${name}`, '', seconds * 1000)
  count('request_total', 'Number of admission webhook calls.', labels)
  if (outcome === 'ignored')
    count('fail_open_count', 'Number of admission webhook calls that failed open.', { name, type })
  if (!isRejected) return
  const errorType = outcome === 'failed' ? 'calling_webhook_error' : 'no_error'
  count('rejection_count', 'Number of requests rejected by a webhook denial or failure.', {
    name,
    type,
    operation,
    error_type: errorType,
  })
}

/**
 * Removes the metric series of the webhooks of this type that are not in `names`. Upstream never removes the
 * series of a deleted webhook.
 */
export function keepSeries(
  metrics: Metrics,
  type: WebhookCallRecord['type'],
  names: readonly string[],
): void {
  metrics.prune(({ name = '', type: own }) => own === type && name.includes('.') && !names.includes(name))
}
