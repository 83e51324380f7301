import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { checks } from './checks.ts'
import { scopes } from './scopes.ts'
import { modelMembersOf, resultOf } from './tlc.ts'

t.test('every rule of every specification has a switch, and a scope that shows it', async (t) => {
  const text = readdirSync('harness/spec/tla')
    .map((name) => readFileSync(`harness/spec/tla/${name}`, 'utf8').replace(/\\\*.*/g, ''))
    .join('')
  const lists = [...text.matchAll(/^\w*Rules == \{[^}]*\}/gm)].map(([list]) => list)
  const rules = lists.flatMap((list) => list.match(/(?<=")[\w-]+(?=")/g) ?? [])
  const shown = scopes.flatMap(({ shows, variant = [] }) => [...shows, ...variant])
  t.same(shown.toSorted(), rules.toSorted())
  t.same(
    rules.filter((rule) => text.split(`"${rule}"`).length < 3),
    [],
  )
})

t.test('the result list has every check, each as expected', async (t) => {
  const rows = readFileSync('harness/spec/results.tsv', 'utf8').trim().split('\n').slice(1)
  t.same(
    rows.map((row) => row.split('\t', 2)),
    checks.map(({ name }) => [name, 'yes']),
  )
})

t.test('a model declares every member that its constants name', async (t) => {
  const constants = { Members: '{m1, m2, m10}', Trace: '<<<<m11, "Sync">>>>', TermsMax: 3 }
  t.same(modelMembersOf({ constants }), ['m1', 'm2', 'm10', 'm11'])
})

t.test('a run of TLC that ends in an error is no result', async (t) => {
  const summary = '12 states generated, 7 distinct states found, 0 states left on queue.\n'
  t.same(resultOf(summary, {}), { violated: undefined, states: 7, steps: 0 })
  t.match(resultOf(`Error: Invariant Safe is violated.\nState 1: <Init>\n${summary}`, {}), {
    violated: 'Safe',
    steps: 1,
  })
  t.equal(resultOf(`Error: TLC threw an unexpected exception.\n${summary}`, {}), undefined)
  t.equal(resultOf('Error: Could not find or load main class tlc2.TLC\n', {}), undefined)
})
