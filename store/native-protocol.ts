/**
 * Version 1 of the native protocol between store clients and members. A frame is a msgpack list of messages,
 * and a message is a list that starts with its type. Each response carries its request's id, and responses
 * may arrive in any order.
 *
 *   client → member                             member → client
 *   ["hello", version]                          ["hello", version, clusterId, memberId, name, canForward]
 *                                               ["leader", leaderId | nil, term, host | nil, port,
 *                                                [[memberId, host, port], …]]
 *                                               ["silent", memberId]
 *   ["range", id, serializable, …range cells]   ["range", id, revision, records, more, count]
 *   ["arranged-range", …as "range"]             as "range", but sorted or filtered
 *   ["txn", id, transaction bytes]              ["txn", id, revision, succeeded, results]
 *   ["lease-grant", id, ttlMs]                  ["lease", id, lease id]
 *   ["lease-revoke" | "lease-keep-alive", id, lease id]   ["done", id]
 *   ["compact", id, revision]                   ["done", id]
 *   ["status", id]                              ["status", id, …]
 *   ["watch", id, key, rangeEnd | nil, startRevision, prevKv, progress, noPut, noDelete]
 *                                               ["watched", id, first revision]
 *                                               ["events", id, revision, [[record, previous | nil], …]]
 *   ["progress" | "unwatch", id]                ["unwatched", id, code, text, revision | nil]
 *   ["ping", id]                                ["done", id]
 *   ["pass-on", id, …request without its id]    the response to that write, forwarded to the leader
 *   any request                                 ["error", id, code, text, revision | nil]
 *
 * After the hello, a member pushes a "leader" message on every leader or membership change, so clients need
 * not poll. The leader also pushes "silent" when another member stops responding. Clients before 0.9.0 ignore
 * that message.
 */
import { describeDecoded } from '../lib/platform/encoding/msgpack.ts'
import { packCells, unpackCells } from './cells.ts'
import type { MemberStatus, StoreErrorCode } from './client/store-client.ts'
import { StoreRefusal } from './errors.ts'
import { parseCount, parseFlag, parseList, parseMs, parseOptionalText, parseText } from './parse.ts'

export const nativeProtocolVersion = 1

/** Maximum size of a frame sent to a member. A single request is at most 1.5 MiB by default. */
export const requestFrameBytesMax = 4 * 1024 * 1024
/** Maximum size of a frame from a member. Ranges are paginated, but a transaction's reads may be large. */
export const responseFrameBytesMax = 512 * 1024 * 1024

export type NativeMessage = readonly unknown[]

/** The client handles `not-leader` by retrying on the leader, so callers never see it. */
export type WireErrorCode = StoreErrorCode | 'not-leader'

/** Encodes a frame. `sizeBytes` is an estimate of its size. */
export function encodeNativeMessages(messages: readonly NativeMessage[], sizeBytes = 0): Uint8Array {
  return packCells(messages, sizeBytes)
}

/** @throws Refusal `invalid-argument` if the frame is not a list of lists */
export function decodeNativeMessages(frame: Uint8Array): readonly NativeMessage[] {
  return unpackCells(frame, 'a frame').map((message) => parseList(message, 'message'))
}

export interface LeaderHint {
  readonly leaderId: string | undefined
  readonly term: number
  /** The leader's client address, if known. */
  readonly host: string | undefined
  readonly port: number
}

/** A member's client address. */
export interface MemberEndpoint {
  readonly id: string
  readonly host: string
  readonly port: number
}

/** `memberEndpoints` lists every member with a known client address. */
export function leaderMessage(hint: LeaderHint, memberEndpoints: readonly MemberEndpoint[]): NativeMessage {
  const { leaderId, term, host, port } = hint
  const members = memberEndpoints.map((member) => [member.id, member.host, member.port])
  return ['leader', leaderId ?? null, term, host ?? null, port, members]
}

export function parseLeader(message: NativeMessage): LeaderHint {
  return {
    leaderId: parseOptionalText(message[1], 'leader id'),
    term: parseCount(message[2], 'term'),
    host: parseOptionalText(message[3], 'host'),
    port: parseCount(message[4], 'port'),
  }
}

export function parseMemberEndpoints(message: NativeMessage): readonly MemberEndpoint[] {
  return parseList(message[5], 'members').map((member) => {
    const cells = parseList(member, 'member')
    return {
      id: parseText(cells[0], 'member id'),
      host: parseText(cells[1], 'host'),
      port: parseCount(cells[2], 'port'),
    }
  })
}

export interface MemberHello {
  readonly clusterId: string
  readonly memberId: string
  readonly name: string
}

export function helloMessage(hello: MemberHello): NativeMessage {
  return ['hello', nativeProtocolVersion, hello.clusterId, hello.memberId, hello.name, true]
}

/** Wraps a request so that any member forwards it to the leader. */
export function wrapForwarded([requestType, id, ...cells]: NativeMessage): NativeMessage {
  return ['pass-on', id, requestType, ...cells]
}

/** The inverse of `wrapForwarded`. */
export function unwrapForwarded([, id, requestType, ...cells]: NativeMessage): NativeMessage {
  return [requestType, id, ...cells]
}

export interface ReceivedHello extends MemberHello {
  /** Whether the member can forward writes to the leader. */
  readonly canForward: boolean
}

/** @throws Refusal on a protocol version mismatch */
export function parseHello(message: NativeMessage): ReceivedHello {
  checkVersion(message)
  return {
    clusterId: parseText(message[2], 'cluster id'),
    memberId: parseText(message[3], 'member id'),
    name: parseText(message[4], 'member name'),
    canForward: parseFlag(message[5]),
  }
}

/** @throws Refusal on a protocol version mismatch */
export function checkVersion(message: NativeMessage): void {
  if (message[0] !== 'hello' || message[1] !== nativeProtocolVersion) {
    throw new StoreRefusal(
      'invalid-argument',
      `the other side uses version ${describeDecoded(message[1])} of the store protocol, but this side uses ${nativeProtocolVersion}`,
    )
  }
}

export function statusMessage(id: number, status: MemberStatus): NativeMessage {
  return [
    'status',
    id,
    status.id,
    status.name,
    status.role,
    status.leaderId ?? null,
    status.term,
    status.commitIndex,
    status.appliedIndex,
    status.revision,
    status.compactRevision,
    status.dbSizeBytes,
    status.fsyncP99Ms,
    status.version,
    status.lastChange,
    status.dbSizeInUseBytes,
    status.quotaBytes,
    status.alarms,
    status.isLearner,
    status.level,
    status.changes,
  ]
}

export function parseStatus(message: NativeMessage): MemberStatus {
  return {
    id: parseText(message[2], 'id'),
    name: parseText(message[3], 'name'),
    role: parseText(message[4], 'role'),
    leaderId: parseOptionalText(message[5], 'leader id'),
    term: parseCount(message[6], 'term'),
    commitIndex: parseCount(message[7], 'commit index'),
    appliedIndex: parseCount(message[8], 'applied index'),
    revision: parseCount(message[9], 'revision'),
    compactRevision: parseCount(message[10], 'compact revision'),
    dbSizeBytes: parseCount(message[11], 'size'),
    fsyncP99Ms: parseMs(message[12], 'fsync'),
    version: parseText(message[13], 'version'),
    lastChange: parseText(message[14], 'last change'),
    dbSizeInUseBytes: parseCount(message[15], 'size in use'),
    quotaBytes: parseCount(message[16], 'quota'),
    alarms: parseList(message[17], 'alarms').map((alarm) => parseText(alarm, 'alarm')),
    isLearner: parseFlag(message[18]),
    level: parseCount(message[19], 'level'),
    changes: parseList(message[20], 'changes').map((change) => parseText(change, 'change')),
  }
}

const codes: Readonly<Record<WireErrorCode, true>> = {
  compacted: true,
  'future-revision': true,
  'no-leader': true,
  'leader-changed': true,
  timeout: true,
  'too-many-requests': true,
  'unknown-outcome': true,
  'no-space': true,
  'request-too-large': true,
  'too-many-operations': true,
  'duplicate-key': true,
  'key-not-provided': true,
  'key-not-found': true,
  'value-provided': true,
  'lease-provided': true,
  'invalid-sort-option': true,
  'lease-not-found': true,
  'lease-exists': true,
  'lease-ttl-too-large': true,
  corrupt: true,
  'invalid-argument': true,
  closed: true,
  unavailable: true,
  'member-exists': true,
  'peer-url-exists': true,
  'member-not-enough-started': true,
  'member-bad-urls': true,
  'member-not-found': true,
  'member-not-learner': true,
  'learner-not-ready': true,
  'too-many-learners': true,
  unhealthy: true,
  'cluster-id-mismatch': true,
  'not-supported-for-learner': true,
  'not-leader-transferee': true,
  'root-user-not-exist': true,
  'root-role-not-exist': true,
  'user-already-exists': true,
  'user-empty': true,
  'user-not-found': true,
  'role-already-exists': true,
  'role-not-found': true,
  'role-empty': true,
  'auth-failed': true,
  'permission-not-given': true,
  'permission-denied': true,
  'role-not-granted': true,
  'permission-not-granted': true,
  'auth-not-enabled': true,
  'invalid-auth-token': true,
  'invalid-auth-management': true,
  'auth-old-revision': true,
  'not-leader': true,
}

export interface NativeError {
  readonly code: WireErrorCode
  readonly text: string
  readonly revision: number | undefined
}

function isCode(value: string): value is WireErrorCode {
  return Object.hasOwn(codes, value)
}

/** Returns undefined for an unknown code and for `not-leader`. */
export function toErrorCode(text: string): StoreErrorCode | undefined {
  return isCode(text) && text !== 'not-leader' ? text : undefined
}

/** The error in an `error` or `unwatched` message. */
export function parseError(message: NativeMessage): NativeError {
  const code = parseText(message[2], 'error code')
  return {
    // An unknown code comes from a newer release and does not show whether the write happened.
    code: isCode(code) ? code : 'unknown-outcome',
    text: parseText(message[3], 'error text'),
    revision: typeof message[4] === 'number' ? message[4] : undefined,
  }
}
