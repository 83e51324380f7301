/** The encoding of membership requests forwarded to the leader, and of their responses. */
import { unreachable } from '../../lib/platform/assert.ts'
import { describeDecoded } from '../../lib/platform/encoding/msgpack.ts'
import { packCells, unpackCells } from '../cells.ts'
import { StoreError } from '../client/store-client.ts'
import { StoreRefusal } from '../errors.ts'
import { toErrorCode } from '../native-protocol.ts'
import { parseFlag, parseList, parseOptionalText, parseText } from '../parse.ts'
import { parseUrlList } from './actions.ts'
import { infoCells, type MembershipChange, parseInfo } from './member-info.ts'

export type MembershipRequest =
  | { readonly type: 'add'; readonly peerUrls: readonly string[]; readonly isLearner: boolean }
  | { readonly type: 'remove'; readonly id: string }
  | { readonly type: 'update'; readonly id: string; readonly peerUrls: readonly string[] }
  | { readonly type: 'promote'; readonly id: string }
  | { readonly type: 'replace'; readonly remove: string; readonly peerUrls: readonly string[] }

/** `not-leader` means that the receiver is no longer the leader and did nothing. */
export type MembershipResponse = MembershipChange | StoreError | 'not-leader'

export function encodeRequest(request: MembershipRequest): Uint8Array {
  switch (request.type) {
    case 'add':
      return packCells(['add', request.peerUrls, request.isLearner])
    case 'remove':
    case 'promote':
      return packCells([request.type, request.id])
    case 'update':
      return packCells(['update', request.id, request.peerUrls])
    case 'replace':
      return packCells(['replace', request.remove, request.peerUrls])
    default:
      return unreachable(request)
  }
}

/** @throws Refusal */
export function decodeRequest(bytes: Uint8Array): MembershipRequest {
  const cells = unpackCells(bytes, 'membership request')
  switch (cells[0]) {
    case 'add':
      return { type: 'add', peerUrls: parseUrlList(cells[1], 'peer URLs'), isLearner: parseFlag(cells[2]) }
    case 'remove':
    case 'promote':
      return { type: cells[0], id: parseText(cells[1], 'member id') }
    case 'update':
      return {
        type: 'update',
        id: parseText(cells[1], 'member id'),
        peerUrls: parseUrlList(cells[2], 'peer URLs'),
      }
    case 'replace':
      return {
        type: 'replace',
        remove: parseText(cells[1], 'member id'),
        peerUrls: parseUrlList(cells[2], 'peer URLs'),
      }
    default:
      throw new StoreRefusal('invalid-argument', `unknown membership request ${describeDecoded(cells[0])}`)
  }
}

export function encodeResponse(response: MembershipResponse): Uint8Array {
  if (response === 'not-leader') return packCells(['not-leader'])
  if (response instanceof StoreError) return packCells(['error', response.code, response.message])
  return packCells(['done', response.member?.id ?? null, response.members.map(infoCells)])
}

/** @throws Refusal */
export function decodeResponse(bytes: Uint8Array): MembershipResponse {
  const cells = unpackCells(bytes, 'membership response')
  if (cells[0] === 'not-leader') return 'not-leader'
  if (cells[0] === 'error') {
    const code = toErrorCode(parseText(cells[1], 'error code')) ?? 'unknown-outcome'
    return new StoreError(code, parseText(cells[2], 'error text'))
  }
  const id = parseOptionalText(cells[1], 'member id')
  const members = parseList(cells[2], 'members').map(parseInfo)
  return { member: members.find((member) => member.id === id), members }
}
