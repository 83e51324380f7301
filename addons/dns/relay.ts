/**
 * Forwards queries to resolvers on the host's loopback, such as systemd-resolved, dnsmasq or Docker's
 * embedded server. It runs on the host and listens on an address that nodes can reach. If the resolver
 * already listens on all addresses, nodes query it directly.
 */
import { sleep, pollingClock } from '../../lib/platform/clock.ts'
import type { Address } from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { uuid } from '../../lib/platform/random.ts'
import { stubResolvers } from '../../lib/platform/host/resolver-file.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { NameServer } from './name-server.ts'
import { NameTable } from './names.ts'
import { FailoverListener } from './failover-listener.ts'

type RelayPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'files' | 'log'>

const checkMs = 5_000
const dnsPort = 53

/** Binds `address` once resolv.conf lists only loopback servers. The address may be assigned later. */
export function startRelay(platform: RelayPlatform, address: Address): Component {
  const tasks = new TaskGroup((error) => platform.log.warn('the DNS relay stopped', { error }))
  let failover: FailoverListener | undefined
  tasks.run('relay', async (signal) => {
    while (stubResolvers(platform.files).length === 0)
      await sleep(pollingClock(platform.clock), checkMs, signal)
    const identity = uuid(platform.random)
    const server = new NameServer(platform, {
      zone: undefined,
      names: async () => new NameTable(),
      identity,
      upstreams: () => stubResolvers(platform.files).map((host) => ({ host, port: dnsPort })),
    })
    const respond = server.respond.bind(server)
    failover = new FailoverListener(platform, { address, isPrimary: true, identity, respond })
    failover.start()
  })
  return {
    close: async () => {
      await tasks.close()
      await failover?.close()
    },
  }
}
