import t from 'tap'
import { gapOf, worstGaps } from './progress-record.ts'

void t.test('work that was in flight at a fault does not end its gap', async (t) => {
  const successes = [{ startMs: 900, endMs: 1010 }]
  t.has(gapOf(successes, 1000, 3000), { gapMs: 1990, resumedMs: undefined })
  successes.push({ startMs: 1050, endMs: 4000 })
  t.has(gapOf(successes, 1000, 4100), { gapMs: 2990, resumedMs: 4000 })
  successes.push({ startMs: 4050, endMs: 9000 })
  t.has(gapOf(successes, 1000, 9000), { gapMs: 5000, resumedMs: 4000 }, 'a later gap has another cause')
})

void t.test('a working connection does not hide a stalled one', async (t) => {
  const working = { kind: 'write' as const, successes: [{ startMs: 400, endMs: 500 }] }
  const gaps = worstGaps([working, { kind: 'write', successes: [], lastError: 'reset' }], 0, 600)
  t.same(gaps, [{ kind: 'write', gapMs: 600, fromMs: 0, resumedMs: undefined, lastError: 'reset' }])
})
