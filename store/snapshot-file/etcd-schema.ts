/**
 * The buckets of etcd's database, unchanged from 3.4 to 3.6. Integers are big-endian.
 *
 *   key              revision (main u64, `_`, sub u64, then `t` for a tombstone) → mvccpb.KeyValue
 *   lease            id u64 → leasepb.Lease
 *   auth             authEnabled → 0 or 1; authRevision → u64
 *   authUsers, authRoles   name → authpb.User, authpb.Role
 *   members          id in hex → JSON; members_removed: id in hex → `removed`
 *   cluster          clusterVersion → `3.4.0`
 *   meta             consistent_index, term → u64; scheduledCompactRev, finishedCompactRev → revision;
 *                    storageVersion → `3.6.0`, which etcd ignores before 3.6
 *   alarm            AlarmMember → empty. Not saved or restored, because a restored cluster has new members.
 *
 * Source: etcd server/storage/schema, server/lease/leasepb, api/authpb.
 */
import type { Permission } from '../auth/actions.ts'
import type { AuthContents, StoreRole, StoreUser } from '../auth/auth-state.ts'
import {
  bytes,
  choice,
  enumKind,
  flag,
  int,
  repeated,
  signedId,
  text,
} from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested, type Read } from '../../lib/platform/encoding/protobuf/message.ts'
import { ProtoError } from '../../lib/platform/encoding/protobuf/reader.ts'
import type { MemberRecord } from '../members/actions.ts'
import { fromKeyText, toKeyText } from '../mvcc/key.ts'
import type { RecordId } from '../mvcc/record.ts'
import type { LeafItem } from './bolt-layout.ts'
import { type BoltReader, SnapshotFileError } from './bolt-reader.ts'

export const bucketNames = [
  'alarm',
  'auth',
  'authRoles',
  'authUsers',
  'cluster',
  'key',
  'lease',
  'members',
  'members_removed',
  'meta',
] as const
export type BucketName = (typeof bucketNames)[number]

/** A snapshot's contents other than its keys. */
export interface SnapshotFacts {
  readonly index: number
  readonly term: number
  readonly compactRevision: number
  readonly leases: readonly SnapshotLease[]
  readonly auth: AuthContents
  readonly members: readonly MemberRecord[]
  readonly removedMembers: readonly string[]
}

export interface SnapshotLease {
  readonly id: string
  readonly ttlSeconds: number
  readonly remainingSeconds: number
}

/** The cluster version written to snapshots. etcd 3.4 and all later releases accept it. */
const clusterVersion = '3.4.0'

const Lease = message({ id: signedId(1), ttl: int(2), remainingTtl: int(3) })
const AuthUser = message({
  name: bytes(1),
  password: bytes(2),
  roles: repeated(text(3)),
  options: nested(4, () => UserOptions),
})
const UserOptions = message({ noPassword: flag(1) })
const permissionTypes = { read: 'READ', write: 'WRITE', readwrite: 'READWRITE' } as const
const RolePermission = message({
  permType: choice(1, enumKind(['READ', 'WRITE', 'READWRITE'])),
  key: bytes(2),
  rangeEnd: bytes(3),
})
const AuthRole = message({ name: bytes(1), keyPermission: repeated(nested(2, () => RolePermission)) })

const encoder = new TextEncoder()
const decoder = new TextDecoder()

// ── Revisions ───────────────────────────────────────────────────────────────────────────────────────

const revisionBytes = 17
const tombstoneMark = 0x74

/** The key of a revision: 17 bytes, 18 for a tombstone. */
export function revisionKey(recordId: RecordId, isTombstone: boolean): Uint8Array {
  const key = new Uint8Array(revisionBytes + (isTombstone ? 1 : 0))
  const view = new DataView(key.buffer)
  view.setUint32(0, Math.floor(recordId.main / 0x1_0000_0000))
  view.setUint32(4, recordId.main >>> 0)
  key[8] = 0x5f
  view.setUint32(13, recordId.sub)
  if (isTombstone) key[revisionBytes] = tombstoneMark
  return key
}

/** Returns undefined if the bytes are not a revision key. */
export function parseRevisionKey(
  key: Uint8Array,
): { readonly recordId: RecordId; readonly isTombstone: boolean } | undefined {
  const isTombstone = key.length === revisionBytes + 1 && key[revisionBytes] === tombstoneMark
  if ((key.length !== revisionBytes && !isTombstone) || key[8] !== 0x5f) return undefined
  const view = new DataView(key.buffer, key.byteOffset, key.byteLength)
  const main = Number(view.getBigUint64(0))
  const sub = Number(view.getBigUint64(9))
  if (!Number.isSafeInteger(main) || sub > 0xffff_ffff) return undefined
  return { recordId: { main, sub }, isTombstone }
}

function u64(value: number): Uint8Array {
  const result = new Uint8Array(8)
  new DataView(result.buffer).setBigUint64(0, BigInt(value))
  return result
}

function parseU64(value: Uint8Array | undefined): number {
  if (value?.length !== 8) return 0
  return Number(new DataView(value.buffer, value.byteOffset, 8).getBigUint64(0))
}

// ── Writing ─────────────────────────────────────────────────────────────────────────────────────────

/** Returns a bucket's items in key order. */
export function itemsOf(bucket: Exclude<BucketName, 'key'>, facts: SnapshotFacts): readonly LeafItem[] {
  const items = unorderedItems(bucket, facts)
  return [...items].sort((a, b) => Buffer.compare(a.key, b.key))
}

function unorderedItems(bucket: Exclude<BucketName, 'key'>, facts: SnapshotFacts): readonly LeafItem[] {
  const { auth } = facts
  switch (bucket) {
    case 'alarm':
      return []
    case 'auth':
      return [
        item('authEnabled', Uint8Array.of(auth.isEnabled ? 1 : 0)),
        item('authRevision', u64(auth.revision)),
      ]
    case 'authRoles':
      return auth.roles.map((role) => item(role.name, encodeRole(role)))
    case 'authUsers':
      return auth.users.map((user) => item(user.name, encodeUser(user)))
    case 'cluster':
      return [item('clusterVersion', encoder.encode(clusterVersion))]
    case 'lease':
      return facts.leases.map(({ id, ttlSeconds, remainingSeconds }) => ({
        key: fromHex(id),
        value: Lease.encode({ id, ttl: ttlSeconds, remainingTtl: remainingSeconds }),
      }))
    case 'members':
      return facts.members.map((member) => item(etcdId(member.id), encodeMember(member)))
    case 'members_removed':
      return facts.removedMembers.map((id) => item(etcdId(id), encoder.encode('removed')))
    case 'meta':
      return metaItems(facts)
  }
}

function item(key: string, value: Uint8Array): LeafItem {
  return { key: encoder.encode(key), value }
}

function metaItems({ index, term, compactRevision }: SnapshotFacts): readonly LeafItem[] {
  const compacted = revisionKey({ main: compactRevision, sub: 0 }, false)
  return [
    item('consistent_index', u64(index)),
    item('term', u64(term)),
    item('storageVersion', encoder.encode('3.6.0')),
    ...(compactRevision > 0
      ? [item('finishedCompactRev', compacted), item('scheduledCompactRev', compacted)]
      : []),
  ]
}

function encodeUser({ name, passwordHash, roles }: StoreUser): Uint8Array {
  return AuthUser.encode({
    name: encoder.encode(name),
    password: encoder.encode(passwordHash ?? ''),
    roles,
    // Always set, because etcd dereferences it without a nil check.
    options: { noPassword: passwordHash === undefined },
  })
}

function encodeRole({ name, permissions }: StoreRole): Uint8Array {
  return AuthRole.encode({
    name: encoder.encode(name),
    keyPermission: permissions.map(({ type, key, rangeEnd }) => ({
      permType: permissionTypes[type],
      key: fromKeyText(key),
      rangeEnd: fromKeyText(rangeEnd),
    })),
  })
}

function encodeMember({ id, name, peerUrls, clientUrls }: MemberRecord): Uint8Array {
  // The id is a JSON number of 64 bits, which JSON.stringify cannot write.
  const rest = JSON.stringify({ peerURLs: peerUrls, name, clientURLs: clientUrls })
  return encoder.encode(`{"id":${BigInt(`0x${id}`)},${rest.slice(1)}`)
}

/** Ids in hex without leading zeros, as etcd prints them. */
function etcdId(id: string): string {
  return BigInt(`0x${id}`).toString(16)
}

function fromHex(id: string): Uint8Array {
  return new Uint8Array(Buffer.from(id, 'hex'))
}

// ── Reading ─────────────────────────────────────────────────────────────────────────────────────────

/** The inverse of `itemsOf`, except that members are not read. @throws SnapshotFileError */
export function readFacts(
  reader: BoltReader,
  path: string,
): Pick<SnapshotFacts, 'compactRevision' | 'leases' | 'auth'> {
  const items = (bucket: BucketName) => reader.bucket(bucket)
  const parsed = <M, T>(
    bucket: BucketName,
    table: { decode(bytes: Uint8Array): M },
    parse: (message: M) => T,
  ): readonly T[] =>
    [...items(bucket)].map(({ value, offset }) => {
      try {
        return parse(table.decode(value))
      } catch (error) {
        if (!(error instanceof ProtoError)) throw error
        throw new SnapshotFileError({ path, offset, found: `an item of bucket ${bucket}: ${error.message}` })
      }
    })
  const meta = new Map([...items('meta')].map(({ key, value }) => [decoder.decode(key), value]))
  const auth = new Map([...items('auth')].map(({ key, value }) => [decoder.decode(key), value]))
  const compacted = ['finishedCompactRev', 'scheduledCompactRev'].map((name) => {
    const value = meta.get(name)
    return value === undefined ? 0 : (parseRevisionKey(value)?.recordId.main ?? 0)
  })
  return {
    compactRevision: Math.max(...compacted),
    leases: parsed('lease', Lease, parseLease),
    auth: {
      isEnabled: auth.get('authEnabled')?.[0] === 1,
      revision: Math.max(1, parseU64(auth.get('authRevision'))),
      users: parsed('authUsers', AuthUser, parseUser),
      roles: parsed('authRoles', AuthRole, parseRole),
    },
  }
}

function parseLease({ id, ttl, remainingTtl }: Read<typeof Lease>): SnapshotLease {
  return { id, ttlSeconds: ttl, remainingSeconds: remainingTtl > 0 ? remainingTtl : ttl }
}

function parseUser({ name, password, roles, options }: Read<typeof AuthUser>): StoreUser {
  return {
    name: decoder.decode(name),
    passwordHash: options?.noPassword ? undefined : decoder.decode(password),
    roles: [...roles].sort(),
  }
}

function parseRole({ name, keyPermission }: Read<typeof AuthRole>): StoreRole {
  return {
    name: decoder.decode(name),
    permissions: keyPermission.map(
      ({ permType, key, rangeEnd }): Permission => ({
        type: permType === 'WRITE' ? 'write' : permType === 'READWRITE' ? 'readwrite' : 'read',
        key: toKeyText(key),
        rangeEnd: toKeyText(rangeEnd),
      }),
    ),
  }
}
