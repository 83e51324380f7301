import t from 'tap'
import { protobufMediaType } from '../../lib/api/meta/codec.ts'
import { fieldOf, trusted } from '../../lib/api/meta/json.ts'
import { bytes, text } from '../../lib/platform/encoding/protobuf/field.ts'
import { decodeSparseMessage, type MessageTable, one } from '../../lib/platform/encoding/protobuf/sparse.ts'
import { testDefinition } from '../custom-resources/definitions.fixture.ts'
import { readBody } from '../pipeline/read-body.ts'
import { readWatchEvents, ServerWorld } from '../server.fixture.ts'
import { parseObject } from '../storage/parse.ts'

const path = '/api/v1/namespaces/default/configmaps'
const asClientGo = { headers: { accept: `${protobufMediaType}, application/json` } }
const watchEvent: MessageTable = {
  type: text(1),
  object: one(2, { raw: bytes(1) }),
}

function started(): Promise<ServerWorld> {
  return new ServerWorld(3n).start()
}

void t.test('protobuf and JSON watchers each receive an event in their own encoding', async (t) => {
  const world = await started()
  const binary = await world.open('GET', `${path}?watch=1&timeoutSeconds=1&allowWatchBookmarks=1`, asClientGo)
  const text = await world.open('GET', `${path}?watch=1`)
  await world.call('POST', path, { metadata: { name: 'a' }, data: { b: 'c' } })
  const added = {
    type: 'ADDED',
    object: { kind: 'ConfigMap', metadata: { resourceVersion: /^\d+$/ }, data: { b: 'c' } },
  }
  t.match(await readWatchEvents(world, text, 1), [added])
  const events: object[] = []
  for (let rest = Buffer.from(await world.settle(readBody(binary))); rest.length > 0;) {
    const end = 4 + rest.readUInt32BE()
    const { type, object } = decodeSparseMessage(watchEvent, rest.subarray(4, end))
    events.push({ type, object: parseObject(trusted(fieldOf(object, 'raw'))) })
    rest = rest.subarray(end)
  }
  t.match(events, [added, { type: 'BOOKMARK' }])
  await world.close()
})

void t.test('custom resources fall back from protobuf to the next accepted media type', async (t) => {
  const world = await started()
  await world.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', testDefinition())
  await world.world.run(500)
  for (const query of ['', '?watch=1&timeoutSeconds=1'])
    t.match(await world.call('GET', `/apis/example.test/v1/widgets${query}`, undefined, asClientGo), {
      status: 200,
      headers: { 'content-type': 'application/json' },
    })
  await world.close()
})
