/**
 * The metadata is all replicated state other than records. It is small, so it is written in full to each
 * checkpoint and at the start of each snapshot. The encoding is a CRC32C followed by msgpack:
 *
 *   [2, index, term, revision, compactRevision, leaseClockMs, confState | nil, [] (unused), leases | nil,
 *    auth | nil, members | nil, level, alarms, lineage]
 *
 * Releases up to 0.6.0 ignore the lineage, and write none.
 * A backend batch with no records stores its log index as metadata without the lease, auth and member tables.
 */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import { describeDecoded } from '../../lib/platform/encoding/msgpack.ts'
import { type Epoch, type Lineage, lineageFrom } from '../../raft/lineage.ts'
import { type ConfState, type LogIndex, type Term, toLogIndex, toMemberId, toTerm } from '../../raft/types.ts'
import type { Alarm } from '../alarm/alarm-table.ts'
import { authCells, parseAuthContents } from '../auth/auth-codec.ts'
import type { AuthContents } from '../auth/auth-state.ts'
import { packCells, unpackCells } from '../cells.ts'
import { BackendError } from '../errors.ts'
import type { StoreLease } from '../lease/lease-table.ts'
import type { MemberContents } from '../members/member-table.ts'
import { membersCells, parseMemberTable } from '../members/members-codec.ts'
import { parseCount, parseFlag, parseList, parseMs, parseText } from '../parse.ts'
import type { StoreState } from './apply.ts'
import { knownLevel } from './cluster-level.ts'
import { alarmCells, parseAlarm } from './command.ts'

const format = 2

export interface Metadata {
  readonly index: LogIndex
  readonly term: Term
  readonly revision: number
  readonly compactRevision: number
  readonly leaseClockMs: number
  readonly confState: ConfState | undefined
  readonly leases: readonly StoreLease[]
  /** Undefined if there are no users or roles. */
  readonly auth: AuthContents | undefined
  readonly members: MemberContents
  readonly level: number
  readonly alarms: readonly Alarm[]
  readonly lineage: Lineage
}

export function encodeMetadata(
  state: StoreState,
  options: { withTables: boolean; withLineage?: boolean },
): Uint8Array {
  const { withLineage = options.withTables } = options
  return sealCells([
    format,
    state.index,
    state.term,
    state.mvcc.revision,
    state.mvcc.compactRevision,
    state.leases.clockMs,
    state.confState ? confStateCells(state.confState) : null,
    [],
    options.withTables
      ? state.leases.list().map(({ id, ttlMs, expiresAtMs }) => [id, ttlMs, expiresAtMs])
      : null,
    options.withTables ? authCells(state.auth.contents()) : null,
    options.withTables ? membersCells(state.members.contents()) : null,
    state.level,
    state.alarms.list().map(alarmCells),
    ...(withLineage ? [state.lineage.map(({ index, term, incarnation }) => [index, term, incarnation])] : []),
  ])
}

/** Encodes a list, prefixed with its checksum. */
export function sealCells(cells: readonly unknown[]): Uint8Array {
  const body = packCells(cells)
  const bytes = new Uint8Array(4 + body.length)
  new DataView(bytes.buffer).setUint32(0, crc32c(body))
  bytes.set(body, 4)
  return bytes
}

function confStateCells(conf: ConfState): readonly unknown[] {
  return [conf.voters, conf.votersOutgoing, conf.learners, conf.learnersNext, conf.autoLeave]
}

/** The inverse of `sealCells`. @throws BackendError `corrupt` */
export function unsealCells(bytes: Uint8Array, what: string): readonly unknown[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const body = bytes.subarray(4)
  if (bytes.length < 5 || view.getUint32(0) !== crc32c(body)) {
    throw new BackendError('corrupt', `${what} is damaged: its checksum does not match`)
  }
  return unpackCells(body, what)
}

/** `what` describes the data in error messages. @throws BackendError `corrupt`, `unavailable` */
export function decodeMetadata(bytes: Uint8Array, what: string): Metadata {
  const cells = unsealCells(bytes, what)
  if (cells[0] !== format) {
    throw new BackendError('corrupt', `${what} has unknown format ${describeDecoded(cells[0])}`)
  }
  return {
    index: toLogIndex(parseCount(cells[1], 'index')),
    term: toTerm(parseCount(cells[2], 'term')),
    revision: parseCount(cells[3], 'revision'),
    compactRevision: parseCount(cells[4], 'compact revision'),
    leaseClockMs: parseMs(cells[5], 'lease clock'),
    confState: cells[6] === null ? undefined : parseConfState(cells[6]),
    leases: cells[8] === null ? [] : parseList(cells[8], 'leases').map(parseLease),
    auth: parseAuthContents(cells[9]),
    members: parseMemberTable(cells[10]),
    level: knownLevel(parseCount(cells[11], 'level')),
    alarms: parseList(cells[12], 'alarms').map((each) => parseAlarm(parseList(each, 'alarm'))),
    lineage: parseList(cells[13] ?? [], 'lineage').map(parseEpoch),
  }
}

function parseEpoch(value: unknown): Epoch {
  const cells = parseList(value, 'epoch')
  return {
    index: toLogIndex(parseCount(cells[0], 'index')),
    term: toTerm(parseCount(cells[1], 'term')),
    incarnation: parseCount(cells[2], 'incarnation'),
  }
}

function parseIds(value: unknown, what: string): ConfState['voters'] {
  return parseList(value, what).map((id) => toMemberId(parseText(id, 'member id')))
}

function parseConfState(value: unknown): ConfState {
  const cells = parseList(value, 'conf state')
  return {
    voters: parseIds(cells[0], 'voters'),
    votersOutgoing: parseIds(cells[1], 'outgoing voters'),
    learners: parseIds(cells[2], 'learners'),
    learnersNext: parseIds(cells[3], 'next learners'),
    autoLeave: parseFlag(cells[4]),
  }
}

function parseLease(value: unknown): StoreLease {
  const cells = parseList(value, 'lease')
  return {
    id: parseText(cells[0], 'lease id'),
    ttlMs: parseCount(cells[1], 'ttl'),
    expiresAtMs: parseMs(cells[2], 'lease end'),
  }
}

/** Restores everything except the records, which must already be loaded. */
export function restoreMetadata(state: StoreState, metadata: Metadata): void {
  state.index = metadata.index
  state.term = metadata.term
  state.lineage = metadata.lineage.length > 0 ? metadata.lineage : lineageFrom(metadata)
  state.confState = metadata.confState
  state.compactIndex = metadata.index
  state.leases.advance(metadata.leaseClockMs)
  for (const lease of metadata.leases) state.leases.restore(lease)
  state.members.restore(metadata.members)
  if (metadata.auth) state.auth.restore(metadata.auth)
  state.level = metadata.level
  for (const alarm of metadata.alarms) state.alarms.activate(alarm)
  state.mvcc.finishLoad(metadata)
}
