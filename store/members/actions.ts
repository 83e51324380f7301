/**
 * Member commands and their encoding (command numbers 20 to 29 in `command.ts`). `attributes` and `peer-urls`
 * are ordinary entries. `add`, `remove`, `promote` and `swap` are carried as the context of a Raft membership
 * change and are applied atomically with it.
 */
import { unreachable } from '../../lib/platform/assert.ts'
import { describeDecoded } from '../../lib/platform/encoding/msgpack.ts'
import { StoreRefusal } from '../errors.ts'
import { parseCount, parseList, parseOptionalText, parseText } from '../parse.ts'

/** The range of command numbers. */
export const memberCommands = { first: 20, last: 29 } as const

/** A member's replicated attributes. Raft tracks whether it is a voter. */
export interface MemberRecord {
  /** 16 hex digits. Never reused. */
  readonly id: string
  /** Empty until the member has started for the first time. */
  readonly name: string
  /** At least one `http://host:port` or `https://host:port`. */
  readonly peerUrls: readonly string[]
  /** Empty until the member has started. */
  readonly clientUrls: readonly string[]
}

export type MemberAction =
  /** Publishes a member's name and client URLs. */
  | { readonly type: 'attributes'; readonly member: MemberRecord }
  | { readonly type: 'peer-urls'; readonly id: string; readonly peerUrls: readonly string[] }
  /** Publishes the initial members from the first leader's configuration. Existing records are kept. */
  | { readonly type: 'initial'; readonly members: readonly MemberRecord[] }
  /** With `replaces`, the new member replaces that member once it has caught up. */
  | { readonly type: 'add'; readonly member: MemberRecord; readonly replaces: string | undefined }
  | { readonly type: 'remove'; readonly id: string }
  | { readonly type: 'promote'; readonly id: string }
  /** Completes a replacement: promotes `add` and removes `remove`. */
  | { readonly type: 'swap'; readonly add: string; readonly remove: string }

export function memberCells({ id, name, peerUrls, clientUrls }: MemberRecord): readonly unknown[] {
  return [id, name, peerUrls, clientUrls]
}

/** @throws Refusal */
export function parseMemberRecord(value: unknown): MemberRecord {
  const cells = parseList(value, 'member')
  return {
    id: parseText(cells[0], 'member id'),
    name: parseText(cells[1], 'member name'),
    peerUrls: parseUrlList(cells[2], 'peer URLs'),
    clientUrls: parseUrlList(cells[3], 'client URLs'),
  }
}

export function parseUrlList(value: unknown, what: string): readonly string[] {
  return parseList(value, what).map((url) => parseText(url, what))
}

export function memberActionCells(action: MemberAction): readonly unknown[] {
  switch (action.type) {
    case 'attributes':
      return [20, memberCells(action.member)]
    case 'peer-urls':
      return [21, action.id, action.peerUrls]
    case 'initial':
      return [22, action.members.map(memberCells)]
    case 'add':
      return [23, memberCells(action.member), action.replaces ?? null]
    case 'remove':
      return [24, action.id]
    case 'promote':
      return [25, action.id]
    case 'swap':
      return [26, action.add, action.remove]
    default:
      return unreachable(action)
  }
}

/** @throws Refusal */
export function parseMemberAction(cells: readonly unknown[]): MemberAction {
  switch (parseCount(cells[0], 'command number')) {
    case 20:
      return { type: 'attributes', member: parseMemberRecord(cells[1]) }
    case 21:
      return {
        type: 'peer-urls',
        id: parseText(cells[1], 'member id'),
        peerUrls: parseUrlList(cells[2], 'peer URLs'),
      }
    case 22:
      return { type: 'initial', members: parseList(cells[1], 'members').map(parseMemberRecord) }
    case 23:
      return {
        type: 'add',
        member: parseMemberRecord(cells[1]),
        replaces: parseOptionalText(cells[2], 'replaced member'),
      }
    case 24:
      return { type: 'remove', id: parseText(cells[1], 'member id') }
    case 25:
      return { type: 'promote', id: parseText(cells[1], 'member id') }
    case 26:
      return {
        type: 'swap',
        add: parseText(cells[1], 'added member'),
        remove: parseText(cells[2], 'removed member'),
      }
    default:
      throw new StoreRefusal('invalid-argument', `unknown command ${describeDecoded(cells[0])}`)
  }
}
