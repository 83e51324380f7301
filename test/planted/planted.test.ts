import t from 'tap'
import { bugs } from './bugs.ts'
import { drawSample, guardsOf, mutantsOf, mutatedSource } from './mutants/guards.ts'
import { patchedSource } from '../../harness/sim/search/patch.ts'

const source =
  'function f(a) { if (a < 0) { log(); return 0 } if (a) g(); if (a) h(); else if (b(() => { if (c) return })) k() }'

t.test('every planted bug still applies to its file', (t) => {
  for (const bug of bugs) t.doesNotThrow(() => patchedSource(bug), bug.name)
  t.end()
})

t.test('removing a guard skips an exit, and makes any other branch unconditional', (t) => {
  const removals = guardsOf('f.ts', source).flatMap((guard) => mutantsOf(guard).slice(1))
  t.same(
    removals
      .slice(0, 3)
      .map((mutant) => [mutant.id, /if \(!?void.*?\)\) \S+/.exec(mutatedSource(source, mutant))?.[0]]),
    [
      ['remove f.ts: if (a < 0)', 'if (void(a < 0)) {'],
      ['remove f.ts: if (a)', 'if (!void(a)) g();'],
      ['remove f.ts: if (a) #2', 'if (!void(a)) h();'],
    ],
  )
  t.end()
})

t.test('samples are disjoint, and do not depend on the order of the mutants', (t) => {
  const all = Array.from({ length: 200 }, (_, index) => guardsOf(`${index}.ts`, source))
    .flat()
    .flatMap(mutantsOf)
  t.equal(new Set([...drawSample(all, 0, 50), ...drawSample(all, 1, 50)]).size, 100)
  t.same(drawSample(all.toReversed(), 1, 50), drawSample(all, 1, 50))
  t.end()
})
