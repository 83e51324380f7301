/**
 * `isolation: 'inproc'`: a simulated world whose time follows the real clock, behind a real HTTPS port.
 *
 * When the test holds up the event loop the world falls behind and then catches up, event by event. No member
 * takes that for the death of its leader.
 */
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { sleep } from '../platform/clock.ts'
import { toHex } from '../platform/hex.ts'
import { createNodePlatform } from '../platform/node/platform.ts'
import { SimWorld } from '../platform/sim/index.ts'
import type { Backend } from './backend.ts'
import { openGateway, withLoopback } from './gateway.ts'
import { memoryBackend, PendingCalls } from './memory-backend.ts'
import { MemoryCluster } from './memory-cluster.ts'
import type { Settings } from './settings.ts'

const stepMsMax = 20

export async function startInprocBackend(settings: Settings): Promise<Backend> {
  const real = createNodePlatform({ component: 'library', logLevel: 'silent' })
  const { clock, files } = real
  const startMs = clock.monotonicMs()
  const world = new SimWorld(BigInt(`0x${toHex(real.random.bytes(8))}`), { startMs: clock.wallMs() })
  const outgoing = new Set<{ close(): void }>()
  const cluster = new MemoryCluster(world, settings, (inner) =>
    withLoopback({ inner, real: real.network }, outgoing),
  )
  const calls = new PendingCalls()
  const gateway = await openGateway(real.network, cluster, calls)
  const followClock = async (): Promise<void> => {
    while (!calls.hasEnded) {
      const behindMs = clock.monotonicMs() - startMs - world.nowMs
      await world.run(Math.min(behindMs, stepMsMax))
      cluster.demandIntact()
      if (behindMs < stepMsMax) await sleep(clock, 1)
    }
  }
  cluster.start()
  const following = followClock().catch((error: unknown) => calls.end(error))
  let folder: string | undefined
  return {
    ...memoryBackend(cluster, (call) => calls.track(call)),
    kubeconfig: () => gateway.kubeconfig,
    kubeconfigPath: () => {
      if (folder === undefined) {
        folder = mkdtempSync(`${tmpdir()}/skedia-`)
        files.write(`${folder}/kubeconfig`, gateway.kubeconfig, { mode: 0o600 })
      }
      return `${folder}/kubeconfig`
    },
    close: async () => {
      calls.end(new Error('the cluster is closed'))
      await Promise.all([following, gateway.close()])
      for (const client of outgoing) client.close()
      if (folder !== undefined) files.remove(folder)
    },
  }
}
