/**
 * Detects a component that repeats a write without a pause. No invariant would notice such a loop if the
 * write changes nothing.
 */
import { objectKey } from '../../../../lib/client/index.ts'
import type { ApiBackend } from '../../../../lib/client/model/api-backend.ts'
import type { Simulation } from '../../run/simulation.ts'

const periodMs = 2000
/** A retry with a backoff stays far below this count. A retry without a pause exceeds it on the model API. */
const repeatsMax = 500

export function checkingHotLoops(simulation: Simulation, backend: ApiBackend): ApiBackend {
  const counts = new Map<string, number>()
  let sinceMs = 0
  return {
    ...backend,
    write: (write) => {
      const { nowMs } = simulation.world
      if (nowMs - sinceMs > periodMs) {
        counts.clear()
        sinceMs = nowMs
      }
      const request = `${write.verb} ${write.kind.kind} ${objectKey(write.namespace, write.name)}`
      const count = (counts.get(request) ?? 0) + 1
      counts.set(request, count)
      if (count > repeatsMax)
        simulation.violate(
          'hot loop',
          `${write.origin.author} sent ${request} ${count} times in ${periodMs} ms`,
        )
      return backend.write(write)
    },
  }
}
