/** Tells in sentences what has happened between two frames: causes first, then their effects. */
import { counted, duration, failoverCost, faultLabel, type Phrase, verdictPhrase } from './phrases.ts'
import type { Fault, Frame, StoryLine } from './protocol.ts'

/** `before` is undefined for the first frame. */
export function tell(before: Frame | undefined, now: Frame): readonly StoryLine[] {
  const phrases =
    before === undefined
      ? opening(now)
      : [faults, restarts, leadership, leases, measurements].flatMap((part) => part(before, now))
  return phrases.map((phrase) => ({ type: 'story', atMs: now.atMs, ...phrase }))
}

function opening(now: Frame): readonly Phrase[] {
  const leader = now.leader === null ? 'nobody leads' : `${now.leader} leads term ${leaderTerm(now)}`
  const text = `The store has ${counted(now.members.length, 'member')}, and ${leader}.`
  return [
    { tone: 'plain', text },
    ...now.faults.map((fault): Phrase => ({ tone: 'bad', text: sentencesOf(fault)[0] })),
  ]
}

/** The term of the member that leads; undefined without one. */
export function leaderTerm(frame: Pick<Frame, 'members' | 'leader'>): number | undefined {
  return frame.members.find((member) => member.name === frame.leader)?.term ?? undefined
}

function faults(before: Frame, now: Frame): readonly Phrase[] {
  const onlyIn = (one: Frame, other: Frame) =>
    one.faults.filter((fault) => !other.faults.map(faultLabel).includes(faultLabel(fault)))
  const begun = onlyIn(now, before)
  // A fault that ends because a worse one has hit its target was not mended.
  const mended = onlyIn(before, now).filter((fault) => !begun.some(({ target }) => target === fault.target))
  return [
    ...begun.map((fault): Phrase => ({ tone: 'bad', text: sentencesOf(fault)[0] })),
    ...mended.map((fault): Phrase => ({ tone: 'good', text: sentencesOf(fault)[1] })),
  ]
}

function sentencesOf(fault: Fault): readonly [begun: string, mended: string] {
  const { target } = fault
  switch (fault.kind) {
    case 'killed':
      return [`${target} was killed.`, `${target} was started again.`]
    case 'paused':
      return [`${target} was paused: its sockets stay open and silent.`, `${target} runs again.`]
    case 'isolated':
      return [`${target} was cut off from the network.`, `${target} is back on the network.`]
    case 'slow-disk':
      return [`The disk of ${target} was slowed down.`, `The disk of ${target} is fast again.`]
    case 'slow-links':
      return [`Messages from ${target} are delayed.`, `Messages from ${target} are on time again.`]
    case 'wrong-clock':
      return [`The clock of ${target} was set wrong.`, `The clock of ${target} is right again.`]
    case 'link-cut': {
      const link = `The link between ${target} and ${fault.peer}`
      return [`${link} was cut.`, `${link} works again.`]
    }
  }
}

function restarts(before: Frame, now: Frame): readonly Phrase[] {
  const pids = new Map([...before.members, ...before.processes].map(({ name, pid }) => [name, pid]))
  const killed = new Set(
    [...before.faults, ...now.faults].filter(({ kind }) => kind === 'killed').map(({ target }) => target),
  )
  return [...now.members, ...now.processes]
    .filter(({ name, pid }) => (pids.get(name) ?? pid) !== pid && !killed.has(name))
    .map(({ name }) => ({ tone: 'warn', text: `${name} ended and is being restarted.` }))
}

function leadership(before: Frame, now: Frame): readonly Phrase[] {
  if (now.leader === null) {
    const majority = `${Math.floor(now.members.length / 2) + 1} of ${now.members.length}`
    const text = `No leader has a majority (${majority}), so writes wait.`
    return before.leader === null ? [] : [{ tone: 'warn', text }]
  }
  if (leaderTerm(before) !== leaderTerm(now))
    return [{ tone: 'good', text: `${now.leader} leads term ${leaderTerm(now)}, backed by a majority.` }]
  if (now.toleratesLosing === before.toleratesLosing) return []
  const spare = now.toleratesLosing === 0 ? 'no further member' : counted(now.toleratesLosing, 'member')
  const tone = now.toleratesLosing > before.toleratesLosing ? 'good' : 'warn'
  return [{ tone, text: `${now.leader} still leads, and the store can lose ${spare}.` }]
}

function leases(before: Frame, now: Frame): readonly Phrase[] {
  return now.leases.flatMap(({ name, holder }): Phrase[] => {
    const earlier = before.leases.find((lease) => lease.name === name)
    if (earlier === undefined || holder === null || earlier.holder === holder) return []
    return [{ tone: 'good', text: `${holder} took over the lease ${name}.` }]
  })
}

function measurements(before: Frame, now: Frame): readonly Phrase[] {
  const phrases: Phrase[] = []
  const { failover } = now
  if (failover !== null && failover.atMs !== before.failover?.atMs) {
    const text = `Writes flowed again after ${duration(failover.durationMs)}: ${failoverCost(failover)}.`
    phrases.push({ tone: failover.lost === 0 ? 'good' : 'bad', text })
  }
  const verdict = verdictPhrase(now)
  if (verdict.tone === 'bad' && verdictPhrase(before).tone !== 'bad') {
    const text = `${now.verdict.violation ?? verdict.text}. This is a bug: report it with "skedia export".`
    phrases.push({ tone: 'bad', text })
  }
  return phrases
}
