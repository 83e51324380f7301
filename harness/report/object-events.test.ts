import t from 'tap'
import { differenceOf, objectsOf, preconditionsOf } from './object-events.ts'

t.test("a Secret's changes are listed without its data, or kubectl's copy of it", async (t) => {
  const secret = (key: string) => ({ metadata: { annotations: { applied: key } }, data: { key, same: 'x' } })
  t.same(differenceOf('Secret', secret('old'), secret('new')).fields, [
    ['metadata.annotations.applied', '(hidden)', '(hidden)'],
    ['data.key', '(hidden)', '(hidden)'],
  ])
})

t.test('a long value is shown where it differs', async (t) => {
  const before = { data: { text: 'x'.repeat(1000) + '1' } }
  const after = { data: { text: 'x'.repeat(1000) + '2' } }
  t.match(differenceOf('ConfigMap', before, after).fields, [['data.text', /^…x{20}1"$/, /^…x{20}2"$/]])
})

t.test('preconditions are found in objects, deletions and JSON patches', async (t) => {
  const bodies = [
    { metadata: { resourceVersion: '4' } },
    { preconditions: { uid: 'u' } },
    [{ op: 'test', path: '/a' }],
    { metadata: { name: 'evicted' }, deleteOptions: { preconditions: { uid: 'e' } } },
    {},
  ]
  t.same(bodies.map(preconditionsOf), [['resourceVersion 4'], ['uid u'], ['a test of /a'], ['uid e'], []])
})

t.test('a violation involves only the objects that it names', async (t) => {
  const change = {
    type: 'object',
    process: 'Pod n/web',
    atMs: 1,
    revision: 7,
    verb: 'creates',
    author: 'user',
    fields: [],
  } as const
  t.same(objectsOf({ message: 'Pod n/web is bound twice', atMs: 1 }, [change]), {
    objects: ['Pod n/web'],
    revision: 7,
  })
  t.same(objectsOf({ message: 'm1 and m2 both lead term 3', atMs: 1 }, [change]).objects, [])
})
