import t from 'tap'
import { kindCatalog } from '../../lib/api/catalog.ts'
import { resolveFeatures } from '../../lib/api/features.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { encode, jsonMediaType, protobufMediaType } from '../../lib/api/meta/codec.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { MediaType, Representation } from '../pipeline/negotiation.ts'
import { ServerWorld } from '../server.fixture.ts'
import { encodeForStore, StoredObject } from '../storage/stored-object.ts'
import { listResponse } from './encode-list.ts'

const listed = kindCatalog.filter(({ verbs }) => verbs.includes('list'))

function objectsOf(kind: Kind, count: number) {
  const type = { apiVersion: apiVersionOf(kind), kind: kind.kind }
  return Array.from(
    { length: count },
    (_, n) => new StoredObject(`/${n}`, n + 1, encodeForStore({ ...type, metadata: { name: `ä${n}` } })),
  )
}

/** Encodes a list, using a clock that advances by one millisecond per read. */
async function list(
  kind: Kind,
  mediaType: MediaType,
  objects: readonly StoredObject[],
  as: Representation['as'] = 'none',
  omitsItemTypes = false,
) {
  let nowMs = 0
  let pauses = 0
  const clock = {
    wallMs: () => 0,
    slowdown: () => 1,
    monotonicMs: () => nowMs++,
    setTimer: (_delayMs: number, callback: () => void) => {
      pauses += 1
      queueMicrotask(callback)
      return { cancel: () => {} }
    },
  }
  const representation = { mediaType, as, asVersion: 'v1' }
  const context = { kind, representation, query: new URLSearchParams(), nowMs: 0, omitsItemTypes }
  const { body } = await listResponse(clock, context, {
    objects,
    resourceVersion: '9',
    continueToken: 'c',
    remaining: 4,
  })
  if (typeof body !== 'object') throw new Error('no bytes')
  const chunks = 'read' in body ? [] : [body]
  if ('read' in body) for (let chunk = await body.read(); chunk; chunk = await body.read()) chunks.push(chunk)
  return {
    body: Buffer.concat(chunks),
    pauses,
    chunkBytesMax: Math.max(...chunks.map(({ length }) => length)),
  }
}

void t.test(
  'items can be listed without their type, whatever the order of their stored fields',
  async (t) => {
    const kind = defined(
      listed.find((each) => each.kind === 'Secret'),
      'Secret',
    )
    const foreign = Buffer.from('{"kind":"Secret","apiVersion":"v1","metadata":{"name":"b"}}')
    const objects = [...objectsOf(kind, 1), new StoredObject('/b', 2, foreign)]
    const { body } = await list(kind, jsonMediaType, objects, 'none', true)
    t.strictSame(JSON.parse(body.toString()).items, [
      { metadata: { name: 'ä0', resourceVersion: '1' } },
      { metadata: { name: 'b', resourceVersion: '2' } },
    ])
  },
)

void t.test("a built-in list's items have a type unless the cluster names a release", async (t) => {
  for (const [version, kind] of [
    [undefined, 'Namespace'],
    ['1.36', undefined],
  ] as const) {
    const world = new ServerWorld(1n)
    await world.start('a1', { features: resolveFeatures({ version }) })
    const item = (await world.call('GET', '/api/v1/namespaces')).json['items']?.['0']
    t.strictSame([item?.['metadata']?.['name'], item?.['kind']], ['default', kind])
    await world.close()
  }
})

void t.test('a protobuf list joined from its items equals the JSON list encoded as a whole', async (t) => {
  for (const kind of listed) {
    const objects = objectsOf(kind, 2).map(
      (one) => new StoredObject(one.key, one.revision, encodeForStore(one.object())),
    )
    const whole = encode(
      JSON.parse((await list(kind, jsonMediaType, objects)).body.toString()),
      protobufMediaType,
    )
    const first = await list(kind, protobufMediaType, objects)
    const again = await list(kind, protobufMediaType, objects)
    t.ok(first.body.equals(whole) && again.body.equals(whole), kind.kind)
  }
})

void t.test('encoding a long list yields to the event loop every 10 ms', async (t) => {
  const kind = defined(listed[0], 'a kind')
  for (const mediaType of [jsonMediaType, protobufMediaType] as const)
    t.equal((await list(kind, mediaType, objectsOf(kind, 100))).pauses, 10)
})

void t.test('tables and metadata lists are encoded in slices too', async (t) => {
  const kind = defined(listed[0], 'a kind')
  const objects = objectsOf(kind, 100)
  const table = await list(kind, jsonMediaType, objects, 'Table')
  t.match(JSON.parse(table.body.toString()), {
    kind: 'Table',
    metadata: { continue: 'c' },
    rows: { length: 100 },
  })
  const json = await list(kind, jsonMediaType, objects, 'PartialObjectMetadataList')
  const protobuf = await list(kind, protobufMediaType, objects, 'PartialObjectMetadataList')
  t.ok(protobuf.body.equals(encode(JSON.parse(json.body.toString()), protobufMediaType)))
  t.same([table.pauses, json.pauses, protobuf.pauses], [10, 10, 10])
})

void t.test('a YAML list joined from its batches equals the JSON list encoded as a whole', async (t) => {
  const kind = defined(
    listed.find((each) => each.kind === 'ConfigMap'),
    'the kind',
  )
  const objects = ['a\n\n', 'x'.repeat(300_000), 'items: []\n', 'yes', 'b\n\n'].map(
    (text, n) =>
      new StoredObject(
        `/${n}`,
        n + 1,
        encodeForStore({ apiVersion: 'v1', kind: kind.kind, metadata: { name: 'a' }, z: text }),
      ),
  )
  for (const as of ['none', 'Table', 'PartialObjectMetadataList'] as const) {
    const whole = encode(
      JSON.parse((await list(kind, jsonMediaType, objects, as)).body.toString()),
      'application/yaml',
    )
    t.ok((await list(kind, 'application/yaml', objects, as)).body.equals(whole), as)
  }
})

void t.test('a large list is streamed in small chunks, and fails if it cannot be read', async (t) => {
  const kind = defined(
    listed.find((each) => each.kind === 'ConfigMap'),
    'the kind',
  )
  const value = encodeForStore({
    apiVersion: 'v1',
    kind: kind.kind,
    metadata: { name: 'a' },
    data: { a: 'x'.repeat(1 << 20) },
  })
  const objects = Array.from({ length: 33 }, (_, n) => new StoredObject(`/${n}`, n + 1, value))
  const json = await list(kind, jsonMediaType, objects)
  const protobuf = await list(kind, protobufMediaType, objects)
  const parsed = JSON.parse(json.body.toString())
  t.equal(parsed.items.length, 33)
  t.ok(protobuf.body.equals(encode(parsed, protobufMediaType)))
  t.ok(Math.max(json.chunkBytesMax, protobuf.chunkBytesMax) < 2 << 20)
  const sealed = new StoredObject('/z', 1, Buffer.from('k8s:enc:aesgcm:v1:lost:…'))
  await t.rejects(list(kind, jsonMediaType, [...objects, sealed]), { code: 500 })
})
