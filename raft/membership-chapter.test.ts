/**
 * One test per claim in chapter 4 of Ongaro's dissertation (membership changes), on cores with a scripted
 * network and disks. Skedia deviates from the chapter in two ways (see the README): a configuration takes
 * effect when it is applied rather than appended, and a removed leader stays until a quorum of the remaining
 * members knows of its removal.
 */
import t from 'tap'
import type { ConfChange, SingleChange } from './conf-change.ts'
import { initialConfState } from './conf-change.ts'
import * as joint from './quorum/joint.ts'
import type { RawMember } from './raw-cluster.fixture.ts'
import { RawCluster } from './raw-cluster.fixture.ts'
import type { RaftCoreOptions } from './state.ts'
import { noCommit } from './subject.fixture.ts'
import type { ConfState, MemberId } from './types.ts'
import { toMemberId, toTerm } from './types.ts'

const core: RaftCoreOptions = {
  heartbeatMs: 50,
  electionTimeoutMs: 200,
  maxMessageBytes: 100_000,
  maxInflightMessages: 100,
  maxInflightBytes: 1_000_000,
  maxUncommittedBytes: 1_000_000,
  maxApplyBytes: 1_000_000,
}

const id = (n: number): MemberId => toMemberId(String(n))
const voter = (n: number): SingleChange => ({ type: 'add-voter', id: id(n) })
const learner = (n: number): SingleChange => ({ type: 'add-learner', id: id(n) })
const gone = (n: number): SingleChange => ({ type: 'remove', id: id(n) })
const auto = (...changes: readonly SingleChange[]): ConfChange => ({ transition: 'auto', changes })

class Cluster {
  readonly raw: RawCluster
  /** Members whose disks complete no write. */
  readonly stalled = new Set<RawMember>()

  constructor(...voters: readonly number[]) {
    this.raw = new RawCluster({ seed: 1n, core, voters: voters.map(id) })
  }

  at(n: number): RawMember {
    return this.raw.member(id(n))
  }

  /** Adds member `n` with an empty disk and the initial voters `of`. */
  join(n: number, ...of: readonly number[]): this {
    this.raw.add(id(n), initialConfState(of.map(id)))
    return this
  }

  /** Runs until idle without advancing time. */
  settle(): this {
    for (let isBusy = true; isBusy;) {
      isBusy = false
      for (const member of this.raw.members.values()) {
        while (this.raw.process(member)) isBusy = true
        if (member.node && !this.stalled.has(member)) isBusy = this.raw.sync(member) || isBusy
      }
      for (const message of this.raw.network.splice(0)) {
        isBusy = true
        this.raw.deliver(message)
      }
    }
    return this
  }

  /** Advances time in steps too small to be detected as a pause. */
  run(ms: number): this {
    for (let left = ms; left > 0; left -= 25) {
      this.raw.nowMs += 25
      for (const { node } of this.raw.members.values()) node?.tick(this.raw.nowMs)
      this.settle()
    }
    return this
  }

  elect(n: number): this {
    this.at(n).core.campaign(this.raw.nowMs)
    return this.settle()
  }

  change(n: number, change: ConfChange): string {
    const result = this.at(n).core.proposeConfChange(change)
    return result.accepted ? 'accepted' : result.reason
  }

  propose(n: number, text: string): boolean {
    return this.at(n).core.propose(new TextEncoder().encode(text)).accepted
  }

  /** Proposes a change at `leader` and stores it everywhere. From then on, the disk of `n` stalls. */
  changeAndStall(leader: number, change: ConfChange, n: number): this {
    this.change(leader, change)
    this.raw.process(this.at(leader))
    for (const message of this.raw.network.splice(0)) this.raw.deliver(message)
    for (const member of this.raw.members.values()) while (this.raw.process(member) || this.raw.sync(member));
    this.stalled.add(this.at(n))
    return this.settle()
  }

  /** Crashes every removed member that no longer leads, and then crashes and restarts `n`. */
  restartWithoutRemoved(n: number): this {
    for (const [other, member] of this.raw.members) {
      const { role, confState } = member.core.status()
      if (role.kind !== 'leader' && !joint.isVoter(confState, other)) this.raw.crash(member, 0)
    }
    this.crash(n).stalled.clear()
    this.raw.start(this.at(n))
    return this.run(2000)
  }

  crash(...members: readonly number[]): this {
    for (const n of members) this.raw.crash(this.at(n), 0)
    return this
  }

  cut(n: number): this {
    for (const other of this.raw.members.keys()) this.raw.cuts.add(`${n}>${other}`).add(`${other}>${n}`)
    return this
  }

  conf(n: number): ConfState {
    return this.at(n).core.status().confState
  }

  leaderOf(n: number): MemberId | undefined {
    return this.at(n).core.status().leaderId
  }

  commit(n: number): number {
    return this.at(n).core.status().log.commitIndex
  }

  role(n: number): string {
    return this.at(n).core.status().role.kind
  }
}

void t.test('4.1: members are added or removed one at a time, so majorities overlap', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1)
  t.equal(c.change(1, auto(voter(4))), 'accepted')
  c.join(4, 1, 2, 3).settle().run(100)
  for (const n of [1, 2, 3, 4]) t.same(c.conf(n).voters, ['1', '2', '3', '4'])
  t.notOk(joint.isJoint(c.conf(1)))
  t.equal(c.change(1, auto(gone(2))), 'accepted')
  c.settle().run(100)
  t.same(c.conf(1).voters, ['1', '3', '4'])
})

void t.test('4.1: a change cannot start until the previous one is committed', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1)
  c.crash(2, 3)
  t.equal(c.change(1, auto(voter(4))), 'accepted')
  t.match(c.change(1, auto(voter(5))), /not applied yet/)
  t.same(c.conf(1).voters, ['1', '2', '3'])
})

void t.test(
  '4.1, erratum: a leader rejects changes until it has committed an entry in its term',
  async (t) => {
    const c = new Cluster(1, 2, 3, 4)
    c.at(1).core.campaign(c.raw.nowMs)
    // Stop after the election, before the first entry is sent. A peer could still hold an older leader's
    // change.
    for (let i = 0; i < 4; i += 1) {
      for (const member of c.raw.members.values()) while (c.raw.process(member)) c.raw.sync(member)
      for (const message of c.raw.network.splice(0))
        if (message.type.startsWith('vote')) c.raw.deliver(message)
    }
    t.equal(c.role(1), 'leader')
    t.match(c.change(1, auto(voter(5))), /not committed an entry of its own term/)
    c.settle().run(100)
    t.equal(c.change(1, auto(voter(5))), 'accepted')
  },
)

void t.test('4.1: a member accepts appends and vote requests from outside its configuration', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1).join(4, 2, 3)
  c.change(1, auto(voter(4)))
  c.settle().run(100)
  t.equal(c.leaderOf(4), '1', '1 was not in its configuration')
  // After an election timeout, 9 requests a vote from 3, which does not know it.
  c.crash(1, 2, 4).run(600)
  const { term, log } = c.at(3).core.status()
  const request = {
    type: 'vote',
    from: id(9),
    to: id(3),
    isPre: false,
    isTransfer: false,
    ...noCommit,
  } as const
  const { lastIndex, lastTerm } = log
  c.at(3).core.step({ ...request, term: toTerm(term + 1), lastIndex, lastTerm }, c.raw.nowMs)
  t.equal(c.at(3).core.status().vote, '9')
})

void t.test('4.2.1: a learner catches up without counting toward commits or elections', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1)
  for (let i = 0; i < 20; i += 1) c.propose(1, `c${i}`)
  c.settle()
  c.change(1, auto(learner(4)))
  c.join(4, 1, 2, 3).settle().run(100)
  t.equal(c.commit(4), c.commit(1), 'it receives everything')
  c.crash(2, 3)
  const before = c.commit(1)
  t.ok(c.propose(1, 'alone'))
  c.settle().run(100)
  t.equal(c.commit(1), before, 'its ack does not count toward a majority')
  c.run(1000)
  t.not(c.role(4), 'candidate', 'it does not campaign')
})

void t.test('4.2.1: a learner with the longest log hears of its promotion from a candidate', async (t) => {
  const c = new Cluster(1).elect(1).join(2, 1)
  c.change(1, auto(learner(2)))
  c.settle().run(100)
  c.change(1, auto(voter(2)))
  while (c.raw.process(c.at(1)));
  for (const message of c.raw.network.splice(0)) c.raw.deliver(message)
  c.raw.sync(c.at(1))
  while (c.raw.process(c.at(1)));
  c.propose(1, 'x')
  while (c.raw.process(c.at(1)));
  // The commit reaches the leader's disk, and the next entry only the learner's.
  c.raw.crash(c.at(1), 1)
  c.settle().raw.start(c.at(1))
  c.settle()
  t.same([c.conf(1).voters, c.conf(2).voters], [['1', '2'], ['1']])
  t.ok(c.at(2).core.status().log.lastIndex > c.at(1).core.status().log.lastIndex)
  t.equal(c.run(2000).role(2), 'leader')
})

void t.test('4.2.1: an unreachable learner does not block progress', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1)
  c.change(1, auto(learner(4)))
  c.settle()
  t.ok(c.propose(1, 'x'))
  c.settle()
  t.equal(c.commit(1), 3)
  t.equal(c.change(1, auto(gone(4))), 'accepted', 'it can be removed')
  c.settle()
  t.same(c.conf(1).learners, [])
})

void t.test(
  '4.2.2: a removed leader stays until the change is committed, without counting itself',
  async (t) => {
    const c = new Cluster(1, 2, 3).elect(1)
    c.change(1, auto(gone(1)))
    c.raw.process(c.at(1))
    t.equal(c.role(1), 'leader', 'not before it is committed')
    c.settle().run(100)
    t.equal(c.role(1), 'follower')
    t.equal(c.at(1).changes.at(-1)?.reason, 'removed')
    t.ok(['2', '3'].includes(c.leaderOf(2) ?? ''), 'a remaining member takes over immediately')
    t.notOk(c.propose(1, 'late'))
  },
)

void t.test('4.2.2: a removed leader starts no further change', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1)
  c.change(1, auto(gone(1)))
  // The others receive the entry, but not its commit.
  for (const senders of [[1], [2, 3]]) {
    for (const n of senders) while (c.raw.process(c.at(n)) || c.raw.sync(c.at(n)));
    for (const message of c.raw.network.splice(0)) c.raw.deliver(message)
  }
  while (c.raw.process(c.at(1)) || c.raw.sync(c.at(1)));
  t.same([c.role(1), c.conf(1).voters], ['leader', [id(2), id(3)]])
  t.equal(c.change(1, auto(gone(2))), 'the leader has been removed')
})

void t.test('4.2.2: a removed leader stays until the commit is on the disk of its successor', async (t) => {
  const c = new Cluster(1, 2)
    .elect(1)
    .changeAndStall(1, auto(gone(1)), 2)
    .run(150)
  t.equal(c.role(1), 'leader')
  t.equal(c.restartWithoutRemoved(2).role(2), 'leader')
})

void t.test('4.2.2: a removal stays secret until its commit is on the disk of the leader', async (t) => {
  const c = new Cluster(1, 2)
    .elect(1)
    .changeAndStall(1, auto(gone(2)), 1)
    .run(150)
  t.equal(c.commit(1), 2, 'it is committed')
  for (const n of [1, 2]) t.same(c.conf(n).voters, ['1', '2'], `${n} has not applied it`)
  t.equal(c.restartWithoutRemoved(1).role(1), 'leader')
})

void t.test('3.10: a transfer succeeds although its target was still applying a change', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1).changeAndStall(1, auto(gone(3)), 2)
  t.ok(c.at(1).core.transferLeadership(id(2), c.raw.nowMs))
  c.settle().stalled.clear()
  t.equal(c.run(100).role(2), 'leader')
})

void t.test('4.2.3: a member unaware of its removal cannot depose the leader', async (t) => {
  const c = new Cluster(1, 2, 3, 4).elect(1)
  c.cut(4)
  c.change(1, auto(gone(4)))
  c.settle().run(1000)
  c.raw.cuts.clear()
  const { term } = c.at(1).core.status()
  c.run(3000)
  t.same([c.role(1), c.at(1).core.status().term], ['leader', term])
})

void t.test('4.2.3: a member with a recent leader neither votes nor updates its term', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1).run(50)
  const { term } = c.at(2).core.status()
  c.raw.deliver({
    type: 'vote',
    ...noCommit,
    from: id(9),
    to: id(2),
    term: toTerm(term + 5),
    isPre: false,
    isTransfer: false,
    lastIndex: c.at(1).core.status().log.lastIndex,
    lastTerm: c.at(1).core.status().log.lastTerm,
  })
  c.settle()
  t.same([c.at(2).core.status().term, c.leaderOf(2)], [term, '1'])
})

void t.test('4.2.3: a leadership transfer bypasses the recent-leader rule', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1).run(50)
  t.ok(c.at(1).core.transferLeadership(id(2), c.raw.nowMs))
  c.settle()
  t.same([c.role(2), c.leaderOf(1), c.leaderOf(3)], ['leader', '2', '2'])
})

void t.test(
  '4.2.4: during a change, a majority of the old or new configuration can elect a leader',
  async (t) => {
    for (const down of [1, 2, 3]) {
      const c = new Cluster(1, 2, 3).elect(1).join(4, 1, 2, 3)
      c.change(1, auto(voter(4)))
      // The entry is on some disks but is not committed.
      c.raw.process(c.at(1))
      c.raw.sync(c.at(1))
      for (const message of c.raw.network.splice(0)) if (message.to === '2') c.raw.deliver(message)
      c.raw.process(c.at(2))
      c.raw.sync(c.at(2))
      c.raw.network.splice(0)
      c.crash(down)
      c.run(2000)
      const leaders = [1, 2, 3, 4].filter((n) => n !== down && c.role(n) === 'leader')
      t.equal(leaders.length, 1, `without ${down}`)
    }
  },
)

void t.test('4.3: a joint membership needs both majorities, for commits and for elections', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1).join(4, 1, 2, 3).join(5, 1, 2, 3)
  c.change(1, { transition: 'explicit', changes: [voter(4), voter(5), gone(2), gone(3)] })
  c.settle().run(100)
  t.same(
    [c.conf(1).voters, c.conf(1).votersOutgoing],
    [
      ['1', '4', '5'],
      ['1', '2', '3'],
    ],
  )
  const before = c.commit(1)
  c.crash(2, 3)
  c.propose(1, 'x')
  c.settle()
  t.equal(c.commit(1), before, 'all new voters and one old voter are not a joint quorum')
  c.run(1000)
  t.not(c.role(1), 'leader')
  c.raw.start(c.at(2))
  c.run(1500)
  t.equal([1, 2, 4, 5].filter((n) => c.role(n) === 'leader').length, 1)
})

void t.test('4.3: members of both configurations receive the log and can become leader', async (t) => {
  for (const next of [2, 4]) {
    const c = new Cluster(1, 2, 3).elect(1).join(4, 1, 2, 3)
    c.change(1, { transition: 'explicit', changes: [voter(4), gone(3)] })
    c.settle().run(100)
    t.ok(c.propose(1, 'x'))
    c.settle().run(100)
    for (const n of [2, 3, 4]) t.equal(c.commit(n), c.commit(1))
    c.at(1).core.transferLeadership(id(next), c.raw.nowMs)
    c.settle()
    t.equal(c.role(next), 'leader')
    t.equal(c.change(next, auto()), 'accepted', 'the new leader completes the change')
    c.settle().run(200)
    t.same(c.conf(next).voters, ['1', '2', '4'])
  }
})

void t.test('4.3: a leader outside the new configuration steps down once it is committed', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1).join(4, 1, 2, 3)
  c.change(1, { transition: 'implicit', changes: [voter(4), gone(1)] })
  c.settle().run(300)
  t.not(c.role(1), 'leader')
  t.same(c.conf(2).voters, ['2', '3', '4'])
  t.equal([2, 3, 4].filter((n) => c.role(n) === 'leader').length, 1)
})

void t.test('4.4: repeating a change is a no-op', async (t) => {
  const c = new Cluster(1, 2, 3).elect(1)
  t.equal(c.change(1, auto(voter(2))), 'accepted')
  c.settle()
  t.equal(c.change(1, auto(gone(9))), 'accepted')
  c.settle()
  t.same(c.conf(1), initialConfState([id(1), id(2), id(3)]))
})
