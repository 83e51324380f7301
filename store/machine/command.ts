/**
 * The contents of a log entry: a frame of commands and the leader's lease clock. Times and random values such
 * as lease ids are part of the entry, so applying it depends only on the entry and the state.
 *
 * Format 1 (msgpack without the record extension): [1, leaseClockMs, [command, …]].
 */
import { unreachable } from '../../lib/platform/assert.ts'
import { describeDecoded } from '../../lib/platform/encoding/msgpack.ts'
import type { Alarm } from '../alarm/alarm-table.ts'
import {
  actionCells,
  type AuthAction,
  authCommands,
  type Caller,
  callerCells,
  callerCommand,
  parseAuthAction,
  parseCaller,
} from '../auth/actions.ts'
import { packCells, unpackCells } from '../cells.ts'
import { StoreRefusal } from '../errors.ts'
import {
  type MemberAction,
  memberActionCells,
  memberCommands,
  parseMemberAction,
} from '../members/actions.ts'
import { parseBytes, parseCount, parseFlag, parseLeaseId, parseList, parseMs, parseText } from '../parse.ts'

const format = 1

/** A logged command. `as` wraps a command with the user to authorize at apply time. */
export type Command =
  PlainCommand | { readonly kind: 'as'; readonly caller: Caller; readonly command: PlainCommand }

export type PlainCommand =
  /** `request` is encoded by `txn/txn-codec`. */
  | { readonly kind: 'txn'; readonly request: Uint8Array }
  | { readonly kind: 'lease-grant'; readonly id: string; readonly ttlMs: number }
  | { readonly kind: 'lease-keep-alive'; readonly id: string }
  | { readonly kind: 'lease-revoke'; readonly id: string }
  /** Leases that the leader found expired. Unlike `lease-revoke`, this skips any that were renewed since. */
  | { readonly kind: 'lease-expire'; readonly ids: readonly string[] }
  | { readonly kind: 'compact'; readonly revision: number }
  /** Only advances the lease clock. */
  | { readonly kind: 'tick' }
  /** Changes users or roles, or enables or disables auth. */
  | { readonly kind: 'auth'; readonly action: AuthAction }
  /** Changes the member table. */
  | { readonly kind: 'member'; readonly action: MemberAction }
  | ({ readonly kind: 'alarm'; readonly action: 'activate' | 'deactivate' } & Alarm)
  /** Enables the features of `level`, which every member supports; see `cluster-level.ts`. */
  | { readonly kind: 'raise-level'; readonly level: number }

/** Wraps the command with its caller, if there is one. */
export function commandAs(caller: Caller | undefined, command: PlainCommand): Command {
  return caller === undefined ? command : { kind: 'as', caller, command }
}

export interface CommandFrame {
  readonly leaseClockMs: number
  readonly commands: readonly Command[]
}

const alarmActions = ['activate', 'deactivate'] as const
const alarmTypes = ['nospace', 'corrupt'] as const

/** Encodes the data of a log entry. `sizeBytes` is an estimate of its size. */
export function encodeFrame({ leaseClockMs, commands }: CommandFrame, sizeBytes = 0): Uint8Array {
  return packCells([format, leaseClockMs, commands.map(commandCells)], sizeBytes)
}

/** The encoded size of a msgpack number, by its first byte. Any other first byte is a one-byte fixint. */
const numberBytes: Readonly<Record<number, number>> = { 0xcb: 9, 0xcc: 2, 0xcd: 3, 0xce: 5, 0xcf: 9 }

/** Replaces a forwarded frame's lease clock without decoding its commands. */
export function withLeaseClock(bytes: Uint8Array, leaseClockMs: number): Uint8Array {
  const commands = bytes.subarray(2 + (numberBytes[bytes[2] ?? 0] ?? 1))
  const frame = new Uint8Array(11 + commands.length)
  frame.set(bytes.subarray(0, 2))
  frame[2] = 0xcb
  new DataView(frame.buffer).setFloat64(3, leaseClockMs)
  frame.set(commands, 11)
  return frame
}

function commandCells(command: Command): readonly unknown[] {
  switch (command.kind) {
    case 'txn':
      return [0, command.request]
    case 'lease-grant':
      return [1, command.id, command.ttlMs]
    case 'lease-keep-alive':
      return [2, command.id]
    case 'lease-revoke':
      return [3, command.id]
    case 'lease-expire':
      return [4, command.ids]
    case 'compact':
      return [5, command.revision]
    case 'tick':
      return [6]
    case 'as':
      return [callerCommand, callerCells(command.caller), commandCells(command.command)]
    case 'auth':
      return actionCells(command.action)
    case 'member':
      return memberActionCells(command.action)
    case 'alarm':
      return [8, alarmActions.indexOf(command.action), ...alarmCells(command)]
    case 'raise-level':
      return [9, command.level]
    default:
      return unreachable(command)
  }
}

/** @throws Refusal if the frame is malformed or has an unknown format */
export function decodeFrame(bytes: Uint8Array): CommandFrame {
  const cells = unpackCells(bytes, 'a command frame')
  if (cells[0] !== format) {
    throw new StoreRefusal(
      'invalid-argument',
      `unknown command frame format ${describeDecoded(cells[0])}; this member's release is too old for its log`,
    )
  }
  return {
    leaseClockMs: parseMs(cells[1], 'lease clock'),
    commands: parseList(cells[2], 'commands').map(parseCommand),
  }
}

/**
 * Returns the error that decoding this command would produce, if any. Call it before proposing: a committed
 * entry that cannot be decoded halts every member, again after each restart.
 */
export function checkDecodable(command: Command): StoreRefusal | undefined {
  try {
    parseCommand(commandCells(command))
    return undefined
  } catch (error) {
    if (error instanceof StoreRefusal) return error
    throw error
  }
}

function parseCommand(value: unknown): Command {
  const cells = parseList(value, 'command')
  if (cells[0] !== callerCommand) return parsePlain(cells)
  return {
    kind: 'as',
    caller: parseCaller(cells[1]),
    command: parsePlain(parseList(cells[2], 'command')),
  }
}

function parsePlain(cells: readonly unknown[]): PlainCommand {
  const number = parseCount(cells[0], 'command number')
  if (number >= authCommands.first && number <= authCommands.last) {
    return { kind: 'auth', action: parseAuthAction(cells) }
  }
  if (number >= memberCommands.first && number <= memberCommands.last) {
    return { kind: 'member', action: parseMemberAction(cells) }
  }
  switch (number) {
    case 0:
      return { kind: 'txn', request: parseBytes(cells[1], 'transaction') }
    case 1:
      return {
        kind: 'lease-grant',
        id: parseLeaseId(cells[1], 'lease id'),
        ttlMs: parseCount(cells[2], 'ttl'),
      }
    // Accept any string. A log may contain the invalid lease id 0, which is rejected at apply time.
    case 2:
      return { kind: 'lease-keep-alive', id: parseText(cells[1], 'lease id') }
    case 3:
      return { kind: 'lease-revoke', id: parseText(cells[1], 'lease id') }
    case 4:
      return {
        kind: 'lease-expire',
        ids: parseList(cells[1], 'lease ids').map((id) => parseLeaseId(id, 'id')),
      }
    case 5:
      return { kind: 'compact', revision: parseCount(cells[1], 'revision') }
    // Command 7 is retired. It still appears in old logs, where it only advances the lease clock.
    case 6:
    case 7:
      return { kind: 'tick' }
    case 8: {
      const action = alarmActions[parseCount(cells[1], 'alarm action')]
      if (action === undefined) throw new StoreRefusal('invalid-argument', 'unknown alarm action')
      return { kind: 'alarm', action, ...parseAlarm(cells.slice(2)) }
    }
    case 9:
      return { kind: 'raise-level', level: parseCount(cells[1], 'level') }
    default:
      throw new StoreRefusal('invalid-argument', `unknown command ${number}`)
  }
}

export function alarmCells({ memberId, alarm, isAutomatic }: Alarm): readonly unknown[] {
  return [memberId, alarmTypes.indexOf(alarm), isAutomatic]
}

/** The inverse of `alarmCells`. @throws Refusal */
export function parseAlarm(cells: readonly unknown[]): Alarm {
  const alarm = alarmTypes[parseCount(cells[1], 'alarm type')]
  if (alarm === undefined) throw new StoreRefusal('invalid-argument', 'unknown alarm type')
  return { memberId: parseText(cells[0], 'member id'), alarm, isAutomatic: parseFlag(cells[2]) }
}
