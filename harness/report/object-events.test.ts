import t from 'tap'
import { differenceOf, preconditionsOf } from './object-events.ts'

t.test("a Secret's changes are listed without its data, or kubectl's copy of it", async (t) => {
  const secret = (key: string) => ({ metadata: { annotations: { applied: key } }, data: { key, same: 'x' } })
  t.same(differenceOf('Secret', secret('old'), secret('new')).fields, [
    ['metadata.annotations.applied', '(hidden)', '(hidden)'],
    ['data.key', '(hidden)', '(hidden)'],
  ])
})

t.test('a long value is shown where it differs', async (t) => {
  const [before, after] = ['1', '2'].map((end) => ({ data: { text: 'x'.repeat(1000) + end } }))
  t.match(differenceOf('ConfigMap', before, after).fields, [['data.text', /^…x{20}1"$/, /^…x{20}2"$/]])
})

t.test('preconditions are found in objects, deletions and JSON patches', async (t) => {
  const bodies = [
    { metadata: { resourceVersion: '4' } },
    { preconditions: { uid: 'u' } },
    [{ op: 'test', path: '/a' }],
    {},
  ]
  t.same(bodies.map(preconditionsOf), [['resourceVersion 4'], ['uid u'], ['a test of /a'], []])
})
