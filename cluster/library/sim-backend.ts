/**
 * `isolation: 'sim'`: virtual time advances only while the test is waiting for the cluster.
 *
 * It advances in steps, and results are delivered between steps. The test's next call therefore happens at
 * the same virtual instant, however much real time has passed.
 *
 * While a long sleep is pending, a step skips idle time until its last seconds, or until another call
 * settles.
 */
import { SimWorld } from '../../lib/platform/sim/index.ts'
import type { ClusterBackend } from './backend.ts'
import { memoryBackend, PendingCalls } from './memory-backend.ts'
import { MemoryCluster } from './memory-cluster.ts'
import type { LibrarySettings } from './settings.ts'

const stepMs = 5
/** Shorter sleeps are not worth skipping. */
const longSleepMs = 60_000
/** The end of a sleep is not skipped, so that every Lease has just been renewed when the test resumes. */
const renewalsMs = 11_000

export function startSimBackend(settings: LibrarySettings): ClusterBackend {
  const world = new SimWorld(BigInt(settings.seed))
  const cluster = new MemoryCluster(world, settings)
  const calls = new PendingCalls()
  let step: Promise<void> | undefined
  const longSleeps = new Set<{ readonly endMs: number }>()
  let isInterrupted = false
  const takeStep = (): Promise<void> => {
    const idleMs = Math.min(...Array.from(longSleeps, ({ endMs }) => endMs)) - renewalsMs - world.nowMs
    if (longSleeps.size === 0 || idleMs <= stepMs) return world.run(stepMs)
    // Results are delivered between steps, so the skip ends as soon as another call settles.
    isInterrupted = false
    const startMs = world.nowMs
    return world
      .skip(idleMs, () => isInterrupted || calls.hasEnded)
      .then(() => {
        // Advance by at least one step, so that calls which settle immediately cannot keep time from passing.
        return world.nowMs === startMs ? world.skip(stepMs) : undefined
      })
  }
  const interrupt = (): void => {
    isInterrupted = true
  }
  const advance = (): void => {
    if (step || calls.count === 0) return
    step = takeStep()
      .then(() => cluster.throwIfFailed())
      .catch((error: unknown) => calls.end(error))
      .finally(() => {
        step = undefined
        advance()
      })
  }
  const track = <T>(call: Promise<T>): Promise<T> => {
    const tracked = calls.track(call)
    call.then(interrupt, interrupt)
    advance()
    return tracked.finally(() => step)
  }
  cluster.start()
  const backend = memoryBackend(cluster, track)
  return {
    ...backend,
    sleep: (durationMs) => {
      const sleep = { endMs: world.nowMs + durationMs }
      if (durationMs > longSleepMs) longSleeps.add(sleep)
      interrupt()
      return backend.sleep(durationMs).finally(() => longSleeps.delete(sleep))
    },
    noteReady: () => {
      // A snapshot may have nodes and Leases whose owners are gone, which failure detectors must find.
      if (settings.from === undefined) world.loop.noteStarted()
    },
    stepClock: (offsetMs) => cluster.stepClock(offsetMs),
    kubeconfig: refuseKubeconfig,
    kubeconfigPath: refuseKubeconfig,
    close: async () => {
      calls.end(new Error('the cluster is closed'))
      await step
    },
  }
}

function refuseKubeconfig(): never {
  throw new Error(
    'a simulated cluster has no kubeconfig: it listens on no socket, and external clients cannot follow virtual time. ' +
      "Use cluster.client, or isolation: 'inproc'.",
  )
}
