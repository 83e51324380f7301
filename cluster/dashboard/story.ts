/** Describes the changes between two frames as sentences, with causes before their effects. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import { counted, listed, describeDuration } from '../../lib/trace/wording.ts'
import { failoverCost, faultLabel, type Phrase, separateFaults, verdictPhrase } from './phrases.ts'
import type { DisplayedFault, DashboardFrame, StoryLine } from './protocol.ts'

/** `before` is undefined for the first frame. */
export function describeFrameChanges(
  before: DashboardFrame | undefined,
  now: DashboardFrame,
): readonly StoryLine[] {
  const phrases =
    before === undefined
      ? opening(now)
      : [faults, restarts, leadership, leases, measurements].flatMap((part) => part(before, now))
  return phrases.map((phrase) => ({ type: 'story', atMs: now.atMs, ...phrase }))
}

function opening(now: DashboardFrame): readonly Phrase[] {
  const leader =
    now.leader === null ? 'there is no leader' : `${now.leader} is the leader in term ${leaderTerm(now)}`
  // The observer does not know when the faults of its first frame began.
  const active = separateFaults(now).map(faultLabel).join(', ')
  const text = `The store has ${counted(now.members.length, 'member')}, and ${leader}.`
  return [
    { tone: 'plain', text },
    ...(active ? [{ tone: 'bad', text: `Active faults: ${active}.` } as const] : []),
  ]
}

/** The leader's term, or undefined if there is no leader. */
export function leaderTerm(frame: Pick<DashboardFrame, 'members' | 'leader'>): number | undefined {
  return frame.members.find((member) => member.name === frame.leader)?.term ?? undefined
}

function faults(before: DashboardFrame, now: DashboardFrame): readonly Phrase[] {
  const onlyIn = (one: DashboardFrame, other: DashboardFrame) =>
    separateFaults(one).filter((fault) => !other.faults.map(faultLabel).includes(faultLabel(fault)))
  const injected = onlyIn(now, before)
  // A fault that was superseded by another on the same target was not healed.
  const healed = onlyIn(before, now).filter(
    (fault) => !injected.some(({ target }) => target === fault.target),
  )
  return [...faultPhrases(injected, 'bad'), ...faultPhrases(healed, 'good')]
}

/** The links of a partition share one sentence. */
function faultPhrases(changed: readonly DisplayedFault[], tone: 'bad' | 'good'): readonly Phrase[] {
  const links = changed
    .filter((fault) => fault.kind === 'link-cut')
    .map((fault) => `${fault.target}–${fault.peer}`)
  const texts = changed
    .filter(({ kind }) => kind !== 'link-cut' || links.length === 1)
    .map((fault) => sentencesOf(fault)[tone === 'bad' ? 0 : 1])
  if (links.length > 1)
    texts.push(`The links ${listed(links)} ${tone === 'bad' ? 'were cut' : 'work again'}.`)
  return texts.map((text) => ({ tone, text }))
}

function sentencesOf(fault: DisplayedFault): readonly [injected: string, healed: string] {
  const { target } = fault
  switch (fault.kind) {
    case 'killed':
      return [`${target} was killed.`, `${target} was restarted.`]
    case 'no-power':
      return [`${target} lost power.`, `${target} has power again.`]
    case 'paused':
      return [
        `${target} was paused: its sockets stay open, but it does not respond.`,
        `${target} was resumed.`,
      ]
    case 'isolated':
      return [`${target} was isolated from the network.`, `${target} is back on the network.`]
    case 'slow-disk':
      return [`The disk of ${target} was slowed down.`, `The disk of ${target} is fast again.`]
    case 'slow-links':
      return [`Messages from ${target} are delayed.`, `Messages from ${target} are no longer delayed.`]
    case 'wrong-clock':
      return [`The clock of ${target} was skewed.`, `The clock of ${target} was restored.`]
    case 'link-cut': {
      const link = `The link between ${target} and ${fault.peer}`
      return [`${link} was cut.`, `${link} works again.`]
    }
  }
}

function restarts(before: DashboardFrame, now: DashboardFrame): readonly Phrase[] {
  const pids = new Map([...before.members, ...before.processes].map(({ name, pid }) => [name, pid]))
  const killed = new Set(
    [...before.faults, ...now.faults].filter(({ kind }) => kind === 'killed').map(({ target }) => target),
  )
  return [...now.members, ...now.processes]
    .filter(({ name, pid }) => (pids.get(name) ?? pid) !== pid && !killed.has(name))
    .map(({ name }) => ({ tone: 'warn', text: `${name} exited and is being restarted.` }))
}

function leadership(before: DashboardFrame, now: DashboardFrame): readonly Phrase[] {
  if (now.leader === null) {
    const all = now.members.length
    const responding = now.members.filter(({ term }) => term !== null).length
    const text = `There is no leader, so writes are blocked. Members running: ${responding} of ${all}; a quorum needs ${Math.floor(all / 2) + 1}.`
    return before.leader === null ? [] : [{ tone: 'warn', text }]
  }
  if (leaderTerm(before) !== leaderTerm(now))
    return [{ tone: 'good', text: `${now.leader} is the leader in term ${leaderTerm(now)}.` }]
  if (now.toleratesLosing === before.toleratesLosing) return []
  const spare = now.toleratesLosing === 0 ? 'no more members' : counted(now.toleratesLosing, 'member')
  const tone = now.toleratesLosing > before.toleratesLosing ? 'good' : 'warn'
  return [{ tone, text: `${now.leader} is still the leader, and the store can lose ${spare}.` }]
}

function leases(before: DashboardFrame, now: DashboardFrame): readonly Phrase[] {
  return now.leases
    .map(({ name, holder }): Phrase | undefined => {
      const earlier = before.leases.find((lease) => lease.name === name)
      if (earlier === undefined || holder === null || earlier.holder === holder) return undefined
      return { tone: 'good', text: `${holder} acquired the Lease ${name}.` }
    })
    .filter(isDefined)
}

function measurements(before: DashboardFrame, now: DashboardFrame): readonly Phrase[] {
  const phrases: Phrase[] = []
  const { failover } = now
  if (failover !== null && failover.atMs !== before.failover?.atMs) {
    const text = `Writes resumed after ${describeDuration(failover.durationMs)}: ${failoverCost(failover)}.`
    phrases.push({ tone: failover.lost === 0 ? 'good' : 'bad', text })
  }
  const verdict = verdictPhrase(now)
  if (verdict.tone === 'bad' && verdictPhrase(before).tone !== 'bad') {
    const text = `${now.verdict.violation ?? verdict.text}. This is a bug: report it with "skedia export".`
    phrases.push({ tone: 'bad', text })
  }
  return phrases
}
