import { runInNewContext } from 'node:vm'
import t from 'tap'
import { focusCoverageOf } from './focused-build.ts'
import { instrument } from './instrument.ts'
import { branch, hit, takeHits } from './probes.ts'
import { changedLines } from './targets.ts'

const source = `function f(list) {
  let sum = 0
  for (const each of list) if (each < 0) return 'negative'
  else sum += each
  if (sum > 100) {
    sum = 100
    return 'large'
  }
  return list.map((each) => (each === 0 ? 'none' : double(each))).join()
  function double(value) { return 2 * value }
}`

function measure(list: readonly number[], lines?: readonly number[]) {
  const { code, probes } = instrument(source, 0)
  const result: unknown = runInNewContext(`${code}; f(list)`, { list, $hit: hit, $branch: branch })
  const hits = new Set(takeHits(probes.length).counts.keys())
  const targets = [{ path: 'f.ts', source, lines, probes, first: 0 }]
  return { result, ...focusCoverageOf({ targets, unused: [] }, hits) }
}

t.test('probes do not change what code computes', async (t) => {
  for (const list of [[], [0, 1], [1, -1], [60, 60]])
    t.equal(measure(list).result, runInNewContext(`${source}; f(list)`, { list }))
})

t.test('the report names each statement and branch that did not run, and joins adjacent ones', async (t) => {
  t.same(measure([1]).text.split('\n').slice(1, -1), [
    "  never executed: f.ts:3  return 'negative'",
    '  never executed: f.ts:6-7  sum = 100',
    "  never executed: f.ts:9  'none'",
  ])
})

t.test('a changed condition must go both ways, and a change that never ran is inconclusive', async (t) => {
  t.match(measure([1], [5]), {
    text: /1 of 1 changed.*\n {2}never true: f.ts:5 {2}sum > 100\n$/,
    isTested: true,
  })
  t.match(measure([1], [6]), { text: /never executed: f.ts:6 .*\n\? inconclusive/, isTested: false })
})

t.test('a deletion counts as a change of the lines around it', async (t) => {
  t.same(changedLines('@@ -3 +3 @@ f\n-a\n+b\n@@ -8,2 +7,0 @@\n@@ -20,0 +19,3 @@'), [3, 7, 8, 19, 20, 21])
})
