/**
 * Opens a data directory with no network, to read what it holds without a quorum. No peer or client can reach
 * the member, and it reaches none. Opening changes the directory, so pass a copy.
 */
import { sleep } from '../../lib/platform/clock.ts'
import { type Address, type Listener, NetworkError } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { StoreError } from '../client/store-client.ts'
import type { SnapshotFile } from '../snapshot-file/snapshot-writer.ts'
import type { StoreMemberConfig } from './config.ts'
import { type StoreMember, startStoreMember } from './member.ts'

export type OfflineMember = Pick<
  StoreMemberConfig,
  'name' | 'dataDir' | 'initialCluster' | 'initialClusterToken' | 'backend'
>

export interface LogEnd {
  readonly lastIndex: number
  readonly lastTerm: number
}

const chunkBytes = 1024 * 1024
const pollMs = 10

/** @throws DataDirectoryError, BackendError, WalError, or StoreError for a forked member */
export function readLogEnd(platform: Platform, config: OfflineMember, signal?: AbortSignal): Promise<LogEnd> {
  return withMember(platform, config, signal, async ({ inspect }) => {
    const { fork } = inspect.raft
    if (fork)
      throw new StoreError(
        'corrupt',
        `the history of ${config.name} differs from the cluster's from entry ${fork.index} on`,
      )
    const { lastIndex, tailTerms } = inspect.raft.activity()
    return { lastIndex, lastTerm: tailTerms.at(-1) ?? inspect.machine.state.term }
  })
}

/**
 * Applies the member's whole log, as `--force-new-cluster` does, and passes the result to `write` as a
 * snapshot file. @throws DataDirectoryError, BackendError, WalError, StoreError, or any error from `write`
 */
export function salvageSnapshot(
  platform: Platform,
  config: OfflineMember,
  {
    write,
    signal,
  }: { readonly write: (bytes: Uint8Array) => void; readonly signal?: AbortSignal | undefined },
): Promise<void> {
  return withMember(platform, { ...config, forceNewCluster: true }, signal, async (member, ended) => {
    const { lastIndex } = member.inspect.raft.activity()
    while (member.status().appliedIndex < lastIndex) await sleep(platform.clock, pollMs, ended)
    const file = await new Promise<SnapshotFile>((resolve, reject) =>
      member.inspect.service.snapshots.open((result) =>
        result instanceof StoreError ? reject(result) : resolve(result),
      ),
    )
    try {
      for (let bytes = file.read(chunkBytes); bytes; bytes = file.read(chunkBytes)) {
        write(bytes)
        await sleep(platform.clock, 0, ended)
      }
    } finally {
      file.close()
    }
  })
}

/** An error that would end a member's process ends only this call. */
async function withMember<T>(
  platform: Platform,
  config: OfflineMember & Pick<StoreMemberConfig, 'forceNewCluster'>,
  signal: AbortSignal | undefined,
  use: (member: StoreMember, ended: AbortSignal) => Promise<T>,
): Promise<T> {
  const failure = Promise.withResolvers<Error>()
  const listen = async ({ address }: { readonly address: Address }): Promise<Listener> => ({
    address,
    close: async () => {},
  })
  const dialFrames = () =>
    Promise.reject(
      new NetworkError({ code: 'ENETDOWN', message: 'the member is offline', maybeDelivered: false }),
    )
  const network = { ...platform.network, listenFrames: listen, listenClients: listen, dialFrames }
  const address = { host: 'offline.invalid', port: 1 }
  const unlessFailed = async <R>(work: Promise<R>): Promise<R> =>
    Promise.race([work, failure.promise.then((error) => Promise.reject(error))])
  const member = await unlessFailed(
    startStoreMember(
      { ...platform, network, fatal: failure.resolve },
      {
        ...config,
        initialClusterState: 'existing',
        listenPeer: address,
        listenClient: address,
        tls: undefined,
        peerTls: undefined,
      },
    ),
  )
  const ended = new AbortController()
  const onAbort = () => failure.resolve(new Error('it was interrupted'))
  signal?.addEventListener('abort', onAbort, { once: true })
  try {
    return await unlessFailed(
      Promise.race([use(member, ended.signal), member.removed.then((error) => Promise.reject(error))]),
    )
  } finally {
    signal?.removeEventListener('abort', onAbort)
    ended.abort()
    await member.close()
  }
}
