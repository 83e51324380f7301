/**
 * The cluster's name server on one node. The keeper follows the API and writes down what it knows; the
 * standby, in another process of the node, answers from that file when the keeper is gone (`seat.ts`).
 */
import type { Informers } from '../client/index.ts'
import { messageOf } from '../platform/assert.ts'
import { sleep } from '../platform/clock.ts'
import type { Address } from '../platform/network.ts'
import type { Component, Platform } from '../platform/platform.ts'
import { uuid } from '../platform/random.ts'
import { TaskGroup } from '../platform/tasks.ts'
import { LastKnownNames, type WatchedNames, watchNames } from './name-sources.ts'
import { NameServer } from './name-server.ts'
import type { Names } from './names.ts'
import { FailoverListener } from './failover-listener.ts'
import { followUpstreams } from './upstreams.ts'

export interface DnsConfig {
  readonly address: Address
  /** `cluster.local` */
  readonly domain: string
  /** Undefined: the machine's own, as its resolv.conf says. */
  readonly upstreams: readonly Address[] | undefined
  /** Where `startRelay` listens, for machines whose name server is on their loopback. */
  readonly relay?: string | undefined
  /** Where names are written down. */
  readonly stateFile: string | undefined
  /** Undefined: this is the standby. Started by the caller. */
  readonly informers: Informers | undefined
}

export interface Dns extends Component {
  /** Whether it answers at its address. */
  isServing(): boolean
}

export type DnsPlatform = Pick<Platform, 'clock' | 'random' | 'network' | 'files' | 'log'>

const pollMs = 20
/** Writing may take a fiftieth of the time. */
const writeShare = 50
const writeIntervalMinMs = 500

/** Opens its address in the background: it may not be there yet. */
export function startDns(platform: DnsPlatform, config: DnsConfig): Dns {
  const { clock, files } = platform
  const watched = config.informers && watchNames(config.informers)
  const written = config.stateFile === undefined ? undefined : new LastKnownNames(files, config.stateFile)
  const identity = uuid(platform.random)
  const names = (): Names | undefined => (watched?.hasSynced() ? watched.table() : written?.read())
  const server = new NameServer(platform, {
    zone: { domain: config.domain.toLowerCase(), serverAddress: config.address.host },
    identity,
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
  const seat = new FailoverListener(platform, {
    address: config.address,
    isKeeper: watched !== undefined,
    identity,
    respond: (bytes, from, transport) => server.respond(bytes, from, transport),
  })
  const tasks = new TaskGroup((error) => platform.log.warn('names are no longer written down', { error }))
  if (watched && written) tasks.run('writing', (signal) => keepWritten(platform, watched, written, signal))
  seat.start()
  return {
    isServing: () => seat.isServing,
    close: async () => {
      await Promise.all([tasks.close(), seat.close()])
    },
  }
}

/** After every change, but not all the time. */
async function keepWritten(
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
        written.write(watched.table().all())
      } catch (error) {
        version = -1
        log.warn('names could not be written down: they are lost if this process ends', {
          error: messageOf(error),
        })
      }
    }
    const tookMs = clock.monotonicMs() - startMs
    await sleep(clock, Math.max(writeIntervalMinMs, tookMs * writeShare), signal)
  }
}
