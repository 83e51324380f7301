/** The audit must notice each way in which a server can misbehave. */
import t from 'tap'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import type { KubeObject } from '../../../lib/api/kind.ts'
import { anyKind } from '../../../lib/api/meta/kind-definition.ts'
import { serviceUnavailable } from '../../../lib/api/meta/status.ts'
import type { ResourceClient, WatchEvent } from '../../../lib/client/index.ts'
import { type ApiBackend, clientOfBackend } from '../../../lib/client/model/api-backend.ts'
import { emptyClient } from '../../../lib/client/model/discovery.ts'
import { ModelApi } from '../../../lib/client/model/model-api.ts'
import { ObjectLog } from '../../../lib/client/model/object-log.ts'
import { ModelSelection } from '../../../lib/client/model/read-model.ts'
import { Simulation } from '../../sim/run/simulation.ts'
import { Audit } from './audit.ts'

type Client = ResourceClient<KubeObject>

const mapOf = (name: string, value: string) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data: { value },
})

/** Creates `a`, changes it, and runs `act` against a server with the given defects. */
async function checkersOf(
  defectsOf: (api: ModelApi) => Partial<ApiBackend>,
  act: (client: Client, first: KubeObject) => Promise<unknown>,
) {
  const objects = new ObjectLog(() => 0)
  const api = new ModelApi(new Simulation(1n).outside, objects)
  const found: string[] = []
  const backend: ApiBackend = {
    get: async (collection, name) => api.get(collection, name),
    list: async (collection, options) => api.list(collection, options, objects.revision),
    watch: () => Promise.reject(new Error('unused')),
    write: async (write) => api.write(write),
  }
  const originOf = () => ({ author: 'user', process: 'user' })
  const audit = new Audit({ objects, violate: (checker) => found.push(checker), isClosed: () => true })
  const connect = (server: ApiBackend): Client =>
    audit
      .client(clientOfBackend(server, originOf, emptyClient), originOf)
      .resource(anyKind(configMaps), 'default')
  const first = await connect(backend).create(mapOf('a', '1'))
  await connect(backend).update(mapOf('a', '2'))
  await connect(backend).update(mapOf('a', '3'))
  await act(connect({ ...backend, ...defectsOf(api) }), first).catch(() => {})
  return [...new Set(found)]
}

function watching(change: (events: WatchEvent<KubeObject>[]) => WatchEvent<KubeObject>[]) {
  return checkersOf(
    ({ objects }) => ({
      watch: async (collection, options) => {
        const events = change([
          ...new ModelSelection(objects, collection, options).eventsAfter(Number(options.resourceVersion)),
        ])
        return { read: async () => events.shift(), cancel: () => {} }
      },
    }),
    async (client, { metadata: { resourceVersion } }) => {
      const stream = await client.watch({ resourceVersion })
      while (await stream.read());
    },
  )
}

t.test('a stale read is a violation, unless the request allows it', async (t) => {
  const stale = ({ objects }: ModelApi): Partial<ApiBackend> => ({
    get: async ({ kind }) => objects.get(kind, 'default/a', objects.revision - 1),
    list: async ({ kind }) => ({
      resourceVersion: String(objects.revision - 1),
      items: objects.list(kind, 'default', objects.revision - 1),
    }),
  })
  t.same(await checkersOf(stale, (client) => client.get('a')), ['API reads'])
  t.same(await checkersOf(stale, (client) => client.list()), ['API lists'])
  t.same(await checkersOf(stale, (client) => client.get('a', { resourceVersion: '0' })), [])
  t.same(await checkersOf(stale, (client) => client.list({ resourceVersion: '0' })), [])
})

t.test('a watch must deliver every change once, and no bookmark may pass one', async (t) => {
  const bookmark = { type: 'BOOKMARK', resourceVersion: '8', isInitialEventsEnd: false } as const
  t.same(await watching((events) => [...events, bookmark]), [])
  t.same(await watching((events) => events.slice(1)), ['API watches'])
  t.same(await watching((events) => [...events, ...events.slice(1)]), ['API watches'])
  t.same(await watching((events) => [...events.slice(0, 1), bookmark]), ['API watches'])
})

t.test('a write must obey its preconditions, and its response must be true', async (t) => {
  const update = (client: Client) => client.update(mapOf('a', '4'))
  const unconditional = (api: ModelApi): Partial<ApiBackend> => ({
    write: async (write) => api.write({ ...write, body: mapOf('a', '1') }),
  })
  const forgetful = (api: ModelApi): Partial<ApiBackend> => ({ write: async (write) => api.get(write, 'a') })
  const denying = (api: ModelApi): Partial<ApiBackend> => ({
    write: async (write) => {
      api.write(write)
      throw serviceUnavailable('nothing was written')
    },
  })
  t.same(await checkersOf(() => ({}), update), [])
  t.same(
    await checkersOf(
      () => ({}),
      (client, first) => client.update(first),
    ),
    [],
  )
  t.same(await checkersOf(unconditional, (client, first) => client.update(first)), ['API writes'])
  t.same(await checkersOf(forgetful, update), ['API writes'])
  t.same(await checkersOf(denying, update), ['API writes'])
})
