/**
 * The store members of a cluster: their addresses, and the flags that tell a member which cluster it is in.
 */
import type { Address } from '../../../lib/platform/network.ts'
import type { LogEnd } from '../../../store/index.ts'
import {
  type ClusterFile,
  type Membership,
  processNumberOf,
  processesOfKind,
  storeTokenOf,
} from '../../definition/cluster-file.ts'
import { memberPorts } from '../../definition/cluster-plan.ts'
import { controlPlaneOf } from '../../definition/machine-list.ts'

export interface MemberAddress {
  readonly name: string
  readonly client: Address
  readonly peer: Address
  readonly peerUrl: string
}

export function memberAddressesOf(cluster: ClusterFile): readonly MemberAddress[] {
  if (cluster.machine)
    return controlPlaneOf(cluster).map(({ number }) => memberAddressOf(cluster, `m${number}`))
  return processesOfKind(cluster, 'store').map(({ name }) => memberAddressOf(cluster, name))
}

export function memberAddressOf(cluster: ClusterFile, name: string): MemberAddress {
  // This machine knows its new address before the registry does.
  const machine = [cluster.machine, ...controlPlaneOf(cluster)].find(
    (one) => one?.number === processNumberOf(name),
  )
  const host = machine?.address ?? '127.0.0.1'
  const { client, peer } = memberPorts(cluster.basePort, machine ? 1 : processNumberOf(name))
  return {
    name,
    client: { host, port: client },
    peer: { host, port: peer },
    peerUrl: `https://${host}:${peer}`,
  }
}

/** The membership of a new store that consists of the current members. */
export function foundedMembership(cluster: ClusterFile): Membership {
  return { founders: processesOfKind(cluster, 'store').map(({ name }) => name), joined: [] }
}

/** The members that the `--initial-cluster` flag of the member `name` lists. */
export function initialMembersOf(cluster: ClusterFile, name: string): readonly MemberAddress[] {
  const { membership } = cluster
  return membership && !membership.joined.includes(name)
    ? membership.founders.map((founder) => memberAddressOf(cluster, founder))
    : memberAddressesOf(cluster)
}

export function membershipFlags(cluster: ClusterFile, name: string): readonly string[] {
  const { membership } = cluster
  const initial = initialMembersOf(cluster, name)
  return [
    `--initial-cluster=${initial.map((member) => `${member.name}=${member.peerUrl}`).join(',')}`,
    `--initial-cluster-token=${storeTokenOf(cluster)}`,
    // Without this, members that lost their data could bootstrap a second, empty cluster.
    ...(membership ? ['--initial-cluster-state=existing'] : []),
  ]
}

/** The most up-to-date log first, as in an election (Raft 5.4.1). */
export function byNewestLog(one: LogEnd, other: LogEnd): number {
  return other.lastTerm - one.lastTerm || other.lastIndex - one.lastIndex
}
