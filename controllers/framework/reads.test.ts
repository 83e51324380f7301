import * as fc from 'fast-check'
import t from 'tap'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { type ApiObject, Cache } from '../../lib/client/index.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { CacheReaders, type CacheView, ignoreChanges, ReadSet } from './reads.ts'

const namespace = fc.constantFrom('a', 'b')
const name = fc.constantFrom('x', 'y')
const color = fc.constantFrom('red', 'blue')
const change = fc.record({ namespace, name, color, size: fc.constantFrom('S', 'L'), isDeleted: fc.boolean() })
const read = fc.record({
  method: fc.constantFrom('get', 'namespace', 'all', 'index'),
  namespace,
  name,
  color,
  hasWhere: fc.boolean(),
  hasPart: fc.boolean(),
})
type Change = typeof change extends fc.Arbitrary<infer T> ? T : never
type Read = typeof read extends fc.Arbitrary<infer T> ? T : never

function setUp() {
  const cache = new Cache<ApiObject>()
  const readers = new CacheReaders(cache)
  readers.addIndex('color', ({ metadata }) => [metadata.labels?.color ?? ''])
  let version = 0
  const apply = ({ namespace, name, color, size, isDeleted }: Change): void => {
    const metadata = {
      namespace,
      name,
      uid: name,
      resourceVersion: String(++version),
      labels: { color, size },
    }
    const object = (isDeleted && cache.get(namespace, name)) || { apiVersion: 'v1', kind: 'Thing', metadata }
    cache.apply({ type: isDeleted ? 'DELETED' : 'MODIFIED', object })
  }
  const counter = { wakeCount: 0 }
  return { readers, apply, counter, reader: new ReadSet(() => (counter.wakeCount += 1)) }
}

/** All that a plan could learn from this read. */
function resultOf(whole: CacheView<ApiObject>, { method, namespace, name, color, hasWhere, hasPart }: Read) {
  const part = ({ metadata }: ApiObject) => metadata.labels?.size
  const view = hasPart ? whole.only(part) : whole
  const where = hasWhere ? ({ metadata }: ApiObject) => metadata.labels?.size === 'L' : undefined
  const found = {
    get: () => [view.get(namespace, name) ?? []].flat(),
    namespace: () => view.list(namespace, where),
    all: () => view.list(undefined, where),
    index: () => view.byIndex('color', color, where),
  }[method]()
  return Object.fromEntries(
    found.map((one) => [`${one.metadata.namespace}/${one.metadata.name}`, hasPart ? part(one) : one]),
  )
}

t.test('a change wakes a reader exactly if one of its reads would now have another result', async (t) => {
  const property = fc.property(
    fc.array(change),
    fc.array(read, { maxLength: 3 }),
    change,
    (earlier, reads, last) => {
      const { readers, apply, counter, reader } = setUp()
      earlier.forEach(apply)
      const before = reads.map((one) => resultOf(readers.viewFor(reader), one))
      apply(last)
      const after = reads.map((one) => resultOf(readers.viewFor(undefined), one))
      return counter.wakeCount > 0 === !deepEqual(before, after)
    },
  )
  await t.resolves(fc.assert(property, { numRuns: runs(1000) }))
})

t.test('nothing wakes a reader that was cleared, or whose read asked for nothing', async (t) => {
  const { readers, apply, counter, reader } = setUp()
  const view = readers.viewFor(reader)
  view.list()
  view.get('a', 'x')
  view.byIndex('color', 'red')
  reader.clear()
  view.only(ignoreChanges).list()
  apply({ namespace: 'a', name: 'x', color: 'red', size: 'S', isDeleted: false })
  t.equal(counter.wakeCount, 0)
})
