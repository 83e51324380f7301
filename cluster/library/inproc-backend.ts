/**
 * `isolation: 'inproc'`: a simulation that follows the real clock and is served on a real HTTPS port.
 *
 * If the test blocks the event loop, the simulation falls behind and then catches up event by event, so the
 * stall does not trigger an election.
 */
import { sleep } from '../../lib/platform/clock.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import type { ClusterBackend } from './backend.ts'
import { openGateway } from './gateway.ts'
import { withLoopback } from './loopback.ts'
import { memoryBackend, PendingCalls } from './memory-backend.ts'
import { MemoryCluster } from './memory-cluster.ts'
import type { LibrarySettings } from './settings.ts'

const stepMsMax = 20

export async function startInprocBackend(settings: LibrarySettings): Promise<ClusterBackend> {
  const real = createNodePlatform({ component: 'library', logLevel: 'silent' })
  const { clock } = real
  const startMs = clock.monotonicMs()
  const world = new SimWorld(BigInt(`0x${toHex(real.random.bytes(8))}`), { startMs: clock.wallMs() })
  const outgoing = new Set<{ close(): void }>()
  const cluster = new MemoryCluster(world, settings, {
    apiserverNetwork: (inner) => withLoopback({ inner, real: real.network }, outgoing),
  })
  const calls = new PendingCalls()
  const gateway = await openGateway(real, (call) => calls.track(cluster.send(call)))
  const followClock = async (): Promise<void> => {
    while (!calls.hasEnded) {
      const behindMs = clock.monotonicMs() - startMs - world.nowMs
      await world.run(Math.min(behindMs, stepMsMax))
      cluster.throwIfFailed()
      if (behindMs < stepMsMax) await sleep(clock, 1)
    }
  }
  cluster.start()
  const following = followClock().catch((error: unknown) => calls.end(error))
  return {
    ...memoryBackend(cluster, (call) => calls.track(call)),
    kubeconfig: () => gateway.kubeconfig,
    kubeconfigPath: gateway.kubeconfigPath,
    openGateway: (send, namespace) => openGateway(real, send, namespace),
    close: async () => {
      calls.end(new Error('the cluster is closed'))
      await Promise.all([following, gateway.close()])
      for (const client of outgoing) client.close()
    },
  }
}
