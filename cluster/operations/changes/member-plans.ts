/** Plans the addition, removal and replacement of this machine's store members. Pure. */
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { formatAddress } from '../../../lib/platform/network.ts'
import type { ListedMember } from '../../../store/index.ts'
import { type Membership, processNumberOf, numbersOfKind } from '../../definition/cluster-file.ts'
import { foundedMembership, memberAddressOf, memberAddressesOf } from '../../state/store/store-members.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import { longStepTimeoutMs, waitFor } from '../step.ts'
import { type Facts, type Next, planReady, planRestarts, processOf } from './change-step.ts'
import { memberChangeRefusal } from './member-safety.ts'

interface Target {
  readonly name: string
  readonly aside: string
}

export function planMemberAdd(facts: Facts, target: Target): Next {
  if (processOf(facts, target.name)) return planJoin(facts, target)
  return (
    planSafety(facts, 'add', target.name) ?? planSetAside(facts, target) ?? planJoining(facts, target.name)
  )
}

export function planMemberRemove(facts: Facts, target: Target, progress: JournalProgress): Next {
  const { cluster } = facts
  const { name } = target
  if (processOf(facts, name) === undefined)
    return planSetAside(facts, target) ?? planRestarts(facts, progress, apiserversToRestart(facts, progress))
  const { joining, ...membership } = membershipOf(facts)
  return (
    planRetire(facts, name) ?? {
      kind: 'define',
      name: `drop ${name} from cluster.json`,
      changes: {
        memberNumbers: numbersOfKind(cluster, 'store').filter((number) => number !== processNumberOf(name)),
        membership: { ...membership, joining: joining === name ? undefined : joining },
      },
    }
  )
}

/** The new member has the old one's name and ports, so only the journal tells them apart. */
export function planMemberReplace(facts: Facts, target: Target, { completed }: JournalProgress): Next {
  if (completed.includes(joiningStepName(target.name))) return planJoin(facts, target)
  return planRetire(facts, target.name) ?? planSetAside(facts, target) ?? planJoining(facts, target.name)
}

/** Removes a member of any machine from the store. */
export function planRetire(facts: Facts, name: string): Next {
  const member = listed(facts, name)
  if (member === undefined) return undefined
  return (
    planSafety(facts, 'remove', name) ?? {
      kind: 'remove-member',
      name: `remove ${name} from the store`,
      id: member.id,
    }
  )
}

/**
 * Updates the peer URLs in the member list, which are stale after a change of ports or addresses. A new
 * member dials those URLs.
 */
export function planPeerUrls(facts: Facts): Next {
  for (const { name, peerUrl } of memberAddressesOf(facts.cluster)) {
    const member = listed(facts, name)
    if (member && !member.peerUrls.includes(peerUrl))
      return { kind: 'publish-url', name: `publish the address of ${name}`, id: member.id, peerUrl }
  }
  return undefined
}

/** Adds, starts and promotes the member that `cluster.json` marks as joining. */
function planJoin(facts: Facts, target: Target): Next {
  const { name } = target
  const membership = membershipOf(facts)
  if (membership.joining !== name) return undefined
  const member = listed(facts, name)
  // The join must start over in two cases: the data exists but the store does not list the member, or the
  // member has started once and then lost its data.
  if (member === undefined) {
    const { peerUrl } = memberAddressOf(facts.cluster, name)
    return (
      planSetAside(facts, target) ??
      planPeerUrls(facts) ?? { kind: 'add-learner', name: `add ${name} as a learner`, peerUrl }
    )
  }
  if (member.name !== '' && processOf(facts, name)?.hasData === false) return planRetire(facts, name)
  const promote = {
    kind: 'promote',
    name: `promote ${name}`,
    id: member.id,
    timeoutMs: longStepTimeoutMs,
  } as const
  return (
    planPeerUrls(facts) ??
    planReady(facts, name) ??
    (member.isLearner
      ? promote
      : {
          kind: 'define',
          name: `mark ${name} as joined`,
          changes: { membership: { ...membership, joining: undefined } },
        })
  )
}

function planJoining(facts: Facts, name: string): Next {
  const { joining = name, joined, ...membership } = membershipOf(facts)
  if (joining !== name) return waitFor(`${joining} to join`)
  return {
    kind: 'define',
    name: joiningStepName(name),
    changes: {
      memberNumbers: [...new Set([...numbersOfKind(facts.cluster, 'store'), processNumberOf(name)])],
      membership: { ...membership, joined: [...new Set([...joined, name])], joining: name },
    },
  }
}

function joiningStepName(name: string): string {
  return `mark ${name} as joining`
}

/** Moves a member's data aside. The store must no longer list that member. */
function planSetAside(facts: Facts, { name, aside }: Target): Next {
  const isActive = (processOf(facts, name)?.view.phase ?? 'stopped') !== 'stopped'
  if (!isActive && !facts.data.includes(name)) return undefined
  return { kind: 'set-aside', name: `move the data of ${name} aside`, member: name, directory: aside }
}

/** Other members may have failed since the command was accepted. */
function planSafety({ status }: Facts, change: 'add' | 'remove', name: string): Next {
  const refusal = memberChangeRefusal(status, change, name)
  return refusal && waitFor('the other members', { found: refusal.found, fixes: refusal.fixes })
}

/**
 * Returns the apiservers whose flags lack a member. An apiserver reaches the store only through the members
 * in its flags.
 */
function apiserversToRestart(
  { cluster, processes }: Facts,
  { completed }: JournalProgress,
): readonly string[] {
  const addresses = memberAddressesOf(cluster).map(({ client }) => formatAddress(client))
  return processes
    .map(({ view: { name, kind, args } }) => {
      const isCurrent = addresses.every((address) => args?.join().includes(address))
      return kind === 'apiserver' && (!isCurrent || completed.includes(`restart ${name}`)) ? name : undefined
    })
    .filter(isDefined)
}

function membershipOf({ cluster }: Facts): Membership {
  return cluster.membership ?? foundedMembership(cluster)
}

/** A member has no name until it has started. */
function listed({ cluster, members }: Facts, name: string): ListedMember | undefined {
  const { peerUrl } = memberAddressOf(cluster, name)
  return (
    members.find((member) => member.name === name) ??
    members.find((member) => member.name === '' && member.peerUrls.includes(peerUrl))
  )
}
