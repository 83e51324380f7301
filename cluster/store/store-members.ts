/**
 * The store members of a cluster: their addresses, and the flags that tell a member which cluster it is in.
 */
import type { Address } from '../../platform/network.ts'
import { type ClusterFile, type Membership, numberOf, processesOfKind } from '../definition/cluster-file.ts'
import { memberPorts } from '../definition/cluster-plan.ts'
import { controlPlaneOf } from '../machines/registry.ts'

export interface MemberAddress {
  readonly name: string
  readonly client: Address
  readonly peerUrl: string
}

export function membersOf(cluster: ClusterFile): readonly MemberAddress[] {
  if (cluster.machine)
    return controlPlaneOf(cluster).map(({ number }) => memberAddressOf(cluster, `m${number}`))
  return processesOfKind(cluster, 'store').map(({ name }) => memberAddressOf(cluster, name))
}

export function memberAddressOf(cluster: ClusterFile, name: string): MemberAddress {
  const machine = controlPlaneOf(cluster).find(({ number }) => number === numberOf(name))
  const host = machine?.address ?? '127.0.0.1'
  const { client, peer } = memberPorts(cluster.basePort, machine ? 1 : numberOf(name))
  return { name, client: { host, port: client }, peerUrl: `https://${host}:${peer}` }
}

/** The membership of a new store that consists of the current members. */
export function foundedMembership(cluster: ClusterFile): Membership {
  return { founders: processesOfKind(cluster, 'store').map(({ name }) => name), joined: [] }
}

export function membershipFlags(cluster: ClusterFile, name: string): readonly string[] {
  const { membership } = cluster
  const initial =
    membership && !membership.joined.includes(name)
      ? membership.founders.map((founder) => memberAddressOf(cluster, founder))
      : membersOf(cluster)
  return [
    `--initial-cluster=${initial.map((member) => `${member.name}=${member.peerUrl}`).join(',')}`,
    `--initial-cluster-token=${cluster.token}`,
    // Without this, members that lost their data could bootstrap a second, empty cluster.
    ...(membership ? ['--initial-cluster-state=existing'] : []),
  ]
}
