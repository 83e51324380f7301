/**
 * Restores a Skedia or etcd snapshot file into the data directory of one member of a new cluster. All members
 * must be restored from the same file. They then start as if they had installed the same Raft snapshot.
 *
 * The revision is bumped and all history is marked as compacted. A client whose cache is ahead of the
 * snapshot then gets `compacted` and relists, instead of confusing old revisions with new ones (kubernetes
 * 118501, etcd 16028).
 *
 *   old cluster    … 1000 (snapshot) … 1800 (lost)
 *   new cluster    1,000,001,000: earlier revisions cannot be read or watched; keys keep their revisions
 *
 * The `identity` file is written last, so a member cannot start from an interrupted restore.
 */
import type { Platform } from '../../lib/platform/platform.ts'
import { complete } from '../../lib/platform/async/slices.ts'
import { initialConfState } from '../../raft/conf-change.ts'
import { beginWal } from '../../raft/index.ts'
import { toLogIndex, toTerm } from '../../raft/types.ts'
import type { Backend, BackendHost } from '../backend/backend.ts'
import { createLevelHost } from '../backend/level/level-backend.ts'
import { StoreState } from '../machine/apply.ts'
import { openStoreMachine } from '../machine/boot.ts'
import { levelOfRelease } from '../machine/cluster-level.ts'
import { encodeMetadata } from '../machine/metadata.ts'
import { SnapshotEncoder } from '../machine/snapshot-stream.ts'
import {
  clusterIdOf,
  DataDirectoryError,
  lockDataDirectory,
  memberIdOf,
  writeIdentity,
} from '../server/identity.ts'
import { BoltReader, type RandomAccessFile } from './bolt-reader.ts'
import { parseRevisionKey, readFacts } from './etcd-schema.ts'
import { SnapshotRecords } from './snapshot-records.ts'
import { checkDigest, withoutDigest } from './snapshot-status.ts'

/** Must exceed the number of revisions that the old cluster wrote after the snapshot. */
export const defaultBumpRevision = 1_000_000_000
/** Where the log of a restored cluster begins. */
const start = { index: toLogIndex(1), term: toTerm(1) }
const frameBytes = 256 * 1024
/** The restore pauses while the backend's backlog exceeds this size. */
const pendingBytesMax = 16 * 1024 * 1024
const waitMs = 5

export interface RestoreOptions {
  readonly source: RandomAccessFile
  /** Must not exist, or be empty. */
  readonly directory: string
  /** `level` uses LevelDB in `directory`. */
  readonly host: 'level' | BackendHost
  readonly name: string
  /** The names of all members, including this one. */
  readonly memberNames: readonly string[]
  readonly clusterToken: string
  /** At least 1. */
  readonly bumpRevision: number
  /** If the bumped revision is lower than this, the store starts here instead. */
  readonly revisionMin?: number
  /** Accept a file with a missing or incorrect digest. */
  readonly skipHashCheck: boolean
}

export interface RestoreResult {
  readonly memberId: string
  readonly clusterId: string
  /** The new cluster's revision. */
  readonly revision: number
  readonly records: number
}

type RestorePlatform = Pick<Platform, 'clock' | 'crypto' | 'disk' | 'log' | 'fatal' | 'random'>

/** @throws SnapshotFileError, DataDirectoryError, BackendError or WalError, each with recovery advice */
export async function restoreSnapshot(
  platform: RestorePlatform,
  options: RestoreOptions,
): Promise<RestoreResult> {
  const { directory, name, clusterToken } = options
  const source = options.skipHashCheck
    ? withoutDigest(options.source)
    : complete(checkDigest(platform.crypto, options.source))
  const reader = new BoltReader(source)
  checkEmpty(platform, directory)
  const lock = lockDataDirectory(platform.disk, directory)
  try {
    const counted = await writeState(platform, options, reader)
    const memberId = memberIdOf(platform.crypto, { clusterToken, name })
    const clusterId = clusterIdOf(platform.crypto, clusterToken)
    await beginWal({ platform, directory, clusterId, id: memberId, position: start })
    writeIdentity(platform.disk, directory, { format: 1, name, memberId, clusterId })
    return { memberId, clusterId, ...counted }
  } finally {
    lock.release()
  }
}

function checkEmpty({ disk }: RestorePlatform, directory: string): void {
  const found = disk.list(directory)
  if (found.length === 0) return
  throw new DataDirectoryError({
    code: 'foreign',
    directory,
    message: `it is not empty (it holds ${found.slice(0, 5).join(', ')}). Use a new directory: a restore never overwrites data.`,
  })
}

/** Writes the state by installing it as a snapshot into a new state machine. */
async function writeState(
  platform: RestorePlatform,
  options: RestoreOptions,
  reader: BoltReader,
): Promise<{ readonly revision: number; readonly records: number }> {
  const { directory, source, bumpRevision } = options
  const facts = readFacts(reader, source.path)
  // Scan the keys first, because the metadata at the start of the stream needs the last revision.
  const last = lastRevision(reader)
  const revision = Math.max(Math.max(last, facts.compactRevision) + bumpRevision, options.revisionMin ?? 0)
  const { host: requested } = options
  const level = () => createLevelHost({ directory, clock: platform.clock })
  const host = new WatchedHost(requested === 'level' ? level() : requested)
  const machine = await openStoreMachine(platform, { directory, host })
  try {
    const confState = initialConfState(membersOf(platform, options))
    const install = machine.beginInstall({ ...start, confState })
    const encoder = new SnapshotEncoder()
    install.write(encoder.state(restoredMetadata({ ...facts, revision, confState })))
    const records = new SnapshotRecords(reader, source.path)
    for (;;) {
      const frame = encoder.records(() => records.next(), frameBytes)
      if (frame === undefined) break
      install.write(frame)
      await waitForDisk(platform, host)
    }
    install.write(encoder.end(records.count))
    await new Promise<void>((resolve, reject) =>
      install.finish((error) => (error ? reject(error) : resolve())),
    )
    return { revision, records: records.count }
  } finally {
    await machine.close()
  }
}

/** Skips malformed keys, which the full read rejects later. */
function lastRevision(reader: BoltReader): number {
  let revision = 1
  for (const { key } of reader.bucket('key')) {
    revision = Math.max(revision, parseRevisionKey(key)?.recordId.main ?? 0)
  }
  return revision
}

function membersOf({ crypto }: RestorePlatform, { memberNames, clusterToken }: RestoreOptions) {
  return memberNames.map((name) => memberIdOf(crypto, { clusterToken, name }))
}

function restoredMetadata(
  facts: ReturnType<typeof readFacts> & {
    readonly revision: number
    readonly confState: ReturnType<typeof initialConfState>
  },
): Uint8Array {
  const state = new StoreState(() => {
    throw new Error('cannot read a record from a metadata-only state')
  })
  state.index = start.index
  state.term = start.term
  state.confState = facts.confState
  state.level = levelOfRelease
  for (const { id, ttlSeconds, remainingSeconds } of facts.leases) {
    state.leases.restore({ id, ttlMs: ttlSeconds * 1000, expiresAtMs: remainingSeconds * 1000 })
  }
  state.auth.restore(facts.auth)
  state.mvcc.finishLoad({ revision: facts.revision, compactRevision: facts.revision })
  return encodeMetadata(state, { withTables: true })
}

/** Yields to the event loop, and waits while the backend's backlog is too large. */
async function waitForDisk({ clock }: RestorePlatform, host: WatchedHost): Promise<void> {
  const wait = (delayMs: number) => new Promise<void>((resolve) => clock.setTimer(delayMs, resolve))
  await wait(0)
  while (host.pendingBytes > pendingBytesMax) await wait(waitMs)
}

/** Wraps a host to expose the write backlog of its most recently opened backend. */
class WatchedHost implements BackendHost {
  readonly #host: BackendHost
  #newest: Backend | undefined

  constructor(host: BackendHost) {
    this.#host = host
  }

  get pendingBytes(): number {
    return this.#newest?.status().pendingBytes ?? 0
  }

  async open(...[database, events]: Parameters<BackendHost['open']>): Promise<Backend> {
    this.#newest = await this.#host.open(database, events)
    return this.#newest
  }

  list(): Promise<readonly string[]> {
    return this.#host.list()
  }

  remove(database: string): Promise<void> {
    return this.#host.remove(database)
  }
}
