/**
 * Starts a new cluster of local machines so that one machine has all three leaders. The loss of that machine
 * is the worst single failure, which is what `skedia kill leader --power-off` should demonstrate. Nothing
 * keeps the leaders together later.
 */
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { processNumberOf, type ProcessSpec } from '../definition/cluster-file.ts'
import { memberStatusOf } from '../supervisor/observation.ts'
import type { Supervisor } from '../supervisor/supervisor.ts'

const candidateKinds = ['controller-manager', 'scheduler'] as const
const pollMs = 100

export function isCandidate(spec: ProcessSpec): boolean {
  return candidateKinds.some((kind) => kind === spec.kind)
}

/**
 * Starts the controller-manager and the scheduler on the machine of the store's leader, and starts the other
 * replicas once those two lead. All replicas are started at once if any process fails, or after `timeoutMs`.
 * @throws the signal's reason
 */
export async function startCandidates(
  clock: Clock,
  supervisor: Supervisor,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const poll = async <T>(find: () => Promise<T>): Promise<T | undefined> => {
    while (clock.monotonicMs() < deadlineMs && supervisor.views().every(({ restarts }) => restarts === 0)) {
      await sleep(clock, pollMs, signal)
      const found = await find()
      signal.throwIfAborted()
      if (found) return found
    }
    return undefined
  }
  const leader = await poll(async () =>
    (await supervisor.observe(['store'])).find((one) => memberStatusOf(one)?.role === 'leader'),
  )
  const number = leader && processNumberOf(leader.view.name)
  await supervisor.start((spec) => isCandidate(spec) && processNumberOf(spec.name) === number)
  await poll(async () => {
    const candidates = await supervisor.observe(candidateKinds)
    return candidates.filter(({ health }) => health?.leading).length === candidateKinds.length
  })
  await supervisor.start(isCandidate)
}
