import * as fc from 'fast-check'
import t from 'tap'
import { jsonInteger } from '../api/meta/int64.ts'
import { defined } from '../platform/assert.ts'
import { runs } from '../platform/testing/runs.ts'
import { compacting, share } from './compacting.ts'
import { Cache } from './informer.ts'

t.test('sharing changes neither a value nor its models', async (t) => {
  const { json } = fc.letrec((tie) => ({
    json: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(null, 0, 1, '', 'a'),
      fc.array(tie('json'), { maxLength: 2 }),
      fc.dictionary(fc.constantFrom('0', 'a', 'b', '__proto__', 'length'), tie('json'), { maxKeys: 2 }),
    ),
  }))
  const text = json.map((value) => JSON.stringify(value))
  await fc.assert(
    fc.property(fc.tuple(text, text, text), (texts) => {
      const [value, first, second] = texts.map((each) => JSON.parse(each))
      const after = [share(value, first, second), first, second]
      return after.every((each, index) => JSON.stringify(each) === texts[index])
    }),
    { numRuns: runs(3000) },
  )
  const large = jsonInteger(2n ** 60n)
  const larger = jsonInteger(2n ** 60n + 1n)
  t.equal(share(large, larger, undefined), large)
})

t.test(
  'cached objects share what they have in common with a sibling or their previous version',
  async (t) => {
    const type = { apiVersion: 'v1', kind: 'Pod' }
    const objectOf = (name: string, resourceVersion: string) => ({
      ...type,
      metadata: { name, resourceVersion, managedFields: [] },
      spec: { common: { image: 'web' }, own: { name } },
    })
    const cache = new Cache<ReturnType<typeof objectOf>>()
    const source = compacting(
      {
        list: async () => ({ resourceVersion: '2', items: [objectOf('a', '1'), objectOf('b', '2')] }),
        watch: async () => ({
          read: async () => ({ type: 'MODIFIED', object: objectOf('a', '3') }),
          cancel: () => {},
        }),
      },
      cache,
    )
    cache.replace((await source.list()).items, '2')
    const [a, b] = cache.list()
    t.same(b, { ...type, metadata: { name: 'b', resourceVersion: '2' }, spec: objectOf('b', '2').spec })
    t.equal(a?.spec.common, b?.spec.common)
    cache.apply(defined(await (await source.watch({})).read(), 'an event'))
    t.equal(cache.get(undefined, 'a')?.spec, a?.spec)
  },
)
