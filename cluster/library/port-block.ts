/**
 * Reserves a block of ports against other `startCluster()` calls on this machine, even while a process that
 * uses one of them is down. The lock is a listener on the port before the block, so it is released when its
 * holder exits.
 */
import { portBlockSize } from '../definition/cluster-plan.ts'
import { busyPorts, holdPort } from '../host/ports.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'

/** Below the NodePort and ephemeral port ranges. */
const range = { first: 10_000, end: 30_000 }

export interface PortBlock {
  readonly basePort: number
  release(): Promise<void>
}

export async function claimPortBlock(platform: Platform): Promise<PortBlock> {
  for (let basePort = range.first + 1; basePort + portBlockSize < range.end; basePort += portBlockSize + 1) {
    const claim = await holdPort(platform.network, basePort - 1)
    if (claim === undefined) continue
    const ports = Array.from({ length: portBlockSize }, (_, offset) => ({
      name: '',
      port: basePort + offset,
    }))
    if ((await busyPorts(platform, ports)).length === 0) return { basePort, release: () => claim.close() }
    await claim.close()
  }
  throw new Error(
    `cannot find ${portBlockSize} consecutive free ports between ${range.first} and ${range.end}; close some clusters`,
  )
}

/** Runs `work` under a machine-wide lock, which is also a listening port. */
export async function exclusively<T>(
  platform: Platform,
  timeoutMs: number,
  work: () => Promise<T>,
): Promise<T> {
  const deadlineMs = platform.clock.monotonicMs() + timeoutMs
  const port = range.end - 1
  while (platform.clock.monotonicMs() < deadlineMs) {
    const claim = await holdPort(platform.network, port)
    if (claim) return work().finally(() => claim.close())
    await sleep(platform.clock, 50)
  }
  throw new Error(
    `timed out after ${timeoutMs} ms waiting for another cluster to start (it holds port ${port}); raise timeoutMs`,
  )
}
