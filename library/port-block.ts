/**
 * A block of ports that no other `startCluster()` on this machine takes, even while the process that listens
 * on one of them is dead. The claim is a listener on the port before the block, so it ends with its holder.
 */
import { portBlockSize } from '../cluster/cluster-plan.ts'
import { busyPorts, holdPort } from '../cluster/ports.ts'
import { sleep } from '../platform/clock.ts'
import type { Platform } from '../platform/platform.ts'

/** Below NodePorts, and below the ports that systems give to outgoing connections. */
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
    `found no ${portBlockSize} free ports in a row from ${range.first} to ${range.end}; close some clusters`,
  )
}

/** Runs `work` while no other caller on this machine does, by the same kind of claim. */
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
    `waited ${timeoutMs} ms for another cluster's start, which holds port ${port}; raise timeoutMs`,
  )
}
