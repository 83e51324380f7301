/**
 * Holds the model API's failures to the real apiserver's, in both directions. One client probes each under
 * faults, and sorts the responses into classes. The audit checks that each response is allowed at all.
 */
import t from 'tap'
import { configMaps } from '../../../../lib/api/core/config-map.ts'
import { ApiError } from '../../../../lib/api/meta/status.ts'
import type { ComponentClient } from '../../../../lib/client/index.ts'
import { clientOfBackend } from '../../../../lib/client/model/api-backend.ts'
import { emptyClient } from '../../../../lib/client/model/discovery.ts'
import { ModelApi } from '../../../../lib/client/model/model-api.ts'
import { ObjectLog } from '../../../../lib/client/model/object-log.ts'
import { pick } from '../../../../lib/platform/random.ts'
import { auditOf, userClients } from '../api/apiservers.ts'
import { assemble } from '../api/layer.ts'
import { ModelLink } from '../../run/model-link.ts'
import { planeNames } from '../../scenarios/scenario.ts'
import { Simulation } from '../../run/simulation.ts'
import { modelBackend } from './model-client.ts'

t.setTimeout(300_000)

const faultsEndMs = 40_000
const rates = { lose: 8, hold: 8, lag: 30, expire: 8, refuse: 8 }

function clientsOf(
  server: 'model' | 'real',
  simulation: Simulation,
  objects: ObjectLog,
): readonly ComponentClient[] {
  const { world, outside } = simulation
  const { store, faults } = assemble(simulation, { hasProgress: true, rates, faultsEndMs })
  const audit = auditOf(simulation, objects)
  if (server === 'real') {
    store.listeners.add(({ event }) => objects.recordKey(event.kv, event.type === 'delete'))
    for (const slot of simulation.slots.values()) slot.start()
    return userClients(simulation, audit, (backend) => backend)
  }
  const process = world.startProcess({ name: 'user', machine: world.machine('user') })
  const link = new ModelLink(simulation, faults, process, 'a1')
  const backend = modelBackend(new ModelApi(outside, objects), link, { isClosed: false })
  const originOf = () => ({ author: 'user', process: 'user' })
  return [audit.client(clientOfBackend(backend, originOf, emptyClient), originOf, (audited) => audited)]
}

/** Clients treat a refusal, an expiry and an unknown outcome differently, whatever the code. */
function classOf(error: unknown): string {
  if (!(error instanceof ApiError)) return 'no response'
  if (error.code === 429 || error.code === 503) return 'refused'
  return error.code >= 500 ? 'server error' : String(error.code)
}

async function probe(server: 'model' | 'real', seed: bigint, classes: Set<string>) {
  const simulation = new Simulation(seed)
  const { world } = simulation
  const objects = new ObjectLog(() => world.nowMs)
  const clients = clientsOf(server, simulation, objects)
  const random = world.random.fork('probe')
  const maps = () => pick(random, clients).resource(configMaps, 'default')
  const versionOf = (object?: { metadata: { resourceVersion?: string } }) =>
    Number(object?.metadata.resourceVersion ?? 0)
  const newest = () => versionOf(objects.get(configMaps, 'default/a'))
  const note = (request: string, outcome: Promise<string>) =>
    outcome.catch(classOf).then((result) => {
      classes.add(`${request}: ${result}`)
    })
  const writes: (readonly [name: string, outcome: string])[] = []
  const versions = { consistent: undefined, cached: '0' }
  // The model also deletes objects that are in use, as another client may.
  const create = () => maps().create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' } })
  const steps = [
    () =>
      maps()
        .patch('a', { data: { at: String(world.nowMs) } }, { type: 'merge' })
        .catch(create)
        .catch(() => {}),
    async () => {
      // An apiserver that is often killed reaches none of its own timeouts.
      if (server === 'model' || seed % 2n === 0n) return
      await simulation.sleep(1000 + random.int(2000))
      const restart = simulation.slots.get(pick(random, planeNames.apiservers))?.takeDown('kill')
      await simulation.sleep(200)
      restart?.()
    },
    async () => {
      const name = `map-${random.int(2 ** 30)}`
      const created = maps().create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })
      writes.push([name, await created.then(() => 'succeeded', classOf)])
    },
    ...Object.entries(versions).flatMap(([mode, resourceVersion]) => {
      const ageOf = (floor: number) => (found?: Parameters<typeof versionOf>[0]) =>
        found && versionOf(found) < floor ? 'stale' : 'current'
      const list = () =>
        maps()
          .list({ resourceVersion, fieldSelector: 'metadata.name=a' })
          .then(({ items }) => items[0])
      const get = () =>
        maps()
          .get('a', { resourceVersion })
          .catch((error: unknown) => (classOf(error) === '404' ? undefined : Promise.reject(error)))
      return [get, list].map((read) => () => note(`${mode} ${read.name}`, read().then(ageOf(newest()))))
    }),
    async () => {
      const resourceVersion = String(Math.max(1, newest() - random.int(2) * 30))
      const readAll = async () => {
        const watch = await maps().watch({ resourceVersion, timeoutSeconds: 2, allowWatchBookmarks: true })
        for (let event = await watch.read(); event; event = await watch.read())
          if (event.type === 'BOOKMARK') classes.add('watch: bookmark')
        return 'ended'
      }
      await note('watch', readAll())
    },
  ]
  const main = async () => {
    await simulation.sleep(450)
    await create()
    const repeat = async (step: () => Promise<unknown>) => {
      for (; world.nowMs < faultsEndMs; await simulation.sleep(100)) await step()
    }
    await Promise.all(steps.map(repeat))
    // A write that was held back has arrived by then.
    await simulation.sleep(30_000)
  }
  await simulation.run(main(), {})
  for (const [name, outcome] of writes)
    classes.add(
      `write: ${outcome}, ${objects.get(configMaps, `default/${name}`) ? 'applied' : 'not applied'}`,
    )
  return simulation.violations
}

t.test('the model and the real apiserver fail in the same ways', async (t) => {
  const model = new Set<string>()
  const real = new Set<string>()
  for (const seed of [1n, 2n, 3n, 4n]) {
    t.same(await probe('model', seed, model), [])
    t.same(await probe('real', seed, real), [])
  }
  t.same(
    [...real].filter((one) => !model.has(one)),
    [],
    'the model is never kinder',
  )
  // Flow control can refuse, and the deadline end, any request. This probe does not overload the apiserver.
  t.same(
    [...model].filter((one) => !real.has(one) && !/: (refused|server error)$/.test(one)),
    [],
    'and has no other failures',
  )
})
