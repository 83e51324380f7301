/**
 * Cluster DNS on one node. The primary watches the API and saves its records to a file. The standby runs in
 * another process and serves from that file while the primary is down (`failover-listener.ts`).
 */
import type { Informers } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep, pollingClock } from '../../lib/platform/clock.ts'
import type { Address } from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { uuid } from '../../lib/platform/random.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { DnsAlias } from './host-aliases.ts'
import { createCacheMetrics, createQueryMetrics } from './metrics.ts'
import { LastKnownNames, type WatchedNames, watchNames } from './name-sources.ts'
import { NameServer } from './name-server.ts'
import type { DnsRecords } from './names.ts'
import { FailoverListener } from './failover-listener.ts'
import { followUpstreams } from './upstreams.ts'

export interface DnsConfig {
  readonly address: Address
  /** `cluster.local` */
  readonly domain: string
  /** Defaults to the servers in the machine's resolv.conf. */
  readonly upstreams: readonly Address[] | undefined
  /** The address of `startRelay`, for hosts whose resolver is on the loopback. */
  readonly relay?: string | undefined
  readonly aliases?: readonly DnsAlias[] | undefined
  /** Needs permission to watch Nodes. */
  readonly servesNodeNames?: boolean | undefined
  /** Where the primary saves its records. */
  readonly stateFile: string | undefined
  /** Undefined for the standby. The caller starts the informers. */
  readonly informers: Informers | undefined
}

export interface Dns extends Component {
  isServing(): boolean
}

export type DnsPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'files' | 'log' | 'metrics'>

const pollMs = 20
/**
 * After a save, the next one waits this many times as long as the save took. That limits the CPU share of
 * saving.
 */
const writeShare = 50
const writeIntervalMinMs = 500

/** Binds in the background, because the address may not be assigned yet. */
export function startDns(platform: DnsPlatform, config: DnsConfig): Dns {
  const { clock, files } = platform
  const watched = config.informers && watchNames(config.informers, config.servesNodeNames ?? false)
  const written = config.stateFile === undefined ? undefined : new LastKnownNames(files, config.stateFile)
  const identity = uuid(platform.random)
  const names = (): DnsRecords | undefined => (watched?.hasSynced() ? watched.table() : written?.read())
  const server = new NameServer(platform, {
    onAnswered: createQueryMetrics(platform.metrics),
    cacheMetrics: createCacheMetrics(platform.metrics),
    zone: { domain: config.domain.toLowerCase(), serverAddress: config.address.host },
    identity,
    aliases: config.aliases,
    upstreams: followUpstreams(platform, {
      named: config.upstreams,
      relay: config.relay,
      ownAddress: config.address.host,
    }),
    names: async (signal) => {
      for (;;) {
        const known = names()
        if (known) return known
        await sleep(clock, pollMs, signal)
      }
    },
  })
  const failover = new FailoverListener(platform, {
    address: config.address,
    isPrimary: watched !== undefined,
    identity,
    respond: (bytes, from, transport) => server.respond(bytes, from, transport),
  })
  const tasks = new TaskGroup((error) => platform.log.warn('stopped saving DNS records', { error }))
  if (watched && written) tasks.run('writing', (signal) => saveOnChange(platform, watched, written, signal))
  failover.start()
  return {
    isServing: () => failover.isServing,
    close: async () => {
      await Promise.all([tasks.close(), failover.close()])
    },
  }
}

/** Saves after each change, rate-limited. */
async function saveOnChange(
  platform: DnsPlatform,
  watched: WatchedNames,
  written: LastKnownNames,
  signal: AbortSignal,
): Promise<void> {
  const { clock, log } = platform
  let version = -1
  for (;;) {
    const startMs = clock.monotonicMs()
    if (watched.hasSynced() && watched.version() !== version) {
      version = watched.version()
      try {
        written.write(watched.table())
      } catch (error) {
        version = -1
        log.warn('cannot save DNS records; the standby will serve stale ones', {
          error: messageOf(error),
        })
      }
    }
    const tookMs = clock.monotonicMs() - startMs
    await sleep(pollingClock(clock), Math.max(writeIntervalMinMs, tookMs * writeShare), signal)
  }
}
