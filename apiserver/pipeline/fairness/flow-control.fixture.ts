/** Test-only: flow control with the objects of a fresh cluster. */
import { flowSchemaObjects, priorityLevelObjects } from '../../../lib/api/flowcontrol/bootstrap-objects.ts'
import type { Clock } from '../../../lib/platform/clock.ts'
import { type Metrics, silentMetrics } from '../../../lib/platform/metrics.ts'
import { flowConfigOf } from './flow-config.ts'
import { FlowControl, type FlowControlOptions } from './flow-control.ts'
import { observeFlows } from './flow-metrics.ts'

/** `seats` is the server's total, 600 by default. */
export function flowOf(
  clock: Clock,
  options: Partial<FlowControlOptions> & { readonly seats?: number; readonly metrics?: Metrics } = {},
): FlowControl {
  const config = flowConfigOf(options.seats ?? 600, {
    schemas: flowSchemaObjects,
    levels: priorityLevelObjects,
  })
  return new FlowControl({
    clock,
    observer: observeFlows(clock, options.metrics ?? silentMetrics),
    config: () => config,
    objectCount: () => undefined,
    waitMsMax: 15_000,
    ...options,
  })
}
