import t from 'tap'
import { bugs } from './bugs.ts'
import { drawSample, guardsOf, instrument, mutantsOf } from './mutants/guards.ts'
import { layersFor } from './mutants/trial.ts'
import { patchedSource } from './patch.ts'

const source =
  'function f(a) { if (a < 0) { log(); return 0 } if (a) g(); if (a) h(); else if (b(() => { if (c) return })) k() }'

t.test('every planted bug still applies to its file', (t) => {
  for (const bug of bugs) t.doesNotThrow(() => patchedSource(bug), bug.name)
  t.end()
})

t.test('removing a guard skips an exit, and makes any other branch unconditional', (t) => {
  const removals = guardsOf('f.ts', source).flatMap((guard) => mutantsOf(guard).slice(1))
  t.same(
    removals.slice(0, 3).map(({ id, values }) => [id, ...values]),
    [
      ['remove f.ts: if (a < 0)', false, false],
      ['remove f.ts: if (a)', true, true],
      ['remove f.ts: if (a) #2', true, true],
    ],
  )
  t.end()
})

t.test('a guard inside the condition of another is instrumented too', (t) => {
  const guards = guardsOf('f.ts', source)
  t.match(
    instrument(source, guards, (guard) => guards.indexOf(guard)),
    'if (globalThis.guard(3, b(() => { if (globalThis.guard(4, c)) return }))) k()',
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

t.test('a mutant runs in the layers in which it takes another branch', (t) => {
  const [, removal] = guardsOf('f.ts', source).flatMap(mutantsOf)
  const layersWith = (bits: Readonly<Record<string, number>>): readonly string[] | undefined =>
    removal &&
    layersFor(
      removal,
      Object.fromEntries(Object.entries(bits).map(([name, seen]) => [name, { [removal.guard.id]: seen }])),
    )
  t.same(layersWith({ raft: 1, store: 3, plane: 3 }), ['store'])
  t.same(layersWith({ raft: 1, store: 0 }), ['raft'])
  t.same(layersWith({ raft: 0 }), [])
  t.same(layersWith({ raft: 3, store: 3, operations: 3, progress: 3 }), ['raft', 'store'])
  t.same(layersWith({ plane: 3, progress: 3 }), ['plane'])
  t.same(removal && layersFor(removal, { api: { 'f.ts: if (other)': 1 } }), ['api'])
  t.end()
})
