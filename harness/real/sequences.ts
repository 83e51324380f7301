/**
 * Faults that overlap in the order that triggers a textbook bug of Raft, which random faults rarely hit. Each
 * step waits for a state of the members instead of a time, so the order also holds on a busy machine. Numbers
 * in parentheses are sections of the Raft paper.
 */
import type { UntimedFault } from '../../lib/faults/fault.ts'
import type { Roles, FaultSequence, SequenceRun } from './sequence-run.ts'

export const sequences: readonly FaultSequence[] = [
  { title: 'all members lose power just after a write', needs: ['power-cut'], play: cutAllPower },
  {
    title: 'a member lags, gets reads and a write, and campaigns when its leader is lost',
    needs: ['partition'],
    play: async (run, { leader, follower }) => {
      await readAtSlowFollower(run, { leader, follower })
      await writeAtStalledFollower(run, follower)
      await leaveBehind(run, { leader, follower })
      await campaignWithStaleLog(run, follower, leader)
    },
  },
  {
    title: 'a deposed leader gets reads and writes, and campaigns with the longest log',
    needs: ['partition'],
    play: deposeLeader,
  },
  {
    title: 'a member restarts after its vote, and meets another candidate of that term',
    needs: ['partition', 'kill', 'delay', 'clock'],
    play: restartVoter,
  },
  {
    title: 'a follower dies during a sync, and returns without its leader',
    needs: ['partition', 'kill'],
    play: (run, roles) => killDuringSync(run, roles, roles.others),
  },
  {
    title: 'a leader dies during a sync, and returns to a member that lags',
    needs: ['partition', 'kill'],
    play: (run, roles) => killDuringSync(run, roles, [roles.leader]),
  },
  { title: 'a leader commits writes, and cannot tell its successor', needs: ['partition'], play: muteLeader },
  { title: 'a leader hears nothing, and later needs a snapshot', needs: ['partition'], play: deafenLeader },
]

/**
 * Finds a write that is acknowledged without an fsync. All members lose power, because a surviving member
 * could supply the write.
 */
async function cutAllPower(run: SequenceRun, { leader }: Roles): Promise<void> {
  await run.write(leader)
  const restore = await run.inject(...run.members.map((target) => ({ kind: 'power-cut', target }) as const))
  await restore()
  await run.write(leader)
}

/** Finds a follower that serves a read before it has applied the leader's commit index (8). */
async function readAtSlowFollower(
  run: SequenceRun,
  { leader, follower }: Omit<Roles, 'others'>,
): Promise<void> {
  const speedUp = await run.inject({ kind: 'slow-disk', target: follower, delayMs: 100 })
  await run.readAfterWrites({ writer: leader, reader: follower })
  await speedUp()
}

/**
 * Finds a member that gives up on a write and reports it as safe to retry, although the other members commit
 * it.
 */
async function writeAtStalledFollower(run: SequenceRun, follower: string): Promise<void> {
  if (!run.allows('slow-disk')) return
  const speedUp = await run.inject({ kind: 'slow-disk', target: follower, delayMs: 1_500 })
  await run.writePatiently(follower)
  await speedUp()
  await run.write(follower)
}

/** Finds reads without a quorum (8), commits without one, and conflicting entries that survive (5.3). */
async function deposeLeader(run: SequenceRun, { leader }: Roles): Promise<void> {
  // A slow clock or a pause keeps the leader from noticing that it has lost its quorum.
  const [reconnect, resetClock] = await Promise.all([
    run.inject(isolate(leader)),
    run.inject(slowClock(leader, 10)),
  ])
  await run.makeLogLongest(leader)
  const resume = run.allows('clock') ? undefined : await run.inject({ kind: 'pause', target: leader })
  const successor = await run.untilLeaderOtherThan(leader)
  await run.write(successor)
  await run.whileReading([leader], async () => resume?.())
  await Promise.all([resetClock(), run.inject(...cutBetween(leader, successor))])
  await reconnect()
  await campaignWithStaleLog(run, leader, successor)
}

/** Finds a vote that is not durable, or is given twice (5.2). Either makes two leaders in one term. */
async function restartVoter(run: SequenceRun, { leader, follower, others }: Roles): Promise<void> {
  const rejoin = await leaveBehind(run, { leader, follower })
  // The voter must be killed before it gets an entry of the new term, or it would refuse the old leader for
  // having an outdated log. The delay leaves time for the kill, and the slow clock makes the candidate wait
  // for the delayed vote.
  const speedUp = await run.inject(
    ...others.flatMap((target) => [{ kind: 'delay', target, delayMs: 120 } as const, slowClock(target, 30)]),
  )
  const reconnect = await run.inject(isolate(leader))
  const successor = await run.untilLeaderOtherThan(leader)
  const [restart] = await Promise.all([run.kill([follower]), run.inject(isolate(successor))])
  await Promise.all([rejoin(), reconnect(), speedUp(), restart()])
  await run.write(await run.untilLeaderOtherThan(successor))
}

/**
 * Finds entries that count towards a commit before they are written. A kill spares the page cache, but it
 * loses the entries that wait in memory for a slow sync to end. The next leader then lacks them.
 */
async function killDuringSync(run: SequenceRun, roles: Roles, victims: readonly string[]): Promise<void> {
  const { leader, others } = roles
  const [survivor = leader] = [leader, ...others].filter((member) => !victims.includes(member))
  // Kill the follower. After a mere cut, TCP could still deliver the leader's data once the leader is dead.
  const rejoin = await run.kill([roles.follower])
  const speedUp = await run.inject(
    ...victims.map((target) => ({ kind: 'slow-disk', target, delayMs: 300 }) as const),
  )
  // The first write starts a sync, and the second waits for it. The kill must come before that sync ends.
  await run.write(survivor)
  await run.write(survivor)
  const [restart] = await Promise.all([run.kill(victims), run.inject(isolate(survivor))])
  await Promise.all([rejoin(), speedUp(), restart()])
  await run.write(await run.untilLeaderOtherThan(survivor))
}

/**
 * Finds a new leader that serves reads before it knows what is committed (8). Slow disks keep writes in
 * flight at the cut, and delay the new leader's first commit but not its reads.
 */
async function muteLeader(run: SequenceRun, { leader, follower, others }: Roles): Promise<void> {
  const followers = [follower, ...others]
  await run.inject(...followers.map((target) => ({ kind: 'slow-disk', target, delayMs: 150 }) as const))
  await run.whileWriting(leader, () => run.inject({ kind: 'isolate', target: leader, direction: 'outbound' }))
  await run.whileReading(followers, async () => run.write(await run.untilLeaderOtherThan(leader)))
}

/**
 * Finds bugs in the member that receives a snapshot: in its reads, in its watches, and in its writes that
 * were committed without its knowledge. A slow clock keeps the leader from failing those writes when it loses
 * its quorum.
 */
async function deafenLeader(run: SequenceRun, { leader }: Roles): Promise<void> {
  const [, hear] = await Promise.all([
    run.inject(slowClock(leader, 10)),
    run.inject({ kind: 'isolate', target: leader, direction: 'inbound' }),
  ])
  const reconnect = await run.whileWriting(leader, () => run.inject(isolate(leader)))
  const successor = await run.untilLeaderOtherThan(leader)
  await run.write(successor)
  await run.outgrowLog(successor)
  // A read index takes fewer round trips than a snapshot, so it reaches a member that is still far behind.
  await run.inject({ kind: 'delay', target: leader, delayMs: 20 })
  await run.whileReading([leader], async () => {
    await Promise.all([hear(), reconnect()])
    await run.untilFollowing(leader)
  })
}

/** Makes the follower miss a committed write. It stays connected to the other followers. */
async function leaveBehind(run: SequenceRun, { leader, follower }: Omit<Roles, 'others'>) {
  const rejoin = await run.inject(...cutBetween(leader, follower))
  await run.untilLeaderless(follower)
  await run.write(leader)
  return rejoin
}

/**
 * Finds voters that compare logs wrongly (5.4.1). `stale` is cut off from `leader`, and has missed one of its
 * writes. Slow clocks on the voters let `stale` campaign first.
 */
async function campaignWithStaleLog(run: SequenceRun, stale: string, leader: string): Promise<void> {
  const term = await run.confirmLag(stale, leader)
  const voters = run.members.filter((member) => member !== stale && member !== leader)
  const resetClocks = await run.inject(...voters.map((voter) => slowClock(voter, 20)))
  await run.inject(isolate(leader))
  const successor = await run.untilLeaderOtherThan(leader)
  run.checkNotElected(stale, term + 1)
  await resetClocks()
  await run.write(successor)
}

function isolate(target: string): UntimedFault {
  return { kind: 'partition', target, size: 1 }
}

function cutBetween(one: string, other: string): readonly UntimedFault[] {
  return [
    { kind: 'cut', target: one, to: other },
    { kind: 'cut', target: other, to: one },
  ]
}

function slowClock(target: string, ratePercent: number): UntimedFault {
  return { kind: 'clock-drift', target, ratePercent }
}
