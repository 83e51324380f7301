/**
 * Table tests for commit indexes and votes, covering the cases in etcd-io/raft's `quorum/testdata`. Each case
 * is cross-checked by enumerating all majorities.
 *
 *   voters 1 2 3, reached 5 7 _      voter 1 has reached 5, voter 2 has reached 7, voter 3 is unknown
 *   voters 1 2 3, votes   y n _      likewise for votes
 */
import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../lib/platform/testing/runs.ts'
import { initialConfState } from '../conf-change.ts'
import type { ConfState, MemberId } from '../types.ts'
import { toLogIndex, toMemberId } from '../types.ts'
import * as joint from './joint.ts'

const wordsOf = (text: string) => text.split(' ').filter((word) => word !== '')

function confOf(voters: string, outgoing = ''): ConfState {
  return {
    ...initialConfState(wordsOf(voters).map(toMemberId)),
    votersOutgoing: wordsOf(outgoing).map(toMemberId),
  }
}

/** The nth word belongs to member n. */
function wordOf(text: string, id: MemberId): string {
  return wordsOf(text)[Number(id) - 1] ?? '_'
}

const reachedBy = (text: string) => (id: MemberId) => toLogIndex(Number(wordOf(text, id).replace('_', '0')))
const votesBy = (text: string) => (id: MemberId) =>
  wordOf(text, id) === '_' ? undefined : wordOf(text, id) === 'y'

/** All sets of more than half of `voters`. */
function majorities(voters: readonly MemberId[]): readonly (readonly MemberId[])[] {
  const sets = Array.from({ length: 1 << voters.length }, (_, bits) =>
    voters.filter((_v, i) => (bits >> i) & 1),
  )
  return sets.filter((set) => set.length * 2 > voters.length)
}

/** The committed index is the maximum, over all majorities, of the slowest member's index. */
function committedBySets(voters: readonly MemberId[], reached: (id: MemberId) => number): number {
  if (voters.length === 0) return Number.MAX_SAFE_INTEGER
  return Math.max(...majorities(voters).map((set) => Math.min(...set.map(reached))))
}

/** Won if some majority voted yes; lost if every majority contains a no vote. */
function voteBySets(voters: readonly MemberId[], votes: (id: MemberId) => boolean | undefined): string {
  const sets = majorities(voters)
  if (voters.length === 0 || sets.some((set) => set.every((id) => votes(id) === true))) return 'won'
  return sets.every((set) => set.some((id) => votes(id) === false)) ? 'lost' : 'pending'
}

function jointVoteBySets(conf: ConfState, votes: (id: MemberId) => boolean | undefined): string {
  const halves = [voteBySets(conf.voters, votes), voteBySets(conf.votersOutgoing, votes)]
  if (halves.includes('lost')) return 'lost'
  return halves.every((half) => half === 'won') ? 'won' : 'pending'
}

type CommitCase = readonly [voters: string, outgoing: string, reached: string, committed: number]
const nothing = Number.MAX_SAFE_INTEGER

const majorityCommit: readonly CommitCase[] = [
  ['', '', '', nothing],
  ['1', '', '_', 0],
  ['1', '', '12', 12],
  ['1 2', '', '_ _', 0],
  ['1 2', '', '12 _', 0],
  ['1 2', '', '12 5', 5],
  ['1 2', '', '12 12', 12],
  ['1 2 3', '', '_ _ _', 0],
  ['1 2 3', '', '12 _ _', 0],
  ['1 2 3', '', '12 5 _', 5],
  ['1 2 3', '', '12 5 6', 6],
  ['1 2 3', '', '5 5 5', 5],
  ['1 2 3', '', '5 5 12', 5],
  ['1 2 3', '', '5 12 12', 12],
  ['1 2 3 4', '', '_ _ _ 99', 0],
  ['1 2 3 4', '', '5 6 7 8', 6],
  ['1 2 3 4', '', '101 101 101 _', 101],
  ['1 2 3 4 5', '', '_ 101 _ 103 104', 101],
  ['1 2 3 4 5', '', '_ _ _ 103 104', 0],
]

const jointCommit: readonly CommitCase[] = [
  ['1 2 3', '', '100 101 99', 100],
  ['1', '2', '_ 12', 0],
  ['1', '2', '13 12', 12],
  ['1 2', '3', '10 11 _', 0],
  ['1 2', '3', '10 11 5', 5],
  ['1 2', '3 4', '9 9 9 _', 0],
  ['1 2', '1 3', '10 11 12', 10],
  ['1 2 3', '1 4 5', '10 11 12 1 _', 1],
  ['1 2 3', '4 5 6', '5 5 5 9 9 9', 5],
  ['1 2 3', '4 5 6', '5 5 _ 9 _ _', 0],
  ['1 2 3', '3 4 5', '7 _ 8 9 _', 7],
  ['1 2 3', '1 2 3', '50 60 _', 50],
  ['1 2 3 4', '1 2 3', '100 110 _ _', 0],
]

for (const [name, cases] of [
  ['simple configuration', majorityCommit],
  ['joint configuration', jointCommit],
] as const) {
  void t.test(`committed index: ${name}`, async (t) => {
    for (const [voters, outgoing, reached, committed] of cases) {
      const conf = confOf(voters, outgoing)
      const what = `voters ${voters}${outgoing && `, outgoing ${outgoing}`}, reached ${reached}`
      t.equal(joint.committedIndex(conf, reachedBy(reached)), committed, what)
      const second = [conf.voters, conf.votersOutgoing].map((half) =>
        committedBySets(half, reachedBy(reached)),
      )
      t.equal(Math.min(...second), committed, `${what}, by sets`)
    }
  })
}

type VoteCase = readonly [voters: string, outgoing: string, votes: string, result: 'won' | 'lost' | 'pending']

const majorityVote: readonly VoteCase[] = [
  ['', '', '', 'won'],
  ['1', '', '_', 'pending'],
  ['1', '', 'n', 'lost'],
  ['1', '', 'y', 'won'],
  ['1 2', '', 'y _', 'pending'],
  ['1 2', '', 'n _', 'lost'],
  ['1 2', '', 'n y', 'lost'],
  ['1 2', '', 'y y', 'won'],
  ['1 2 3', '', 'n _ _', 'pending'],
  ['1 2 3', '', 'n n _', 'lost'],
  ['1 2 3', '', 'y n _', 'pending'],
  ['1 2 3', '', 'y y _', 'won'],
  ['1 2 3 4', '', 'n n _ _', 'lost'],
  ['1 2 3 4', '', 'y y n _', 'pending'],
  ['1 2 3 4', '', 'y y y _', 'won'],
  ['1 2 3 4 5', '', 'y y n n _', 'pending'],
  ['1 2 3 4 5', '', 'y y n n y', 'won'],
  ['1 2 3 4 5', '', 'n n n _ _', 'lost'],
]

const jointVote: readonly VoteCase[] = [
  ['1', '2', 'y _', 'pending'],
  ['1', '2', 'y y', 'won'],
  ['1', '2', 'y n', 'lost'],
  ['1', '2', '_ n', 'lost'],
  ['1 2', '3 4', 'y y n _', 'lost'],
  ['1 2', '3 4', 'y y y _', 'pending'],
  ['1 2 3', '1 4 5', 'y y _ _ _', 'pending'],
  ['1 2 3', '1 4 5', 'y y _ y _', 'won'],
  ['1 2 3', '1 4 5', 'y y _ n n', 'lost'],
  ['1 2 3', '4 5 6', 'n n _ y y y', 'lost'],
  ['1 2 3', '4 5 6', 'y y _ y y _', 'won'],
]

for (const [name, cases] of [
  ['simple configuration', majorityVote],
  ['joint configuration', jointVote],
] as const) {
  void t.test(`vote result: ${name}`, async (t) => {
    for (const [voters, outgoing, votes, result] of cases) {
      const conf = confOf(voters, outgoing)
      const what = `voters ${voters}${outgoing && `, outgoing ${outgoing}`}, said ${votes}`
      t.equal(joint.voteResult(conf, votesBy(votes)), result, what)
      t.equal(jointVoteBySets(conf, votesBy(votes)), result, `${what}, by sets`)
    }
  })
}

const ids = ['1', '2', '3', '4', '5', '6', '7'].map(toMemberId)
const halves = fc.tuple(fc.subarray(ids, { maxLength: 5 }), fc.subarray(ids, { maxLength: 5 }))

void t.test('both methods agree for any joint configuration, indexes and votes', async (t) => {
  const cells = fc.array(fc.constantFrom('_', 'y', 'n'), { minLength: 7, maxLength: 7 })
  const indexes = fc.array(fc.nat({ max: 5 }), { minLength: 7, maxLength: 7 })
  await fc.assert(
    fc.property(halves, cells, indexes, ([voters, votersOutgoing], votes, reached) => {
      const conf = { ...initialConfState(voters), votersOutgoing }
      const reachedOf = reachedBy(reached.join(' '))
      const votesOf = votesBy(votes.join(' '))
      const committed = Math.min(
        committedBySets(voters, reachedOf),
        committedBySets(votersOutgoing, reachedOf),
      )
      if (joint.committedIndex(conf, reachedOf) !== committed) throw new Error(`committed ${committed}`)
      const vote = jointVoteBySets(conf, votesOf)
      if (joint.voteResult(conf, votesOf) !== vote) throw new Error(`vote ${vote}`)
    }),
    { numRuns: runs(500) },
  )
  t.pass('held')
})
