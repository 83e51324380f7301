import * as fc from 'fast-check'
import t from 'tap'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import {
  type TransactionGuard,
  type History,
  type HistoryOperation,
  type TransactionStep,
  steps,
} from '../history/history.ts'
import { crowd } from './crowd.fixture.ts'
import { checkLinearizable } from './linearizable.ts'
import { get, put, ScriptedHistory } from './scripted-history.fixture.ts'
import { storeLogOf } from './store-log.ts'
import { checkWitness } from './witness.ts'

type Cells = Readonly<Record<string, { readonly value: string; readonly modRevision: number } | undefined>>

/**
 * A reference implementation that tries every order, and every revision for an unknown write. It shares no
 * code with the checkers.
 */
function bruteForce(left: readonly HistoryOperation[], cells: Cells = {}, revision = 0): boolean {
  const responses = left
    .map(({ outcome, returnMs }) => (outcome.type === 'ok' ? { ...outcome, returnMs } : undefined))
    .filter(isDefined)
  if (responses.length === 0) return true
  const lowest = Math.min(...responses.map((response) => response.revision))
  const free =
    lowest === 0
      ? [0]
      : Array.from({ length: Math.max(0, lowest - revision) }, (_, index) => revision + 1 + index)
  return left.some((next) => {
    const { request, outcome, callMs } = next
    if (
      request.type !== 'txn' ||
      outcome.type === 'failed' ||
      responses.some(({ returnMs }) => returnMs < callMs)
    )
      return false
    return (outcome.type === 'ok' ? [outcome.revision] : free).some((at) => {
      const succeeded = request.guards.every((guard) => {
        const cell = cells[guard.key]
        if ('value' in guard) return cell?.value === guard.value
        return guard.modRevision === 0 ? !cell : cell?.modRevision === guard.modRevision
      })
      const after = { ...cells }
      const results = (succeeded ? request.success : request.failure).map((step) => {
        const keys = ['a', 'b'].filter((key) => key.startsWith(step.key) && after[key])
        const found = keys.map((key) => [key, after[key]?.value, after[key]?.modRevision])
        if (step.type === 'delete') for (const key of keys) after[key] = undefined
        if (step.type === 'put') after[step.key] = { value: step.value, modRevision: at }
        return step.type === 'put' && step.isBlind ? [] : found
      })
      if (outcome.type === 'ok') {
        const reported = outcome.results.map((entries) =>
          entries.map(({ key, value, modRevision }) => [key, value, at && modRevision]),
        )
        const hasWritten = after['a'] !== cells['a'] || after['b'] !== cells['b']
        if (at > 0 && at < revision + Number(hasWritten)) return false
        if (succeeded !== outcome.succeeded || JSON.stringify(reported) !== JSON.stringify(results))
          return false
      }
      return bruteForce(
        left.filter((other) => other !== next),
        after,
        at,
      )
    })
  })
}

const turn = fc.record({
  key: fc.constantFrom('a', 'a', 'b'),
  body: fc.nat(6),
  guard: fc.nat(6),
  otherwise: fc.nat(2),
  fate: fc.constantFrom('ok', 'ok', 'ok', 'unknown', 'never'),
  lie: fc.constantFrom(...Array.from({ length: 12 }, () => 'none'), 'lost', 'stale', 'failed', 'late'),
  earlyMs: fc.nat(30),
  lateMs: fc.nat(30),
  gap: fc.nat(1),
})
const turns = fc.array(turn, { maxLength: 7, size: 'max' })
type Turns = typeof turns extends fc.Arbitrary<infer T> ? T : never

/** Without revisions, values repeat. */
function historyOf(given: Turns, hasRevisions: boolean): History {
  const list: TransactionStep = { type: 'get', key: '', isPrefix: true }
  // Revisions tie all keys together, and so does this read.
  const script = hasRevisions ? new ScriptedHistory().run(steps(list)) : new ScriptedHistory()
  let lastRevision = 0
  given.forEach(({ key, body, guard, otherwise, fate, lie, earlyMs, lateMs, gap }, index) => {
    const value = `v${hasRevisions ? index : index % 3}`
    const write: TransactionStep = { type: 'put', key, value, isBlind: true }
    const read: TransactionStep = { type: 'get', key }
    const bodies: readonly TransactionStep[][] = [
      [read],
      [list],
      [write],
      [{ ...write, isBlind: false }],
      [{ type: 'delete', key }],
      [{ type: 'delete', key: '', isPrefix: true }],
      [
        { ...write, key: 'a' },
        { ...write, key: 'b' },
      ],
    ]
    const guards: readonly TransactionGuard[] = [
      { key, modRevision: 0 },
      { key, modRevision: lastRevision },
      { key, value: `v${Math.max(0, index - 1)}` },
    ].slice(guard, guard + 1)
    const failure =
      guards.length === 0 ? [] : [read, { ...write, value: `w${index}` }].slice(otherwise, otherwise + 1)
    const atMs = script.nowMs + (lie === 'late' ? 45 : 10)
    const observed = lie === 'failed' ? lie : fate === 'ok' ? undefined : 'unknown'
    script.revision += gap
    const before = script.revision
    script.run(
      { type: 'txn', guards, success: bodies[body] ?? [], failure },
      {
        spanMs: [atMs - earlyMs, atMs + lateMs],
        observed,
        isLost: fate === 'never' || lie === 'lost',
        isStale: lie === 'stale',
      },
    )
    if (hasRevisions && !observed && script.revision > before) lastRevision = script.revision
  })
  return script.history()
}

function withoutRevisions(operations: readonly HistoryOperation[]): readonly HistoryOperation[] {
  return operations.map((each) =>
    each.outcome.type === 'ok' ? { ...each, outcome: { ...each.outcome, revision: 0 } } : each,
  )
}

for (const hasRevisions of [true, false]) {
  t.test(`the search agrees with brute force, ${hasRevisions ? 'with' : 'without'} revisions`, async (t) => {
    const counts = { held: 0, violated: 0, unknown: 0 }
    const agrees = (given: Turns) => {
      const { operations } = historyOf(given, hasRevisions)
      const seen = hasRevisions ? operations : withoutRevisions(operations)
      const { result } = checkLinearizable(seen)
      counts[result] += 1
      return result === (bruteForce(seen) ? 'held' : 'violated')
    }
    await fc.assert(fc.property(turns, agrees), { numRuns: runs(1000), seed: 1 })
    t.ok(counts.held > 30 && counts.violated > 30, `both verdicts are common: ${JSON.stringify(counts)}`)
  })
}

t.test('the witness accepts every correct history, and none that brute force rejects', async (t) => {
  const isRight = (given: Turns) => {
    const history = historyOf(given, true)
    const isAccepted = [...checkWitness(history, storeLogOf(history))].length === 0
    return isAccepted ? bruteForce(history.operations) : given.some(({ lie }) => lie !== 'none')
  }
  await t.resolves(fc.assert(fc.property(turns, isRight), { numRuns: runs(1000), seed: 1 }))
})

t.test('one stale read among 100 clients is reported with the write that it missed', async (t) => {
  const script = crowd(3000)
  t.equal(checkLinearizable(script.history().operations).result, 'held')
  const { operations } = script.run(put('r/0', 'new')).run(get('r/0'), { isStale: true }).history()
  t.match(checkLinearizable(operations), { result: 'violated', violations: [{ operations: [3000, 3001] }] })
  t.match(checkLinearizable(operations, { stepsMax: 1 }), { result: 'unknown', doubts: [/gave up/] })
})

t.test(
  'the keys of a lease may vanish once, together, and are otherwise checked like any other',
  async (t) => {
    const list = steps({ type: 'get', key: 'l/', isPrefix: true })
    const remove = (key: string) => steps({ type: 'delete', key, isPrefix: true })
    const leased = () =>
      new ScriptedHistory()
        .run(put('l/a', '1', 'L'))
        .run(put('l/b', '2', 'L'))
        .run(put('l/c', '3'))
    const expired = () =>
      leased().background(steps({ type: 'delete', key: 'l/', isPrefix: true, lease: 'L' }))
    const resultOf = (script: ScriptedHistory) => checkLinearizable(script.history().operations).result
    t.equal(resultOf(expired().run(list)), 'held')
    t.equal(resultOf(leased().background(remove('l/a')).run(list)), 'violated', 'one key is left')
    t.equal(
      resultOf(leased().background(remove('l/')).run(list)),
      'violated',
      'a key without the lease is gone',
    )
    t.equal(resultOf(expired().run(list).run(list, { isStale: true })), 'violated', 'the keys come back')
    t.equal(
      resultOf(
        leased()
          .run(put('l/a', '4', 'L'))
          .run(list, { isStale: true }),
      ),
      'violated',
      'a stale read',
    )
  },
)

t.test('a list of many leases neither slows the search nor hides a wrong key', async (t) => {
  const list = steps({ type: 'get', key: 'l/', isPrefix: true })
  const scriptOf = () => {
    const script = new ScriptedHistory()
    for (let n = 0; n < 60; n += 1) script.run(put(`l/${n}/a`, `${n}`, `L${n}`))
    for (let n = 0; n < 60; n += 2)
      script.background(steps({ type: 'delete', key: 'l/', isPrefix: true, lease: `L${n}` }))
    return script.run(list)
  }
  const resultOf = (script: ScriptedHistory) =>
    checkLinearizable(script.history().operations, { stepsMax: 20_000 }).result
  t.equal(resultOf(scriptOf()), 'held')
  t.equal(
    resultOf(
      scriptOf()
        .run(put('l/1/a', 'new', 'L1'))
        .run(list, { isStale: true }),
    ),
    'violated',
  )
})

t.test('an unknown write that nobody saw can attach a key to a lease, which then deletes it', async (t) => {
  const resultOf = (lease: string | undefined) => {
    const script = new ScriptedHistory()
      .run(put('l/a', '1'))
      .run(put('l/a', '2', lease), { observed: 'unknown' })
      .background(steps({ type: 'delete', key: 'l/a' }))
      .run(steps({ type: 'get', key: 'l/a' }))
    return checkLinearizable(script.history().operations).result
  }
  t.equal(resultOf('L'), 'held')
  t.equal(resultOf(undefined), 'violated', 'without the lease, nothing explains the deletion')
})

t.test('hints end the search among many concurrent blind writes, and do not change its verdict', (t) => {
  const done = { type: 'ok', revision: 0, succeeded: true } as const
  const write = (hint: number) => ({
    ...{ client: `c${hint}`, callMs: 100 - hint, returnMs: 200, hint },
    request: steps({ type: 'put', key: 'a', value: `${hint}`, isBlind: true }),
    outcome: { ...done, results: [[]] },
  })
  const historyOf = (...values: string[]): readonly HistoryOperation[] => {
    const reads = values.map((value, at) => ({
      ...{ client: 'reader', callMs: 300 + 10 * at, returnMs: 305 + 10 * at },
      request: steps({ type: 'get', key: 'a' }),
      outcome: { ...done, results: [[{ key: 'a', value, modRevision: 0, createRevision: 0, version: 0 }]] },
    }))
    const writes = Array.from({ length: values.length === 1 ? 30 : 5 }, (_, at) => write(at + 1)).reverse()
    return [...writes, ...reads].map((operation, id) => ({ id, ...operation }))
  }
  t.equal(checkLinearizable(historyOf('30'), { stepsMax: 5_000 }).result, 'held')
  t.equal(checkLinearizable(historyOf('2', '2')).result, 'held', 'a wrong hint costs only time')
  t.equal(checkLinearizable(historyOf('5', '4')).result, 'violated')
  t.end()
})
