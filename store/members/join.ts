/**
 * Joins a running cluster with an empty data directory (`--initial-cluster-state existing`). MemberAdd has
 * already assigned an id to this member's peer URL. The member fetches the member list from another member's
 * peer port and finds its id by that URL.
 *
 * Source: etcd etcdserver/cluster_util.go (GetClusterFromRemotePeers, ValidateClusterAndAssignIDs).
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import { type Address, formatAddress } from '../../lib/platform/network.ts'
import { packCells, unpackCells } from '../cells.ts'
import { parseList, parseText } from '../parse.ts'
import { type MemberRecord, memberCells, parseMemberRecord } from './actions.ts'
import { parseMemberUrl } from './urls.ts'

/** The response to a joining member's discovery request. */
export interface DiscoveryResponse {
  readonly clusterId: string
  readonly members: readonly MemberRecord[]
  readonly voters: readonly string[]
}

/** Joining failed. The message gives the reason and the remedy. */
export class JoinError extends Error {
  readonly code: 'E_JOIN' | 'E_JOIN_ID_USED'
  constructor(message: string, code: JoinError['code'] = 'E_JOIN') {
    super(message)
    this.name = 'JoinError'
    this.code = code
  }
}

const version = 1
const rounds = 10
const pauseMs = 500
const timeoutMs = 2_000

export function encodeDiscoveryResponse({ clusterId, members, voters }: DiscoveryResponse): Uint8Array {
  return packCells([version, clusterId, members.map(memberCells), voters])
}

/** @throws Refusal */
function decodeDiscoveryResponse(bytes: Uint8Array): DiscoveryResponse {
  const cells = unpackCells(bytes, 'introduction')
  return {
    clusterId: parseText(cells[1], 'cluster id'),
    members: parseList(cells[2], 'members').map(parseMemberRecord),
    voters: parseList(cells[3], 'voters').map((id) => parseText(id, 'voter')),
  }
}

export interface JoinOptions {
  readonly name: string
  /** Derived from the cluster token. Without it, any cluster that lists this member is joined. */
  readonly clusterId: string | undefined
  /** This member's peer address, as given to MemberAdd. */
  readonly self: Address
  /** The other members' peer addresses. */
  readonly others: readonly Address[]
  /** Sends a discovery request. @throws if there is no response */
  readonly discover: (address: Address, timeoutMs: number) => Promise<Uint8Array>
}

export interface Joined {
  readonly clusterId: string
  readonly id: string
  /** All members except this one. */
  readonly members: readonly MemberRecord[]
  readonly voters: readonly string[]
}

/** Polls the other members until one of them lists this member. @throws JoinError */
export async function joinCluster(
  platform: { readonly clock: Clock; readonly log: Log },
  options: JoinOptions,
): Promise<Joined> {
  const { name, self, others } = options
  if (others.length === 0) {
    throw new JoinError(`${name} cannot join an existing cluster: --initial-cluster names no other member`)
  }
  let problem = ''
  for (let round = 0; round < rounds; round += 1) {
    if (round > 0) await sleep(platform.clock, pauseMs)
    for (const address of others) {
      try {
        const found = findSelf(decodeDiscoveryResponse(await options.discover(address, timeoutMs)), options)
        if (found) return found
        problem = `${formatAddress(address)} lists no member with the peer URL ${formatAddress(self)}`
      } catch (error) {
        if (error instanceof JoinError) throw error
        problem = messageOf(error)
      }
      platform.log.info('not joined yet', { peer: formatAddress(address), problem })
    }
  }
  throw new JoinError(
    `${name} cannot join the cluster: ${problem}. Add it first (etcdctl member add ${name} --peer-urls=…) with the same URL ` +
      'as in --initial-cluster.',
  )
}

/** Returns undefined if this member is not listed. @throws JoinError if the cluster id differs */
function findSelf(discovery: DiscoveryResponse, { name, clusterId, self }: JoinOptions): Joined | undefined {
  if (clusterId !== undefined && discovery.clusterId !== clusterId) {
    throw new JoinError(
      `${name} cannot join cluster ${discovery.clusterId}: its --initial-cluster-token belongs to cluster ${clusterId}`,
    )
  }
  const matching = discovery.members.filter(({ peerUrls }) => peerUrls.some((url) => isAt(url, self)))
  const [own] = matching
  if (!own) return undefined
  if (own.name !== '') {
    throw new JoinError(
      `${name} cannot join under the id ${own.id}: that member has started before, as ${own.name}, with a different ` +
        'data directory. Ids cannot be reused, so remove it from the cluster and add it again.',
      'E_JOIN_ID_USED',
    )
  }
  const members = discovery.members.filter(({ id }) => id !== own.id)
  return {
    clusterId: discovery.clusterId,
    id: own.id,
    members,
    voters: discovery.voters.filter((id) => id !== own.id),
  }
}

function isAt(url: string, { host, port }: Address): boolean {
  const address = parseMemberUrl(url)?.address
  return address?.host === host && address.port === port
}
