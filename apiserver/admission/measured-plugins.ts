/**
 * Admission plugins with their time measured, under upstream's names
 * (k8s.io/apiserver/pkg/admission/metrics).
 */
import type { Clock } from '../../platform/clock.ts'
import type { Metrics } from '../../platform/metrics.ts'
import type { AdmissionPlugin, Attributes } from './plugin.ts'

/** The same plugins, measured. */
export function measuredPlugins(
  plugins: readonly AdmissionPlugin[],
  { clock, metrics }: { readonly clock: Clock; readonly metrics: Metrics },
): readonly AdmissionPlugin[] {
  const seconds = metrics.histogram({
    name: 'apiserver_admission_controller_admission_duration_seconds',
    help: 'Time that each admission plugin takes, by operation and what it came to.',
    labels: ['name', 'type', 'operation', 'rejected'],
    buckets: [0.005, 0.025, 0.1, 0.5, 1, 2.5],
  })
  const timed = async <R>(
    name: string,
    type: 'admit' | 'validate',
    { operation }: Attributes,
    run: () => Promise<R>,
  ): Promise<R> => {
    const startMs = clock.monotonicMs()
    let rejected = 'true'
    try {
      const result = await run()
      rejected = 'false'
      return result
    } finally {
      seconds.observe((clock.monotonicMs() - startMs) / 1000, { name, type, operation, rejected })
    }
  }
  return plugins.map(({ name, mutate, validate }) => ({
    name,
    ...(mutate && {
      mutate: (attributes, object) => timed(name, 'admit', attributes, () => mutate(attributes, object)),
    }),
    ...(validate && {
      validate: (attributes) => timed(name, 'validate', attributes, () => validate(attributes)),
    }),
  }))
}
