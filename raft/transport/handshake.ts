/**
 * The peer handshake. The dialer sends its identity and the id of the member it expects. The listener
 * responds with its own identity or a refusal.
 *
 * Both sides check the cluster id, the member id and the store UUID, which is random for each data directory.
 * A member that returns under its old id with a wiped disk has lost its votes and acknowledged entries, so
 * peers reject it (etcd #10166, #20269).
 */
import type { Address } from '../../lib/platform/network.ts'
import type { MemberId } from '../types.ts'
import { toMemberId } from '../types.ts'
import { expectList, expectNumber, packValue, expectText, unpackValue } from './codec.ts'

export const peerProtocolVersion = 1

/** This release's protocol level, announced in every hello; see docs/decisions/upgrades.md. */
export const protocolLevel = 3

/** Snapshots use a separate connection so that they never delay Raft messages. */
export type Channel = 'raft' | 'snapshot'

export interface PeerHello {
  readonly clusterId: string
  readonly from: MemberId
  readonly to: MemberId
  readonly storeUuid: string
  readonly channel: Channel
  /** See `protocolLevel`. */
  readonly level: number
  /** The sender's peer address. Level 1 releases omit it. */
  readonly address: Address | undefined
}

export interface HandshakeRefusal {
  readonly reason: string
  readonly isRemoved: boolean
  /**
   * The refused member's store UUID differs from the one recorded at first contact, so its data directory was
   * replaced. Releases before 0.7.0 do not send this.
   */
  readonly hasOtherStore?: boolean
}

/** The peer refused the handshake. An immediate retry will not help. */
export class HandshakeRefused extends Error {
  readonly code: 'E_RAFT_HANDSHAKE' | 'E_RAFT_OTHER_STORE'
  /** The refusal is permanent because this member was removed from the cluster. */
  readonly isRemoved: boolean
  constructor(reason: string, options?: Omit<HandshakeRefusal, 'reason'>) {
    super(reason)
    this.name = 'HandshakeRefused'
    this.code = options?.hasOtherStore ? 'E_RAFT_OTHER_STORE' : 'E_RAFT_HANDSHAKE'
    this.isRemoved = options?.isRemoved ?? false
  }
}

export function encodeHello(hello: PeerHello): Uint8Array {
  const { clusterId, from, to, storeUuid, channel, level, address } = hello
  const hostAndPort = address ? [address.host, address.port] : null
  return packValue([
    'skedia-raft',
    peerProtocolVersion,
    clusterId,
    from,
    to,
    storeUuid,
    channel,
    level,
    hostAndPort,
  ])
}

/** @throws HandshakeRefused, FrameError */
export function decodeHello(frame: Uint8Array): PeerHello {
  const f = expectList(unpackValue(frame))
  if (f[0] !== 'skedia-raft')
    throw new HandshakeRefused('this is not a Skedia raft port, or not a Skedia peer')
  const version = expectNumber(f[1])
  if (version !== peerProtocolVersion) {
    throw new HandshakeRefused(
      `the peer uses raft protocol ${version}, but this member uses ${peerProtocolVersion}`,
    )
  }
  const channel = expectText(f[6])
  if (channel !== 'raft' && channel !== 'snapshot') throw new HandshakeRefused(`unknown channel ${channel}`)
  return {
    clusterId: expectText(f[2]),
    from: toMemberId(expectText(f[3])),
    to: toMemberId(expectText(f[4])),
    storeUuid: expectText(f[5]),
    channel,
    level: f[7] === undefined ? 1 : expectNumber(f[7]),
    address: Array.isArray(f[8]) ? { host: expectText(f[8][0]), port: expectNumber(f[8][1]) } : undefined,
  }
}

export function encodeRefusal({ reason, isRemoved, hasOtherStore = false }: HandshakeRefusal): Uint8Array {
  return packValue(['refused', reason, isRemoved, hasOtherStore])
}

/** Decodes the peer's response to a hello. @throws HandshakeRefused, FrameError */
export function decodeHelloResponse(frame: Uint8Array): PeerHello {
  const f = expectList(unpackValue(frame))
  if (f[0] === 'refused')
    throw new HandshakeRefused(expectText(f[1]), { isRemoved: f[2] === true, hasOtherStore: f[3] === true })
  return decodeHello(frame)
}

/** The local identity, and the callbacks used to validate peers. */
export interface HandshakeRules {
  readonly clusterId: string
  readonly id: MemberId
  readonly storeUuid: string
  /** Announced to peers; see `protocolLevel`. */
  readonly level: number
  /** Where this member listens for peers. */
  readonly address: Address
  readonly isRemoved: (id: MemberId) => boolean
  /** Called when a peer announces its protocol level. */
  readonly onLevel: (id: MemberId, level: number) => void
  /** Records a peer's store UUID on first contact. Returns the recorded UUID, which may differ. */
  readonly rememberStore: (id: MemberId, storeUuid: string) => string
}

/** Returns the reason to refuse `hello`, if any. */
export function checkHello(rules: HandshakeRules, hello: PeerHello): HandshakeRefusal | undefined {
  const { clusterId, from, to, storeUuid } = hello
  const refuse = (reason: string) => ({ reason, isRemoved: false })
  if (clusterId !== rules.clusterId) {
    return refuse(
      `member ${from} belongs to cluster ${clusterId}, this one to ${rules.clusterId}: check the cluster token and the peers' addresses`,
    )
  }
  if (to !== rules.id) {
    return refuse(
      `member ${from} expected to reach ${to}, but this is ${rules.id}: check the peers' addresses`,
    )
  }
  if (rules.isRemoved(from)) {
    return {
      reason: `member ${from} was removed from the cluster; its id cannot be reused`,
      isRemoved: true,
    }
  }
  const known = rules.rememberStore(from, storeUuid)
  if (known !== storeUuid) {
    const reason = `member ${from} came back with another data directory (store ${storeUuid}, expected ${known}) and has lost its votes and log. Remove it from the cluster and add it under a new id`
    return { ...refuse(reason), hasOtherStore: true }
  }
  rules.onLevel(from, hello.level)
  return undefined
}
