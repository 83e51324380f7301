/**
 * A member throttles a watcher that has a megabyte of unread data, which is more than a whole run writes. To
 * test the throttling, native connections report such a backlog for part of each second, so their watchers
 * lag and catch up.
 */
import type { Clock } from '../../../../lib/platform/clock.ts'
import type { Network } from '../../../../lib/platform/network.ts'

const backlogBytes = 2 * 1024 * 1024
export const slowMsPerSecond = 250

export function withSlowReaders(network: Network, clock: Clock): Network {
  const isSlow = (): boolean => clock.monotonicMs() % 1000 >= 1000 - slowMsPerSecond
  return {
    ...network,
    listenClients: (options) =>
      network.listenClients({
        ...options,
        onFrames: (connection) => {
          const buffered = connection.bufferedBytes.bind(connection)
          connection.bufferedBytes = () => buffered() + (isSlow() ? backlogBytes : 0)
          options.onFrames(connection)
        },
      }),
  }
}
