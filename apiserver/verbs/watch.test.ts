import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../lib/platform/testing/runs.ts'
import { type Body, readWatchEvents, ServerWorld } from '../server.fixture.ts'

const path = '/api/v1/namespaces/default/configmaps'

interface Step {
  readonly name: string
  readonly color: string
  readonly remove: boolean
  readonly server: string
}

const step: fc.Arbitrary<Step> = fc.record({
  name: fc.constantFrom('a', 'b', 'c'),
  color: fc.constantFrom('red', 'blue'),
  remove: fc.boolean(),
  server: fc.constantFrom('a1', 'a2'),
})

async function twoServers(): Promise<ServerWorld> {
  const world = await new ServerWorld(3n).start('a1')
  return await world.start('a2')
}

/** Performs a step and returns the expected watch event, if any. */
async function act(world: ServerWorld, { name, color, remove, server }: Step): Promise<string | undefined> {
  const own = `${path}/${name}`
  if (remove) {
    const response = await world.call('DELETE', own, undefined, { server })
    return response.status === 200 ? `DELETED ${name}` : undefined
  }
  const object = {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name, labels: { color } },
    data: { color },
  }
  const created = await world.call('POST', path, object, { server })
  if (created.status === 201) return `ADDED ${name}`
  const before = await world.call('GET', own, undefined, { server })
  const after = await world.call('PUT', own, object, { server })
  const isSame = before.json['metadata']?.['resourceVersion'] === after.json['metadata']?.['resourceVersion']
  return isSame ? undefined : `MODIFIED ${name}`
}

const versionOf = (event: Body) => String(event['object']?.['metadata']?.['resourceVersion'])
const nameOf = (event: Body) => String(event['object']?.['metadata']?.['name'])

void t.test(
  'a client that resumes on different replicas receives every event once and in order',
  async (t) => {
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 1, maxLength: 14 }),
        fc.array(fc.record({ server: fc.constantFrom('a1', 'a2'), take: fc.integer({ min: 1, max: 4 }) }), {
          minLength: 1,
          maxLength: 4,
        }),
        async (steps, readers) => {
          const world = await twoServers()
          const list = await world.call('GET', path)
          let version = String(list.json['metadata']?.['resourceVersion'])
          const expected: string[] = []
          for (const one of steps) {
            const line = await act(world, one)
            if (line !== undefined) expected.push(line)
          }
          const received: string[] = []
          for (let turn = 0; received.length < expected.length; turn += 1) {
            const { server, take } = readers[turn % readers.length] ?? { server: 'a1', take: 1 }
            const body = await world.open('GET', `${path}?watch=true&resourceVersion=${version}`, { server })
            const wanted = Math.min(take, expected.length - received.length)
            const events = (await readWatchEvents(world, body, wanted)).slice(0, wanted)
            body.cancel()
            for (const event of events) {
              received.push(`${String(event['type'])} ${nameOf(event)}`)
              version = versionOf(event)
            }
          }
          t.same(received, expected)
          await world.close()
        },
      ),
      { numRuns: runs(8) },
    )
  },
)

void t.test('replaying a filtered watch yields the same state as a filtered list', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 14 }), async (steps) => {
      const world = await twoServers()
      const query = 'labelSelector=color%3Dred'
      const list = await world.call('GET', `${path}?${query}`)
      const version = String(list.json['metadata']?.['resourceVersion'])
      const url = `${path}?${query}&watch=true&resourceVersion=${version}&timeoutSeconds=2&allowWatchBookmarks=true`
      for (const one of steps) await act(world, one)
      const body = await world.open('GET', url, { server: 'a2' })
      const events = await readWatchEvents(world, body, 1_000)
      const model = new Map<string, string>()
      for (const event of events) {
        const type = String(event['type'])
        if (type === 'DELETED') model.delete(nameOf(event))
        else if (type !== 'BOOKMARK') model.set(nameOf(event), versionOf(event))
      }
      const shown = await world.call('GET', `${path}?${query}`)
      const found = Object.values(shown.json['items'] ?? {}).map((item) => [
        String(item['metadata']?.['name']),
        String(item['metadata']?.['resourceVersion']),
      ])
      t.same(
        [...model].sort(([a], [b]) => (a < b ? -1 : 1)),
        found,
      )
      t.equal(events.at(-1)?.['type'], 'BOOKMARK', 'the final event reports the revision reached')
      await world.close()
    }),
    { numRuns: runs(8) },
  )
})

void t.test('a pod is seen terminating before it is removed, even without a grace period', async (t) => {
  const world = await twoServers()
  const pods = '/api/v1/namespaces/default/pods'
  await world.call('POST', '/api/v1/namespaces/default/serviceaccounts', { metadata: { name: 'default' } })
  const cases = [
    { nodeName: undefined, deletes: [''], events: ['MODIFIED 0', 'DELETED 0'] },
    {
      nodeName: 'n1',
      deletes: ['', '?gracePeriodSeconds=0'],
      events: ['MODIFIED 30', 'MODIFIED 0', 'DELETED 0'],
    },
  ]
  for (const { nodeName, deletes, events } of cases) {
    const spec = { nodeName, containers: [{ name: 'c', image: 'i' }] }
    const { json } = await world.call('POST', pods, { metadata: { name: 'p' }, spec })
    const watch = await world.open('GET', `${pods}?watch=1&resourceVersion=${versionOf({ object: json })}`)
    for (const query of deletes) t.equal((await world.call('DELETE', `${pods}/p${query}`)).status, 200)
    const seen = await readWatchEvents(world, watch, events.length)
    t.same(
      seen.map(
        (event) => `${event['type']} ${event['object']?.['metadata']?.['deletionGracePeriodSeconds']}`,
      ),
      events,
    )
    watch.cancel()
  }
  await world.close()
})

void t.test('a watch of a Table has column definitions in its first event, and null after it', async (t) => {
  const world = await twoServers()
  for (const name of ['a', 'b']) await act(world, { name, color: 'red', remove: false, server: 'a1' })
  const headers = { accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' }
  const events = await readWatchEvents(world, await world.open('GET', `${path}?watch=true`, { headers }), 2)
  t.equal(events[0]?.['object']?.['columnDefinitions']?.['0']?.['name'], 'Name')
  t.equal(events[1]?.['object']?.['columnDefinitions'], null)
  await world.close()
})
