/**
 * `raft.json`, stored beside the WAL segments, records the data directory's identity and each peer's store
 * UUID. The UUID is generated once per directory. A member that returns with a different UUID has lost its
 * votes and acknowledged entries (see `transport/handshake.ts`).
 */
import { type Disk, readIfPresent } from '../../lib/platform/disk.ts'
import type { Random } from '../../lib/platform/random.ts'
import { uuid } from '../../lib/platform/random.ts'
import { openSealedJson, sealJson } from '../../lib/platform/encoding/sealed-json.ts'
import type { Fork } from '../raft-node.ts'
import type { MemberId } from '../types.ts'
import { toLogIndex, toMemberId } from '../types.ts'
import { WalError } from '../wal/recovery.ts'

interface IdentityFile {
  readonly version: 1
  readonly clusterId: string
  readonly memberId: MemberId
  readonly storeUuid: string
  /** Set once the first WAL frame is durable. From then on, a missing WAL means data loss. */
  readonly isInitialised: boolean
  readonly peers: Readonly<Record<string, string>>
  /** The voters before the first log entry. Absent in the directories of 0.2.0. */
  readonly initialVoters?: readonly MemberId[]
  readonly fork?: Fork | undefined
}

export class RaftIdentity {
  readonly #disk: Disk
  readonly #path: string
  #file: IdentityFile

  private constructor(disk: Disk, path: string, file: IdentityFile) {
    this.#disk = disk
    this.#path = path
    this.#file = file
  }

  /** Reads or creates the identity. @throws WalError if the directory belongs to another member */
  static open(options: {
    readonly disk: Disk
    readonly random: Random
    readonly directory: string
    readonly clusterId: string
    readonly memberId: MemberId
  }): RaftIdentity {
    const { disk, directory, clusterId, memberId } = options
    const path = `${directory}/raft.json`
    const found = read(disk, path)
    if (!found) {
      disk.makeDirectory(directory)
      const storeUuid = uuid(options.random.fork('store-uuid'))
      const fresh: IdentityFile = {
        version: 1,
        clusterId,
        memberId,
        storeUuid,
        isInitialised: false,
        peers: {},
      }
      const identity = new RaftIdentity(disk, path, fresh)
      identity.#write(fresh)
      return identity
    }
    if (found.clusterId !== clusterId || found.memberId !== memberId) {
      throw new WalError(
        'E_WAL_FOREIGN',
        `cannot start member ${memberId} of cluster ${clusterId} in ${directory}: the directory belongs to member ` +
          `${found.memberId} of cluster ${found.clusterId}. Check the data directory, the member's name and the cluster token.`,
      )
    }
    return new RaftIdentity(disk, path, found)
  }

  get storeUuid(): string {
    return this.#file.storeUuid
  }

  get isInitialised(): boolean {
    return this.#file.isInitialised
  }

  get fork(): Fork | undefined {
    return this.#file.fork
  }

  /** Durably records or clears the reason that this member has halted. */
  setFork(fork: Fork | undefined): void {
    if (fork !== this.#file.fork) this.#write({ ...this.#file, fork })
  }

  markInitialised(): void {
    if (!this.#file.isInitialised) this.#write({ ...this.#file, isInitialised: true })
  }

  /**
   * Returns the initial voters of the log. `given` replaces the stored ones only while the member has not
   * taken part in any term, because different voters could then form a second quorum.
   */
  settleVoters(given: readonly MemberId[], { hasTerm }: { readonly hasTerm: boolean }): readonly MemberId[] {
    if (!hasTerm && String(given) !== String(this.#file.initialVoters))
      this.#write({ ...this.#file, initialVoters: given })
    return this.#file.initialVoters ?? given
  }

  /** Returns the store UUID recorded for `id`. On first contact, durably records `storeUuid`. */
  rememberStore(id: MemberId, storeUuid: string): string {
    const known = this.#file.peers[id]
    if (known !== undefined) return known
    this.#write({ ...this.#file, peers: { ...this.#file.peers, [id]: storeUuid } })
    return storeUuid
  }

  #write(file: IdentityFile): void {
    this.#disk.replaceFile(this.#path, sealJson(file, { isIndented: true }))
    this.#file = file
  }
}

function read(disk: Disk, path: string): IdentityFile | undefined {
  const bytes = readIfPresent(disk, path)
  if (bytes === undefined) return undefined
  const file = parse(bytes)
  if (!file) {
    throw new WalError(
      'E_WAL_CORRUPT',
      `cannot read ${path}: expected a version 1 Skedia raft identity with a valid checksum. Restore the file, or remove this member from the cluster and add it again with an empty data directory.`,
    )
  }
  return file
}

function parse(bytes: Uint8Array): IdentityFile | undefined {
  let value: unknown
  try {
    value = openSealedJson(bytes)
  } catch {
    return undefined
  }
  if (!isRecord(value) || value['version'] !== 1 || !isRecord(value['peers'])) return undefined
  const { clusterId, memberId, storeUuid, fork } = value
  if (typeof clusterId !== 'string' || typeof memberId !== 'string' || typeof storeUuid !== 'string')
    return undefined
  const peers: Record<string, string> = {}
  for (const [id, store] of Object.entries(value['peers'])) if (typeof store === 'string') peers[id] = store
  const isInitialised = value['isInitialised'] === true
  const voters = value['initialVoters']
  const initial = Array.isArray(voters) ? { initialVoters: voters.map((id) => toMemberId(String(id))) } : {}
  return {
    version: 1,
    clusterId,
    memberId: toMemberId(memberId),
    storeUuid,
    isInitialised,
    peers,
    ...initial,
    fork: isRecord(fork)
      ? { index: toLogIndex(Number(fork['index'])), leaderId: toMemberId(String(fork['leaderId'])) }
      : undefined,
  }
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}
