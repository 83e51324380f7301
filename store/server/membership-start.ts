/**
 * Determines a member's identity and initial peers from its data directory, its flags or the cluster it
 * joins.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Address, TlsIdentity } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { discoverMembers, type RaftMember } from '../../raft/index.ts'
import { type MemberId, toMemberId } from '../../raft/types.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import type { MemberRecord } from '../members/actions.ts'
import { encodeDiscoveryResponse, JoinError, joinCluster } from '../members/join.ts'
import { formatUrl, parseMemberUrl } from '../members/urls.ts'
import {
  clusterIdOf,
  createIdentity,
  defaultClusterToken,
  findIdentity,
  type MemberIdentity,
  memberIdOf,
} from './identity.ts'

export interface MembershipConfig {
  readonly name: string
  readonly dataDir: string
  readonly initialCluster: readonly { readonly name: string; readonly address: Address }[]
  readonly initialClusterToken: string
  readonly initialClusterState?: 'new' | 'existing'
  readonly listenPeer: Address
  readonly peerTls: TlsIdentity | undefined
}

/**
 * Returns the identity in the data directory. For an empty directory, derives it from the flags or, when
 * joining, fetches it from the cluster. @throws DataDirectoryError, JoinError
 */
export async function resolveIdentity(platform: Platform, config: MembershipConfig): Promise<MemberIdentity> {
  const { dataDir: directory, name, initialClusterToken: clusterToken } = config
  const options = { directory, name, clusterToken }
  const found = findIdentity(platform, options)
  if (found) return found
  if (config.initialClusterState !== 'existing') {
    if (config.initialCluster.some((member) => member.name === name)) return createIdentity(platform, options)
    throw new JoinError(`--initial-cluster does not name ${name}, which starts with an empty data directory`)
  }
  const { clusterId, id, members, voters } = await joinCluster(platform, {
    name,
    clusterId: clusterToken === defaultClusterToken ? undefined : clusterIdOf(platform.crypto, clusterToken),
    self: peerAddressOf(config),
    others: config.initialCluster.filter((member) => member.name !== name).map(({ address }) => address),
    discover: (address, timeoutMs) => {
      const { clock, network } = platform
      return discoverMembers({ clock, network, tls: config.peerTls, address, timeoutMs })
    },
  })
  const joined = { clusterId, memberId: toMemberId(id), members, voters: voters.map(toMemberId) }
  return createIdentity(platform, { ...options, joined })
}

/** Returns the address that peers dial. */
export function peerAddressOf({ name, initialCluster, listenPeer }: MembershipConfig): Address {
  return initialCluster.find((member) => member.name === name)?.address ?? listenPeer
}

/** Returns the members known before the log publishes them. Members that have not started have no name. */
export function initialRecords(
  platform: Pick<Platform, 'crypto'>,
  { config, identity }: { readonly config: MembershipConfig; readonly identity: MemberIdentity },
): readonly MemberRecord[] {
  const { initialClusterToken: clusterToken, peerTls } = config
  const urlOf = (address: Address): string => formatUrl({ address, isTls: peerTls !== undefined })
  if (identity.joined) {
    // Try the address in the flags first. It can be newer than both the stored list and the applied log.
    return identity.joined.members.map((record) => {
      const given = config.initialCluster.find(({ name }) => name === record.name)
      return given
        ? { ...record, peerUrls: [...new Set([urlOf(given.address), ...record.peerUrls])] }
        : record
    })
  }
  return config.initialCluster.map(({ name, address }) => ({
    id: memberIdOf(platform.crypto, { clusterToken, name }),
    name,
    peerUrls: [urlOf(address)],
    clientUrls: [],
  }))
}

/** Returns the initial members and voters for Raft. */
export function raftMembers(
  identity: MemberIdentity,
  records: readonly MemberRecord[],
): { readonly members: readonly RaftMember[]; readonly initialVoters?: readonly MemberId[] } {
  const members = records
    .map(({ id, name, peerUrls }): RaftMember | undefined => {
      const address = peerUrls.map(parseMemberUrl).find((url) => url !== undefined)?.address
      return address ? { id: toMemberId(id), name: name || id, peerAddress: address } : undefined
    })
    .filter(isDefined)
  return identity.joined ? { members, initialVoters: identity.joined.voters } : { members }
}

/** Builds the discovery response for a joining member from the locally applied state. */
export function discoveryResponse(parts: {
  readonly machine: Pick<StoreMachine, 'state'>
  readonly identity: MemberIdentity
  readonly initial: readonly MemberRecord[]
}): Uint8Array {
  const { machine, identity, initial } = parts
  const { members: table, confState } = machine.state
  const unpublished = initial.filter(({ id }) => !table.get(id) && !table.isRemoved(id))
  const members = [...table.list(), ...unpublished]
  const voters = confState ? [...confState.voters, ...confState.votersOutgoing] : initial.map(({ id }) => id)
  return encodeDiscoveryResponse({ clusterId: identity.clusterId, members, voters: [...new Set(voters)] })
}
