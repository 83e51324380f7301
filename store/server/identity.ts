/**
 * The `identity` file records which member and cluster own a data directory. It is written once, at the first
 * start. A directory with a different identity, or with files but no identity, is rejected. Wiped directories
 * are detected separately, by the store UUID in the Raft handshake.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { type Disk, readIfPresent } from '../../lib/platform/disk.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { openSealedJson, sealJson } from '../../lib/platform/encoding/sealed-json.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import { type MemberId, toMemberId } from '../../raft/types.ts'
import { type MemberRecord, parseUrlList } from '../members/actions.ts'
import { parseList, parseText } from '../parse.ts'

export interface MemberIdentity {
  readonly format: 1
  readonly name: string
  readonly memberId: MemberId
  readonly clusterId: string
  /** Set if the member joined a running cluster, which assigned its id. Lists the members at that time. */
  readonly joined?: { readonly members: readonly MemberRecord[]; readonly voters: readonly MemberId[] }
}

/** A data directory is unusable. The message gives the reason and the remedy. */
export class DataDirectoryError extends Error {
  readonly code: 'unwritable' | 'locked' | 'foreign' | 'damaged'
  readonly directory: string
  constructor(options: {
    code: DataDirectoryError['code']
    directory: string
    message: string
    cause?: unknown
  }) {
    super(`data directory ${options.directory}: ${options.message}`, { cause: options.cause })
    this.name = 'DataDirectoryError'
    this.code = options.code
    this.directory = options.directory
  }
}

/**
 * A member that joins has no token, because `etcdctl member add` prints none. Its directory is therefore
 * accepted with this default token, whatever its cluster.
 */
export const defaultClusterToken = 'etcd-cluster'

function hex16(digest: Uint8Array): string {
  return toHex(digest.subarray(0, 8))
}

/** Derives an initial member's id from its name, so that bootstrapping needs no coordination. */
export function memberIdOf(crypto: Crypto, options: { clusterToken: string; name: string }): MemberId {
  return toMemberId(hex16(crypto.digest(`${options.clusterToken}/${options.name}`)))
}

export function clusterIdOf(crypto: Crypto, clusterToken: string): string {
  return hex16(crypto.digest(clusterToken))
}

export interface IdentityOptions {
  readonly directory: string
  readonly name: string
  readonly clusterToken: string
}

type IdentityPlatform = { readonly disk: Disk; readonly crypto: Crypto }

/** Takes the directory's lock. @throws DataDirectoryError `unwritable`, `locked` */
export function lockDataDirectory(disk: Disk, directory: string): { release(): void } {
  try {
    disk.makeDirectory(directory)
    return disk.lock(directory)
  } catch (error) {
    const isLocked = error instanceof FilesError && error.code === 'ELOCKED'
    throw new DataDirectoryError({
      code: isLocked ? 'locked' : 'unwritable',
      directory,
      message: isLocked
        ? `another member is using it (${messageOf(error)}). Stop that member first; members cannot share a directory.`
        : `it cannot be written (${messageOf(error)}). Use a directory that this user can write to.`,
      cause: error,
    })
  }
}

/** Returns undefined if there is no identity. @throws DataDirectoryError if it is another member's */
export function findIdentity(
  platform: IdentityPlatform,
  options: IdentityOptions,
): MemberIdentity | undefined {
  const { directory, name, clusterToken } = options
  const wanted = {
    memberId: memberIdOf(platform.crypto, options),
    clusterId: clusterIdOf(platform.crypto, clusterToken),
  }
  const found = readIdentity(platform.disk, directory)
  if (!found) return undefined
  const refuse = (message: string) => new DataDirectoryError({ code: 'foreign', directory, message })
  const hasJoinedWithoutToken = found.joined && clusterToken === defaultClusterToken
  if (found.clusterId !== wanted.clusterId && !hasJoinedWithoutToken) {
    throw refuse(
      `it belongs to cluster ${found.clusterId} (member ${found.name}), not to ${wanted.clusterId}, the cluster of ` +
        `token ${JSON.stringify(clusterToken)}. Use another directory or the correct --initial-cluster-token.`,
    )
  }
  const isSame = found.joined ? found.name === name : found.memberId === wanted.memberId
  if (!isSame) {
    throw refuse(
      `it belongs to member ${found.name}, not to ${name}. Give each member a directory of its own.`,
    )
  }
  return found
}

/** What a running cluster tells a member that joins it. */
type JoinResult = MemberIdentity['joined'] & Pick<MemberIdentity, 'memberId' | 'clusterId'>

/** Creates the identity in an empty directory. Pass `joined` if a running cluster assigned the id. */
export function createIdentity(
  platform: IdentityPlatform,
  options: IdentityOptions & { readonly joined?: JoinResult },
): MemberIdentity {
  const { directory, name, clusterToken, joined } = options
  const clusterId = joined?.clusterId ?? clusterIdOf(platform.crypto, clusterToken)
  const memberId = joined?.memberId ?? memberIdOf(platform.crypto, { clusterToken, name })
  // A crash during the first start leaves `identity.new`, and a new file system has `lost+found`.
  const known = /^(lock|\.|identity\.new$|lost\+found$)/i
  const unknownFiles = platform.disk.list(directory).filter((entry) => !known.test(entry))
  if (unknownFiles.length > 0) {
    throw new DataDirectoryError({
      code: 'damaged',
      directory,
      message: `it has no identity file but holds ${unknownFiles.slice(0, 5).join(', ')}. Use an empty directory.`,
    })
  }
  const joinState = joined ? { joined: { members: joined.members, voters: joined.voters } } : {}
  return writeIdentity(platform.disk, directory, { format: 1, name, memberId, clusterId, ...joinState })
}

/** Writes the identity file. A restore does this last, so that an incomplete directory is rejected. */
export function writeIdentity(disk: Disk, directory: string, identity: MemberIdentity): MemberIdentity {
  disk.replaceFile(`${directory}/identity`, sealJson(identity))
  return identity
}

function readIdentity(disk: Disk, directory: string): MemberIdentity | undefined {
  const path = `${directory}/identity`
  const bytes = readIfPresent(disk, path)
  if (bytes === undefined) return undefined
  try {
    return parseIdentity(openSealedJson(bytes))
  } catch (error) {
    throw new DataDirectoryError({
      code: 'damaged',
      directory,
      message: `its identity file cannot be parsed (${messageOf(error)}). Restore it, or start with an empty directory as a new member.`,
    })
  }
}

function parseIdentity(value: unknown): MemberIdentity {
  if (typeof value !== 'object' || value === null) throw new Error('not a JSON object')
  const fields: Record<string, unknown> = { ...value }
  const text = (field: string): string => {
    const found = fields[field]
    if (typeof found !== 'string' || found === '') throw new Error(`${field} is missing`)
    return found
  }
  if (fields['format'] !== 1) throw new Error(`unknown format ${String(fields['format'])}`)
  return {
    format: 1,
    name: text('name'),
    memberId: toMemberId(text('memberId')),
    clusterId: text('clusterId'),
    ...parseJoined(fields['joined']),
  }
}

function parseJoined(value: unknown): Pick<MemberIdentity, 'joined'> {
  if (value === undefined) return {}
  if (typeof value !== 'object' || value === null) throw new Error('joined is not an object')
  const { members, voters }: Record<string, unknown> = { ...value }
  const records = parseList(members, 'members').map((member): MemberRecord => {
    const { id, name, peerUrls, clientUrls } = propertiesOf(member)
    return {
      id: parseText(id, 'member id'),
      name: parseText(name, 'member name'),
      peerUrls: parseUrlList(peerUrls, 'peer URLs'),
      clientUrls: parseUrlList(clientUrls, 'client URLs'),
    }
  })
  const ids = parseList(voters, 'voters').map((id) => toMemberId(parseText(id, 'voter')))
  return { joined: { members: records, voters: ids } }
}
