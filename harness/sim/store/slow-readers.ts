/**
 * A member brakes a watcher whose connection holds a megabyte unread, which is more than a whole run writes.
 * So for a part of each second the connections of native clients claim such a backlog, and their watchers
 * fall behind and catch up.
 */
import type { Clock } from '../../../platform/clock.ts'
import type { Network } from '../../../platform/network.ts'

const backlogBytes = 2 * 1024 * 1024
const slowMsPerSecond = 250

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
