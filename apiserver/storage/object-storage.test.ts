import t from 'tap'
import type { Clock } from '../../lib/platform/clock.ts'
import { ClusterFixture } from '../../store/cluster.fixture.ts'
import { MemoryStore } from '../memory-store.fixture.ts'
import { decodeContinue, encodeContinue } from './continue-token.ts'
import { storageConformance } from './storage.conformance.ts'
import { encodeForStore, StoredObject } from './stored-object.ts'

const key = '/registry/pods/default/a'
/** A frozen clock whose sleeps return immediately. */
const clock: Clock = {
  wallMs: () => 0,
  slowdown: () => 1,
  monotonicMs: () => 0,
  setTimer: (_delayMs, callback) => {
    const soon = async () => {
      await Promise.resolve()
      callback()
    }
    void soon()
    return { cancel: () => {} }
  },
}
const bytes = (text: string) => new TextEncoder().encode(text)

storageConformance('a store in memory', async () => {
  const client = new MemoryStore()
  return {
    client,
    clock,
    prefix: '/registry/things/',
    settle: (promise) => promise,
    close: () => client.close(),
  }
})

let seed = 1n
storageConformance('the native client', async () => {
  seed += 1n
  const cluster = new ClusterFixture({ seed })
  await cluster.start()
  const client = cluster.client()
  const { platform } = cluster.world.startProcess({ name: 'test', machine: cluster.world.machine('test') })
  return {
    client,
    clock: platform.clock,
    prefix: '/registry/things/',
    settle: (promise) => cluster.settle(promise),
    close: () => cluster.settle(client.close()),
  }
})

void t.test('splicing the resourceVersion is equivalent to decoding and re-encoding', (t) => {
  const object = {
    kind: 'Pod',
    apiVersion: 'v1',
    metadata: { name: 'a', resourceVersion: '3', labels: { '"metadata":{': '}' } },
    spec: { text: 'ü"\\' },
  }
  const stored = new StoredObject(key, 42, encodeForStore(object))
  const text = new TextDecoder().decode(Buffer.concat(stored.json()))
  t.same(JSON.parse(text), { ...object, metadata: { ...object.metadata, resourceVersion: '42' } })
  t.equal(stored.apiVersion, 'v1')
  const foreign = new StoredObject(key, 7, bytes('{"metadata":{},"kind":"Pod","apiVersion":"v1"}'))
  t.equal(JSON.parse(new TextDecoder().decode(Buffer.concat(foreign.json()))).metadata.resourceVersion, '7')
  t.equal(foreign.apiVersion, 'v1')
  t.end()
})

void t.test('continue tokens round-trip, and malformed ones are rejected', (t) => {
  const token = { revision: 12, start: 'default/a\0' }
  t.same(decodeContinue(encodeContinue(token)), token)
  for (const text of [
    '',
    'x',
    encodeContinue({ revision: 1, start: '/etc' }),
    encodeContinue({ revision: 1, start: 'a/../b' }),
  ])
    t.equal(decodeContinue(text), undefined)
  t.end()
})
