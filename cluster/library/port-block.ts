/**
 * Locks that `startCluster()` calls on this machine hold against each other. Each lock is a bound UDP port,
 * so it is released when its holder exits, and no mock of HTTP or TCP affects it.
 */
import { codeOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { DatagramPort, Network } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { portBlockSize } from '../definition/cluster-plan.ts'

/** Below the NodePort and ephemeral port ranges. */
const range = { first: 10_000, end: 30_000 }

/**
 * Calls `start` with one block of ports after another, until it does not throw E_PORT_IN_USE. Only `skedia
 * up` decides whether a port is free. The lock, on the port before the block, keeps two starts from trying
 * the same block at once.
 */
export async function startOnFreePorts<T>(
  { network }: Platform,
  start: (basePort: number) => Promise<T>,
): Promise<{ readonly started: T; readonly release: () => Promise<void> }> {
  for (let basePort = range.first + 1; basePort + portBlockSize < range.end; basePort += portBlockSize + 1) {
    const lock = await tryLock(network, basePort - 1)
    if (lock === undefined) continue
    try {
      return { started: await start(basePort), release: () => lock.close() }
    } catch (error) {
      await lock.close()
      if (codeOf(error) !== 'E_PORT_IN_USE') throw error
    }
  }
  throw new Error(
    `cannot find ${portBlockSize} consecutive free ports between ${range.first} and ${range.end}; close some clusters`,
  )
}

/** Runs `work` under a lock of the whole machine. */
export async function exclusively<T>(
  { clock, network }: Platform,
  signal: AbortSignal,
  work: () => Promise<T>,
): Promise<T> {
  for (;;) {
    const lock = await tryLock(network, range.end - 1)
    if (lock) return work().finally(() => lock.close())
    await sleep(clock, 50, signal)
  }
}

/** Undefined if the lock is held already. */
function tryLock(network: Network, port: number): Promise<DatagramPort | undefined> {
  return network
    .openDatagrams({ address: { host: '127.0.0.1', port }, onDatagram: () => {} })
    .catch((error: unknown) => (codeOf(error) === 'EADDRINUSE' ? undefined : Promise.reject(error)))
}
