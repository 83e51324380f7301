/**
 * `isolation: 'sim'`: virtual time advances only while the test is waiting for the cluster.
 *
 * It advances in steps, and results are delivered between steps. The test's next call therefore happens at
 * the same virtual instant, however much real time has passed.
 */
import { SimWorld } from '../platform/sim/index.ts'
import type { Backend } from './backend.ts'
import { memoryBackend, PendingCalls } from './memory-backend.ts'
import { MemoryCluster } from './memory-cluster.ts'
import type { Settings } from './settings.ts'

const stepMs = 5

export function startSimBackend(settings: Settings): Backend {
  const world = new SimWorld(BigInt(settings.seed))
  const cluster = new MemoryCluster(world, settings)
  const calls = new PendingCalls()
  let step: Promise<void> | undefined
  const advance = (): void => {
    if (step || calls.count === 0) return
    step = world
      .run(stepMs)
      .then(() => cluster.throwIfFailed())
      .catch((error: unknown) => calls.end(error))
      .finally(() => {
        step = undefined
        advance()
      })
  }
  const track = <T>(call: Promise<T>): Promise<T> => {
    const tracked = calls.track(call)
    advance()
    return tracked.finally(() => step)
  }
  cluster.start()
  return {
    ...memoryBackend(cluster, track),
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
