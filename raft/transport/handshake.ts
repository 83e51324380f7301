/**
 * The first frame of each side. The dialler says who it is and whom it means; the other answers with the
 * same about itself, or says why it will not talk. Both check cluster, member and *store*: a random id that
 * is drawn with each new data directory. A member whose disk was wiped and who comes back under its old id
 * has forgotten its votes and its acks, so nobody talks to it (etcd #10166, #20269).
 */
import type { Address } from '../../platform/network.ts'
import type { MemberId } from '../types.ts'
import { toMemberId } from '../types.ts'
import { list, number, pack, text, unpack } from './codec.ts'

export const protocolVersion = 1

/** What this release understands, announced in every hello; see docs/decisions/upgrades.md. */
export const protocolLevel = 2

/** What a connection is for: small messages must never wait behind a snapshot. */
export type Channel = 'raft' | 'snapshot'

export interface Hello {
  readonly clusterId: string
  readonly from: MemberId
  readonly to: MemberId
  readonly storeUuid: string
  readonly channel: Channel
  /** See `protocolLevel`. */
  readonly level: number
  /** Where the sender listens for peers; releases of level 1 do not say. */
  readonly address: Address | undefined
}

export interface Refusal {
  readonly reason: string
  readonly isRemoved: boolean
}

/** The other side will not talk to this one, and why; trying again at once is useless. */
export class HandshakeRefused extends Error {
  readonly code = 'E_RAFT_HANDSHAKE'
  /** The other side knows that this one was removed from the membership: it is useless for ever. */
  readonly isRemoved: boolean
  constructor(reason: string, options?: { readonly isRemoved: boolean }) {
    super(reason)
    this.name = 'HandshakeRefused'
    this.isRemoved = options?.isRemoved ?? false
  }
}

export function encodeHello(hello: Hello): Uint8Array {
  const { clusterId, from, to, storeUuid, channel, level, address } = hello
  const hostAndPort = address ? [address.host, address.port] : null
  return pack(['skedia-raft', protocolVersion, clusterId, from, to, storeUuid, channel, level, hostAndPort])
}

/** @throws HandshakeRefused, FrameError */
export function decodeHello(frame: Uint8Array): Hello {
  const f = list(unpack(frame))
  if (f[0] !== 'skedia-raft')
    throw new HandshakeRefused('this is not a Skedia raft port, or not a Skedia peer')
  const version = number(f[1])
  if (version !== protocolVersion) {
    throw new HandshakeRefused(`the peer speaks raft protocol ${version}, this member ${protocolVersion}`)
  }
  const channel = text(f[6])
  if (channel !== 'raft' && channel !== 'snapshot') throw new HandshakeRefused(`unknown channel ${channel}`)
  return {
    clusterId: text(f[2]),
    from: toMemberId(text(f[3])),
    to: toMemberId(text(f[4])),
    storeUuid: text(f[5]),
    channel,
    level: f[7] === undefined ? 1 : number(f[7]),
    address: Array.isArray(f[8]) ? { host: text(f[8][0]), port: number(f[8][1]) } : undefined,
  }
}

export function encodeRefusal({ reason, isRemoved }: Refusal): Uint8Array {
  return pack(['refused', reason, isRemoved])
}

/** The answer to a hello: the other side's own hello. @throws HandshakeRefused, FrameError */
export function decodeAnswer(frame: Uint8Array): Hello {
  const f = list(unpack(frame))
  if (f[0] === 'refused') throw new HandshakeRefused(text(f[1]), { isRemoved: f[2] === true })
  return decodeHello(frame)
}

/** What this side knows about itself and expects of others. */
export interface HandshakeRules {
  readonly clusterId: string
  readonly id: MemberId
  readonly storeUuid: string
  /** Announced to peers; see `protocolLevel`. */
  readonly level: number
  /** Where this member listens for peers. */
  readonly address: Address
  readonly isRemoved: (id: MemberId) => boolean
  /** A peer has told its level. */
  readonly onLevel: (id: MemberId, level: number) => void
  /** Remembers a peer's store; returns the remembered one, which may differ from what it now says. */
  readonly rememberStore: (id: MemberId, storeUuid: string) => string
}

/** Why `hello` must be refused; undefined when it is welcome. */
export function whyRefuse(rules: HandshakeRules, hello: Hello): Refusal | undefined {
  const { clusterId, from, to, storeUuid } = hello
  const refuse = (reason: string) => ({ reason, isRemoved: false })
  if (clusterId !== rules.clusterId) {
    return refuse(
      `member ${from} belongs to cluster ${clusterId}, this one to ${rules.clusterId}: check the cluster token and the peers' addresses`,
    )
  }
  if (to !== rules.id) {
    return refuse(`member ${from} means ${to}, but this is ${rules.id}: check the peers' addresses`)
  }
  if (rules.isRemoved(from)) {
    return {
      reason: `member ${from} was removed from the cluster; its id is never used again`,
      isRemoved: true,
    }
  }
  const known = rules.rememberStore(from, storeUuid)
  if (known !== storeUuid) {
    return refuse(
      `member ${from} came back with another data directory (store ${storeUuid}, known is ${known}): it has forgotten what it promised. Remove it from the cluster and add it under a new id`,
    )
  }
  rules.onLevel(from, hello.level)
  return undefined
}
