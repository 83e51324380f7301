/**
 * Passes questions on to name servers that only the host's loopback has: dnsmasq, unbound, the one that
 * Docker gives to its containers. It runs on the host and listens where the nodes reach it. A resolver of the
 * host that listens on every address is there already: then nothing is opened, and the nodes ask that one.
 */
import { sleep } from '../platform/clock.ts'
import type { Address } from '../platform/network.ts'
import type { Component, Platform } from '../platform/platform.ts'
import { uuid } from '../platform/random.ts'
import { stubResolvers } from '../platform/resolver-file.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { NameServer } from './name-server.ts'
import { NameTable } from './names.ts'
import { FailoverListener } from './failover-listener.ts'

type RelayPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'files' | 'log'>

const lookMs = 5_000
const dnsPort = 53

/** Opens `address` once the machine's resolv.conf names nobody else; the address may appear later. */
export function startRelay(platform: RelayPlatform, address: Address): Component {
  const tasks = new TaskGroup((error) =>
    platform.log.warn('the name servers of the loopback are out of reach', { error }),
  )
  let seat: FailoverListener | undefined
  tasks.run('relay', async (signal) => {
    while (stubResolvers(platform.files).length === 0) await sleep(platform.clock, lookMs, signal)
    const identity = uuid(platform.random)
    const server = new NameServer(platform, {
      zone: undefined,
      names: async () => new NameTable(),
      identity,
      upstreams: () => stubResolvers(platform.files).map((host) => ({ host, port: dnsPort })),
    })
    const respond = server.respond.bind(server)
    seat = new FailoverListener(platform, { address, isKeeper: true, identity, respond })
    seat.start()
  })
  return {
    close: async () => {
      await tasks.close()
      await seat?.close()
    },
  }
}
