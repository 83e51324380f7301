/**
 * Adds, removes and replaces store members while the cluster runs. Every step first reads the member list, so
 * an interrupted operation can be repeated.
 */
import { formatAddress } from '../../platform/network.ts'
import { clusterCalls, type ClusterCalls, type ListedMember } from '../../store/index.ts'
import { CliError } from '../messages/cli-error.ts'
import { numberOf, numbersOfKind } from '../definition/cluster-file.ts'
import { firstUnused, replan } from '../definition/cluster-plan.ts'
import type { Problem } from '../messages/problem.ts'
import { foundedMembership, type MemberAddress, memberAddressOf, membersOf } from '../store/store-members.ts'
import { withStoreMember } from './admin-clients.ts'
import { ManagedCluster } from './managed-cluster.ts'
import { setAside } from './member-data.ts'
import { checkMemberChange } from './member-safety.ts'

/** A learner may need a snapshot of the whole store. */
const catchUpTimeoutMs = 10 * 60_000
const resumeRetryMs = 10_000

export async function addMember(managed: ManagedCluster): Promise<string> {
  const { cluster } = managed
  const name = cluster.membership?.joining ?? `m${firstUnused(numbersOfKind(cluster, 'store'))}`
  checkMemberChange(await managed.supervisor.status(), 'add', name)
  if (cluster.membership?.joining === undefined) await planJoin(managed, name)
  await completeJoin(managed)
  return `added ${name}`
}

export async function removeMember(managed: ManagedCluster, name: string): Promise<string> {
  checkMemberChange(await managed.supervisor.status(), 'remove', name)
  await retire(managed, name)
  const { cluster, supervisor } = managed
  const { joining, ...membership } = cluster.membership ?? foundedMembership(cluster)
  await managed.apply(
    replan(cluster, {
      memberNumbers: numbersOfKind(cluster, 'store').filter((number) => number !== numberOf(name)),
      membership: { ...membership, joining: joining === name ? undefined : joining },
    }),
  )
  const kept = setAside(managed, [name])
  // An apiserver discovers new members through those in its flags, so the flags must not become obsolete.
  const addresses = membersOf(managed.cluster).map(({ client }) => formatAddress(client))
  for (const { name: apiserver, kind, args } of supervisor.views())
    if (kind === 'apiserver' && !addresses.every((address) => args?.join().includes(address)))
      await managed.restart(apiserver)
  return `removed ${name}${keptText(kept)}`
}

/** The new member has the old one's name and ports, so the old one leaves first. */
export async function replaceManagedMember(managed: ManagedCluster, name: string): Promise<string> {
  checkMemberChange(await managed.supervisor.status(), 'replace', name)
  const joining = managed.cluster.membership?.joining ?? name
  if (joining !== name)
    throw new CliError({
      code: 'E_OPERATION',
      message: `cannot replace member ${name}`,
      found: `${joining} has not finished joining`,
      fixes: [{ command: `skedia member remove ${joining}` }],
    })
  await retire(managed, name)
  const kept = await planJoin(managed, name)
  await completeJoin(managed)
  return `replaced ${name}${keptText(kept)}`
}

/** Finishes in the background a join that was pending at startup. */
export function resumeJoin(managed: ManagedCluster, name: string): void {
  const onFailure: Problem = {
    code: 'member-join-failed',
    severity: 'warning',
    message: `${name} has not joined the store`,
    fixes: [{ command: `skedia logs ${name}` }],
  }
  managed.repeat(onFailure, resumeRetryMs, async () => {
    if (managed.cluster.membership?.joining === name && !managed.isBusy)
      await managed.exclusively(`the join of ${name}`, () => completeJoin(managed))
  })
}

/** Adds, starts and promotes the member that `cluster.json` marks as joining, skipping completed steps. */
async function completeJoin(managed: ManagedCluster): Promise<void> {
  const { membership } = managed.cluster
  const name = membership?.joining
  if (membership === undefined || name === undefined) return
  const address = memberAddressOf(managed.cluster, name)
  await publishPeerUrls(managed)
  await converge(managed, `${name} to be added as a learner`, (calls, members) =>
    findMember(members, address) ? undefined : calls.addLearner(address.peerUrl),
  )
  await managed.start(name)
  await converge(
    managed,
    `${name} to catch up`,
    (calls, members) => {
      const member = findMember(members, address)
      if (member === undefined)
        throw new CliError({ code: 'E_MEMBER_REMOVED', message: `${name} was removed while it joined` })
      return member.isLearner ? calls.promote(member.id) : undefined
    },
    catchUpTimeoutMs,
  )
  await managed.apply({ ...managed.cluster, membership: { ...membership, joining: undefined } })
}

export function removeFromStore(managed: ManagedCluster, name: string): Promise<void> {
  return converge(managed, `${name} to be removed from the store`, (calls, members) => {
    const member = findMember(members, memberAddressOf(managed.cluster, name))
    return member && calls.remove(member.id)
  })
}

/**
 * A new member dials the URLs in the member list, which are stale if the cluster has moved to other ports.
 */
function publishPeerUrls(managed: ManagedCluster): Promise<void> {
  return converge(managed, 'the member list', (calls, members) => {
    for (const address of membersOf(managed.cluster)) {
      const member = findMember(members, address)
      if (member && !member.peerUrls.includes(address.peerUrl))
        return calls.update(member.id, address.peerUrl)
    }
    return undefined
  })
}

async function retire(managed: ManagedCluster, name: string): Promise<void> {
  await removeFromStore(managed, name)
  await managed.supervisor.stopProcess(name)
}

async function planJoin(managed: ManagedCluster, name: string): Promise<string | undefined> {
  const { cluster } = managed
  const { founders, joined } = cluster.membership ?? foundedMembership(cluster)
  const kept = setAside(managed, [name])
  await managed.apply(
    replan(cluster, {
      memberNumbers: [...new Set([...numbersOfKind(cluster, 'store'), numberOf(name)])],
      membership: { founders, joined: [...new Set([...joined, name])], joining: name },
    }),
  )
  return kept
}

/**
 * Makes the call that `nextCall` chooses, until it chooses none. Failures are retried, because the store
 * refuses changes for a few seconds after a member has connected.
 */
async function converge(
  managed: ManagedCluster,
  what: string,
  nextCall: (calls: ClusterCalls, members: readonly ListedMember[]) => Promise<unknown> | undefined,
  timeoutMs?: number,
): Promise<void> {
  const attempt = () =>
    withStoreMember(managed.platform, managed, async (channel, members) => {
      const call = nextCall(clusterCalls(channel), members)
      await call
      return call === undefined
    })
  await managed.waitFor(what, attempt, timeoutMs)
}

function findMember(
  members: readonly ListedMember[],
  { name, peerUrl }: MemberAddress,
): ListedMember | undefined {
  return members.find((member) => member.name === name || member.peerUrls.includes(peerUrl))
}

function keptText(directory: string | undefined): string {
  return directory === undefined ? '' : `; its old data is in ${directory}`
}
