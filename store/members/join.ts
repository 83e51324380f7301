/**
 * How a member with an empty directory joins a cluster that runs (`--initial-cluster-state existing`). It was
 * added there by its peer URL and has an id already; it asks the others, on their peers' port, who the
 * members are, and finds itself by that URL.
 *
 *   MemberAdd(url) ─▶ id ─▶ … new member: who are you all? ─▶ members, voters ─▶ mine is the one with my URL
 *
 * Source: etcd etcdserver/cluster_util.go (GetClusterFromRemotePeers, ValidateClusterAndAssignIDs).
 */
import { messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import { sleep } from '../../platform/clock.ts'
import type { Log } from '../../platform/log.ts'
import { type Address, formatAddress } from '../../platform/network.ts'
import { packCells, unpackCells } from '../cells.ts'
import { parseList, parseText } from '../parse.ts'
import { type MemberRecord, memberCells, parseMemberRecord } from './actions.ts'
import { parseMemberUrl } from './urls.ts'

/** What a member tells somebody who would join. */
export interface Introduction {
  readonly clusterId: string
  readonly members: readonly MemberRecord[]
  readonly voters: readonly string[]
}

/** A cluster cannot be joined; the message says why and what to do. */
export class JoinError extends Error {
  readonly code = 'E_JOIN'
  constructor(message: string) {
    super(message)
    this.name = 'JoinError'
  }
}

const version = 1
const rounds = 10
const pauseMs = 500
const timeoutMs = 2_000

export function encodeIntroduction({ clusterId, members, voters }: Introduction): Uint8Array {
  return packCells([version, clusterId, members.map(memberCells), voters])
}

/** @throws Refusal */
function decodeIntroduction(bytes: Uint8Array): Introduction {
  const cells = unpackCells(bytes, 'introduction')
  return {
    clusterId: parseText(cells[1], 'cluster id'),
    members: parseList(cells[2], 'members').map(parseMemberRecord),
    voters: parseList(cells[3], 'voters').map((id) => parseText(id, 'voter')),
  }
}

export interface JoinOptions {
  readonly name: string
  /** The cluster that the token says. */
  readonly clusterId: string
  /** This member's own peer address, as it was added. */
  readonly self: Address
  /** Where the others are. */
  readonly others: readonly Address[]
  /** Asks one of them. @throws when it does not answer */
  readonly ask: (address: Address, timeoutMs: number) => Promise<Uint8Array>
}

export interface Joined {
  readonly id: string
  /** All but this one. */
  readonly members: readonly MemberRecord[]
  readonly voters: readonly string[]
}

/** Asks until one of the members knows this one. @throws JoinError */
export async function joinCluster(
  platform: { readonly clock: Clock; readonly log: Log },
  options: JoinOptions,
): Promise<Joined> {
  const { name, self, others } = options
  if (others.length === 0) {
    throw new JoinError(
      `${name} is to join an existing cluster, but --initial-cluster names no other member to ask`,
    )
  }
  let problem = ''
  for (let round = 0; round < rounds; round += 1) {
    if (round > 0) await sleep(platform.clock, pauseMs)
    for (const address of others) {
      try {
        const found = findSelf(decodeIntroduction(await options.ask(address, timeoutMs)), options)
        if (found) return found
        problem = `${formatAddress(address)} knows no member with the peer URL ${formatAddress(self)}`
      } catch (error) {
        if (error instanceof JoinError) throw error
        problem = messageOf(error)
      }
      platform.log.info('not joined yet', { asked: formatAddress(address), problem })
    }
  }
  throw new JoinError(
    `${name} cannot join the cluster: ${problem}. Add it first (etcdctl member add ${name} --peer-urls=…) with the very URL ` +
      'that --initial-cluster gives for it.',
  )
}

/** Undefined when this member is not among them. @throws JoinError for another cluster */
function findSelf(introduction: Introduction, { name, clusterId, self }: JoinOptions): Joined | undefined {
  if (introduction.clusterId !== clusterId) {
    throw new JoinError(
      `${name} cannot join cluster ${introduction.clusterId}: its --initial-cluster-token makes it one of ${clusterId}`,
    )
  }
  const mine = introduction.members.filter(({ peerUrls }) => peerUrls.some((url) => isAt(url, self)))
  const [own] = mine
  if (!own) return undefined
  if (own.name !== '') {
    throw new JoinError(
      `${name} cannot join under the id ${own.id}: that member has started before, as ${own.name}, and its data directory ` +
        'is not this one. Remove it from the cluster and add it anew: an id is never used twice.',
    )
  }
  const members = introduction.members.filter(({ id }) => id !== own.id)
  return { id: own.id, members, voters: introduction.voters.filter((id) => id !== own.id) }
}

function isAt(url: string, { host, port }: Address): boolean {
  const address = parseMemberUrl(url)?.address
  return address?.host === host && address.port === port
}
