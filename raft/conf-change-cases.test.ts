/**
 * Table tests for membership changes, covering the cases in etcd-io/raft's `confchange/testdata`. Each case
 * gives the initial configuration and the configuration after each change.
 *
 *   +4 voter   ~4 learner   -4 removed   leave     a change, optionally preceded by `implicit` or `explicit`
 *   (1 2)                  voters 1 2
 *   (1 2)&(1) ~3 ^1 auto   joint: incoming 1 2, outgoing 1, learner 3, learnersNext 1, autoLeave
 */
import * as fc from 'fast-check'
import t from 'tap'
import { defined } from '../lib/platform/assert.ts'
import { runs } from '../lib/platform/testing/runs.ts'
import type { ConfChange, SingleChange } from './conf-change.ts'
import { changeMembership, initialConfState } from './conf-change.ts'
import type { ConfState } from './types.ts'
import { toMemberId } from './types.ts'

const types = new Map([
  ['+', 'add-voter' as const],
  ['~', 'add-learner' as const],
  ['-', 'remove' as const],
])

function parseChange(text: string): ConfChange {
  if (text === 'leave') return { transition: 'auto', changes: [] }
  const words = text.split(' ')
  const transition = (['implicit', 'explicit'] as const).find((known) => known === words[0]) ?? 'auto'
  const changes = words.slice(transition === 'auto' ? 0 : 1).map((word): SingleChange => {
    return { type: defined(types.get(word.charAt(0)), word), id: toMemberId(word.slice(1)) }
  })
  return { transition, changes }
}

function show(conf: ConfState): string {
  const outgoing = conf.votersOutgoing.length > 0 ? `&(${conf.votersOutgoing.join(' ')})` : ''
  const learners = conf.learners.map((id) => ` ~${id}`).join('')
  const next = conf.learnersNext.map((id) => ` ^${id}`).join('')
  return `(${conf.voters.join(' ')})${outgoing}${learners}${next}${conf.autoLeave ? ' auto' : ''}`
}

interface TestCase {
  readonly claim: string
  readonly voters: string
  /** Each change, with the resulting configuration or the reason for rejection. */
  readonly steps: readonly (readonly [change: string, after: string])[]
}

const cases: readonly TestCase[] = [
  {
    claim: 'joint_autoleave: auto and implicit leave automatically, explicit does not',
    voters: '1',
    steps: [
      ['+2 +3', '(1 2 3)&(1) auto'],
      ['leave', '(1 2 3)'],
      ['implicit +4', '(1 2 3 4)&(1 2 3) auto'],
      ['leave', '(1 2 3 4)'],
      ['explicit -4', '(1 2 3)&(1 2 3 4)'],
      ['leave', '(1 2 3)'],
    ],
  },
  {
    claim: 'joint_idempotency: a duplicate within a joint change has no effect',
    voters: '1',
    steps: [
      ['-1 -2 -9 +2 +3 +4 +2 +3 +4', '(2 3 4)&(1) auto'],
      ['leave', '(2 3 4)'],
      ['+5 ~5 ~5 -4 -4', '(2 3)&(2 3 4) ~5 auto'],
      ['leave', '(2 3) ~5'],
    ],
  },
  {
    claim: 'joint_learners_next: a demoted voter is a learner only after the joint configuration is left',
    voters: '1',
    steps: [
      ['+2 ~1', '(2)&(1) ^1 auto'],
      ['leave', '(2) ~1'],
      ['+1 ~2', '(1)&(2) ^2 auto'],
      ['leave', '(1) ~2'],
    ],
  },
  {
    claim: 'joint_learners_next: a member demoted and promoted in one change stays a voter',
    voters: '1 2',
    steps: [
      ['~2 +2 +3', '(1 2 3)&(1 2) auto'],
      ['leave', '(1 2 3)'],
    ],
  },
  {
    claim:
      'joint_safety: overlapping changes, removing all voters and leaving a non-joint state are rejected',
    voters: '1',
    steps: [
      ['leave', 'refused: there is no joint configuration to leave'],
      ['-1 -2', 'refused: no voter would be left'],
      ['explicit +2 +3', '(1 2 3)&(1)'],
      ['explicit +4', 'refused: a joint configuration must be left first'],
      ['+4', 'refused: a joint configuration must be left first'],
      ['leave', '(1 2 3)'],
      ['leave', 'refused: there is no joint configuration to leave'],
      ['-3 -2 +5', '(1 5)&(1 2 3) auto'],
      ['leave', '(1 5)'],
    ],
  },
  {
    claim: 'simple_idempotency: a redundant change is a no-op',
    voters: '1',
    steps: [
      ['+1', '(1)'],
      ['+2', '(1 2)'],
      ['+2', '(1 2)'],
      ['~3', '(1 2) ~3'],
      ['~3', '(1 2) ~3'],
      ['-2', '(1) ~3'],
      ['-2', '(1) ~3'],
      ['-9', '(1) ~3'],
    ],
  },
  {
    claim: 'simple_promote_demote: voter, learner and back, one at a time',
    voters: '1 2',
    steps: [
      ['~2', '(1) ~2'],
      ['+2', '(1 2)'],
      ['+3', '(1 2 3)'],
      ['~3', '(1 2) ~3'],
      ['~1', '(2) ~1 ~3'],
      ['~2', 'refused: no voter would be left'],
      ['+1 +3 ~2', '(1 3)&(2) ^2 auto'],
    ],
  },
  {
    claim: 'simple_safety: the last voter cannot be removed or demoted',
    voters: '1',
    steps: [
      ['-1', 'refused: no voter would be left'],
      ['~1', 'refused: no voter would be left'],
      ['~4', '(1) ~4'],
      ['-1', 'refused: no voter would be left'],
      ['+4', '(1 4)'],
      ['-1', '(4)'],
    ],
  },
  {
    // Member attributes belong to the store's state, so Raft has no "update" change.
    claim: 'update: adding an existing voter is a no-op',
    voters: '1 2',
    steps: [['+1', '(1 2)']],
  },
  {
    claim: 'zero: a change without a member id is rejected',
    voters: '1',
    steps: [
      ['+', 'refused: a change has no member id'],
      ['-', 'refused: a change has no member id'],
      ['+2 ~', 'refused: a change has no member id'],
    ],
  },
]

for (const { claim, voters, steps } of cases) {
  void t.test(claim, async (t) => {
    let conf = initialConfState(voters.split(' ').map(toMemberId))
    for (const [change, after] of steps) {
      const result = changeMembership(conf, parseChange(change))
      t.equal(
        result.ok ? show(result.confState) : `refused: ${result.reason}`,
        after,
        `${show(conf)} ${change}`,
      )
      if (result.ok) conf = result.confState
    }
  })
}

void t.test('formance 1468: no sequence of changes makes a member both voter and learner', async (t) => {
  const word = fc
    .tuple(fc.constantFrom('+', '~', '-'), fc.constantFrom('1', '2', '3', '4'))
    .map((p) => p.join(''))
  const change = fc.oneof(
    { weight: 1, arbitrary: fc.constant('leave') },
    {
      weight: 3,
      arbitrary: fc
        .tuple(fc.constantFrom('', 'implicit ', 'explicit '), fc.array(word, { minLength: 1, maxLength: 4 }))
        .map(([how, words]) => `${how}${words.join(' ')}`),
    },
  )
  let taken = 0
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 12 }), (changes) => {
      let conf = initialConfState([toMemberId('1')])
      for (const text of changes) {
        const result = changeMembership(conf, parseChange(text))
        if (!result.ok) continue
        conf = result.confState
        taken += 1
        const voters = [...new Set([...conf.voters, ...conf.votersOutgoing])]
        const lists = [...voters, ...conf.learners]
        if (new Set(lists).size !== lists.length) throw new Error(`${text}: ${show(conf)}`)
        if (conf.learnersNext.some((id) => conf.voters.includes(id)))
          throw new Error(`${text}: ${show(conf)}`)
      }
    }),
    { numRuns: runs(400) },
  )
  t.ok(taken > 500, `${taken} changes`)
})
