import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../../platform/testing/runs.ts'
import { deepClone, deepEqual, deepFreeze, isObject } from '../json.ts'
import { definitionArbitrary } from '../../testing/schema-arbitrary.ts'
import { type Definition, schemaDefinitionOf } from '../schema.ts'
import { ApiError } from '../status.ts'
import { applyJsonPatch, jsonPatchOperationsMax } from './json-patch.ts'
import { applyMergePatch, createMergePatch } from './merge-patch.ts'
import { applyStrategicMergePatch } from './strategic-merge-patch.ts'

const deployment = schemaDefinitionOf('io.k8s.api.apps.v1.Deployment')
const podDefinition = schemaDefinitionOf('io.k8s.api.core.v1.Pod')

function codeOf(run: () => unknown): number {
  try {
    run()
  } catch (error) {
    if (error instanceof ApiError) return error.code
    throw error
  }
  return 0
}

void t.test('a JSON patch follows RFC 6902 and does not mutate its input', (t) => {
  const document = deepFreeze({ a: { b: [1, 2] }, c: 'x' })
  const patch = [
    { op: 'test', path: '/c', value: 'x' },
    { op: 'add', path: '/a/b/-', value: 3 },
    { op: 'replace', path: '/c', value: null },
    { op: 'move', from: '/a/b/0', path: '/d' },
    { op: 'copy', from: '/d', path: '/e~1f' },
  ]
  t.strictSame(applyJsonPatch<unknown>(document, patch), { a: { b: [2, 3] }, c: null, d: 1, 'e/f': 1 })
  t.strictSame(applyJsonPatch<unknown>({ a: 1 }, [{ op: 'replace', path: '', value: { b: 2 } }]), { b: 2 })
  t.end()
})

void t.test('a failed JSON patch returns the appropriate status code', (t) => {
  const apply = (patch: unknown) => () => applyJsonPatch({ a: [1] }, patch)
  t.equal(codeOf(apply([{ op: 'test', path: '/a', value: 2 }])), 422)
  t.equal(codeOf(apply([{ op: 'remove', path: '/b' }])), 422)
  t.equal(codeOf(apply([{ op: 'add', path: '/a/5', value: 1 }])), 422)
  t.equal(codeOf(apply([{ op: 'jump', path: '/a' }])), 400)
  t.equal(codeOf(apply([{ op: 'add', path: 'a', value: 1 }])), 400)
  t.equal(codeOf(apply({})), 400)
  const many = Array.from({ length: jsonPatchOperationsMax + 1 }, () => ({
    op: 'test',
    path: '/a',
    value: [1],
  }))
  t.equal(codeOf(apply(many)), 413)
  t.end()
})

void t.test('a JSON patch grows a document by 3 MiB at most, however few operations it has', (t) => {
  const doubling = Array.from({ length: 25 }, (_, at) => ({
    op: 'copy',
    from: '/data',
    path: `/data/z${at}`,
  }))
  const document = { data: { a: 'x'.repeat(100) } }
  t.equal(
    codeOf(() => applyJsonPatch(document, doubling)),
    422,
  )
  t.equal(Object.keys(applyJsonPatch<{ data: object }>(document, doubling.slice(0, 14)).data).length, 15)
  t.end()
})

void t.test('a JSON patch cannot reach inherited properties', (t) => {
  const apply = (patch: unknown) => () => applyJsonPatch({ a: [1, 2] }, patch)
  for (const path of ['/__proto__/x', '/constructor/prototype/x', '/a/length', '/a/1x'])
    t.equal(codeOf(apply([{ op: 'replace', path, value: 1 }])), 422, path)
  t.strictSame(
    applyJsonPatch<unknown>({}, [{ op: 'add', path: '/__proto__', value: 1 }]),
    JSON.parse('{"__proto__":1}'),
  )
  t.equal(codeOf(apply([{ op: 'move', from: '/a', path: '/a/0' }])), 422)
  t.strictSame(
    apply([
      { op: 'remove', path: '/a/-1' },
      { op: 'add', path: '/a/-1', value: 3 },
    ])(),
    { a: [1, 3] },
  )
  t.strictSame(apply([{ op: 'test', path: '/b', value: null }])(), { a: [1, 2] })
  t.end()
})

/** A direct implementation of the pseudocode in RFC 7386. */
function mergeByDefinition(target: unknown, patch: unknown): unknown {
  if (!isObject(patch)) return patch
  const result: Record<string, unknown> = isObject(target) ? { ...target } : {}
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) delete result[name]
    else result[name] = mergeByDefinition(result[name], value)
  }
  return result
}

const json = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(null, 1, 'x', true),
    fc.array(fc.integer(), { maxLength: 2 }),
    tie('object'),
  ),
  object: fc.dictionary(fc.constantFrom('a', 'b', 'c', 'd'), tie('value'), { maxKeys: 3 }),
})).object

function hasNull(value: unknown): boolean {
  return value === null || (isObject(value) && Object.values(value).some(hasNull))
}

void t.test('a merge patch follows RFC 7386', async (t) => {
  await fc.assert(
    fc.property(json, json, (document, patch) => {
      const frozen = deepFreeze(deepClone(document))
      return deepEqual(applyMergePatch<unknown>(frozen, patch), mergeByDefinition(document, patch))
    }),
    { numRuns: runs(100) },
  )
  t.pass('the property holds')
})

void t.test('applying a generated merge patch yields the target document', async (t) => {
  await fc.assert(
    fc.property(json, json, (a, b) => {
      if (!isObject(a) || !isObject(b) || hasNull(b) || hasNull(a)) return true
      return deepEqual(applyMergePatch<unknown>(a, createMergePatch(a, b)), b)
    }),
    { numRuns: runs(100) },
  )
  t.pass('the property holds')
})

const containers = [
  {
    name: 'a',
    image: 'a:1',
    env: [
      { name: 'X', value: '1' },
      { name: 'Y', value: '2' },
    ],
  },
  { name: 'b', image: 'b:1', ports: [{ containerPort: 80, protocol: 'TCP' }] },
]
const live = deepFreeze({
  metadata: { labels: { a: '1', b: '2' }, finalizers: ['x', 'y'] },
  spec: {
    strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 1 } },
    template: { spec: { containers, volumes: [{ name: 'v', emptyDir: {} }], tolerations: [{ key: 'a' }] } },
  },
})
const smp = (patch: unknown) => applyStrategicMergePatch<unknown>(live, patch, deployment)
const inPod = (spec: unknown) => ({ spec: { template: { spec } } })

void t.test('a strategic merge patch merges lists by their key and replaces the others', (t) => {
  t.match(
    smp(inPod({ containers: [{ name: 'b', image: 'b:2' }], tolerations: [{ key: 'z' }] })),
    inPod({
      containers: [containers[0], { name: 'b', image: 'b:2', ports: [{ containerPort: 80 }] }],
      tolerations: [{ key: 'z' }],
    }),
  )
  t.match(
    smp(inPod({ containers: [{ name: 'a', env: [{ name: 'Y', value: '9' }] }] })),
    inPod({
      containers: [
        {
          name: 'a',
          env: [
            { name: 'X', value: '1' },
            { name: 'Y', value: '9' },
          ],
        },
        { name: 'b' },
      ],
    }),
  )
  t.match(smp({ metadata: { labels: { a: null, c: '3' }, finalizers: ['z'] } }), {
    metadata: { labels: { b: '2', c: '3' }, finalizers: ['z', 'x', 'y'] },
  })
  t.end()
})

void t.test('a new item comes first, as upstream', (t) => {
  const patched = smp(inPod({ containers: [{ name: 'new', image: 'n:1' }] }))
  t.match(patched, inPod({ containers: [{ name: 'new' }, { name: 'a' }, { name: 'b' }] }))
  t.end()
})

void t.test('directives delete, replace, retain and order', (t) => {
  t.strictSame(smp(inPod({ containers: [{ $patch: 'delete', name: 'a' }] })), {
    ...live,
    spec: { ...live.spec, template: { spec: { ...live.spec.template.spec, containers: [containers[1]] } } },
  })
  t.match(
    smp(inPod({ containers: [{ $patch: 'replace' }, { name: 'only', image: 'o' }] })),
    inPod({ containers: [{ name: 'only', image: 'o' }] }),
  )
  t.strictSame(smp({ metadata: { $patch: 'replace', labels: { z: '1' } } }), {
    ...live,
    metadata: { labels: { z: '1' } },
  })
  t.strictSame(smp({ spec: { strategy: { $retainKeys: ['type'], type: 'Recreate' } } }), {
    ...live,
    spec: { ...live.spec, strategy: { type: 'Recreate' } },
  })
  t.match(smp({ metadata: { '$deleteFromPrimitiveList/finalizers': ['x'] } }), {
    metadata: { finalizers: ['y'] },
  })
  t.match(
    smp(
      inPod({
        '$setElementOrder/containers': [{ name: 'b' }, { name: 'a' }],
        containers: [{ name: 'a', image: 'a:2' }],
      }),
    ),
    inPod({ containers: [{ name: 'b' }, { name: 'a', image: 'a:2' }] }),
  )
  t.match(
    smp(inPod({ '$setElementOrder/containers': [{ name: 'b' }, { name: 'a' }] })),
    inPod({ containers: [{ name: 'b' }, { name: 'a' }] }),
  )
  t.match(
    smp(
      inPod({
        '$setElementOrder/containers': [{ name: 'c' }, { name: 'a' }, { name: 'b' }],
        containers: [{ name: 'c', image: 'c' }],
      }),
    ),
    inPod({ containers: [{ name: 'c' }, { name: 'a' }, { name: 'b' }] }),
  )
  t.end()
})

void t.test('an invalid patch is rejected', (t) => {
  t.equal(
    codeOf(() => smp(inPod({ containers: [{ image: 'nameless' }] }))),
    400,
  )
  t.equal(
    codeOf(() => smp({ metadata: { $patch: 'explode' } })),
    400,
  )
  t.equal(
    codeOf(() => smp({ spec: { strategy: { $retainKeys: ['type'], rollingUpdate: {} } } })),
    400,
  )
  t.equal(
    codeOf(() => smp('text')),
    400,
  )
  t.end()
})

const volume = fc.record({
  name: fc.constantFrom('v', 'w', 'x'),
  emptyDir: fc.constantFrom({}, { medium: 'Memory' }),
})
const container = fc.record(
  {
    name: fc.constantFrom('a', 'b', 'c'),
    image: fc.constantFrom('i:1', 'i:2'),
    env: fc.uniqueArray(fc.record({ name: fc.constantFrom('X', 'Y'), value: fc.constantFrom('1', '2') }), {
      selector: (e) => e.name,
    }),
  },
  { requiredKeys: ['name'] },
)
const podPatch = fc.record(
  {
    metadata: fc.record({
      labels: fc.dictionary(fc.constantFrom('a', 'b'), fc.constantFrom('1', '2', null)),
    }),
    spec: fc.record(
      {
        nodeName: fc.constantFrom('n1', null),
        containers: fc.uniqueArray(container, { selector: (c) => c.name }),
        volumes: fc.uniqueArray(volume, { selector: (v) => v.name }),
      },
      { requiredKeys: [] },
    ),
  },
  { requiredKeys: [] },
)

void t.test('a strategic merge patch is idempotent', async (t) => {
  await fc.assert(
    fc.property(podPatch, podPatch, (base, patch) => {
      const pod = applyStrategicMergePatch<unknown>({}, base, podDefinition)
      const once = applyStrategicMergePatch(deepFreeze(deepClone(pod)), patch, podDefinition)
      return deepEqual(applyStrategicMergePatch(once, patch, podDefinition), once)
    }),
    { numRuns: runs(100) },
  )
  t.pass('the property holds')
})

function hasRepeatedMergeKey(value: unknown, definition: Definition): boolean {
  if (!isObject(value)) return false
  return [...definition.fields.values()].some(({ name, type, mergeKey, patchStrategies }) => {
    const items: readonly unknown[] = [value[name] ?? []].flat()
    // In a merged list of scalars, each item is its own key.
    const keyOf = (item: unknown) => (mergeKey !== undefined && isObject(item) ? item[mergeKey] : item)
    const keys = patchStrategies.includes('merge') ? items.map(keyOf) : []
    if (new Set(keys).size < keys.length) return true
    const itemType = type.kind === 'list' ? type.item : type
    return (
      itemType.kind === 'struct' &&
      items.some((item) => hasRepeatedMergeKey(item, schemaDefinitionOf(itemType.name)))
    )
  })
}

for (const name of ['apps.v1.Deployment', 'core.v1.Service', 'core.v1.Node', 'core.v1.Pod']) {
  void t.test(`merging any two ${name} objects is idempotent`, async (t) => {
    const definition = schemaDefinitionOf(`io.k8s.api.${name}`)
    const any = definitionArbitrary(definition)
    const property = fc.property(any, any, (object, patch) => {
      // As in Kubernetes, items that share a merge key are copied into an absent list but merged into a
      // present one.
      fc.pre(!hasRepeatedMergeKey(patch, definition))
      try {
        const live = applyStrategicMergePatch<unknown>({}, object, definition)
        const once = applyStrategicMergePatch(deepFreeze(deepClone(live)), patch, definition)
        return deepEqual(applyStrategicMergePatch(once, patch, definition), once)
      } catch (error) {
        // Items without their merge key are refused.
        return error instanceof ApiError && error.code === 400
      }
    })
    await t.resolves(fc.assert(property, { numRuns: runs(200) }))
  })
}
