/** Per-client faults, controllers and invariants, which must work in every isolation. */
import type { Test } from 'tap'
import { type Cluster, resources } from '../../../cli/exports/index.ts'

const secret = (name: string) => ({ apiVersion: 'v1', kind: 'Secret', metadata: { name } }) as const

export async function clientFaultConformance(t: Test, cluster: Cluster): Promise<void> {
  const direct = cluster.client.resource(resources.secrets, 'default')
  const { client, faults, requests } = await cluster.connect()
  const secrets = client.resource(resources.secrets, 'default')
  const counts = new Set<number>()
  await cluster.invariant('counts Secrets', (state) => {
    counts.add(state.list('Secret', 'default').length)
  })

  faults.loseResponse({ verb: 'create' })
  const first = await direct.create(secret('first'))
  await t.rejects(secrets.create(secret('lost')), { code: 504 })
  t.match(requests, [{ verb: 'create', name: 'lost', status: 504 }])
  const conflict = faults.conflict()
  await t.rejects(secrets.update(await direct.get('lost')), { code: 409 })
  t.ok(conflict.hasFired)

  faults.staleCache(first.metadata.resourceVersion ?? '')
  t.equal((await secrets.list({ resourceVersion: '0' })).items.length, 1)
  const { items, resourceVersion } = await secrets.list()
  t.equal(items.length, 2, 'a consistent list is never stale')
  faults.heal()

  const watch = await secrets.watch({ resourceVersion })
  const hide = async (name: string) => {
    const delay = faults.delayWatch('secrets')
    await direct.create(secret(name))
    await cluster.waitFor('an event to be held back', () => delay.hasFired)
  }
  await hide('late')
  faults.heal()
  t.match(await watch.read(), { object: secret('late') })
  await hide('missed')
  faults.expireWatch('secrets')
  await t.rejects(watch.read(), { code: 410 })
  await t.rejects((await secrets.watch({ resourceVersion })).read(), { code: 410 })

  const restricted = await cluster.connect({ serviceAccount: 'default' })
  await t.rejects(
    restricted.client.resource(resources.secrets).list(),
    /system:serviceaccount:default:default/,
  )

  let starts = 0
  const controller = await cluster.runController('operator', async ({ client, log }) => {
    starts += 1
    const name = `start-${starts}`
    await client
      .resource(resources.secrets, 'default')
      .create(secret(name))
      .finally(() => log(name))
  })
  await cluster.waitFor('the controller', () => controller.output.length === 1)
  await cluster.faults.kill('operator')
  t.same((await cluster.status()).at(-1), { name: 'operator', state: 'down' })
  controller.faults.crashAfter()
  await cluster.faults.start('operator')
  await cluster.waitFor('the restart', () => controller.output.length === 2 && counts.has(7))
  t.same(controller.output, ['start-1', 'start-3'], 'a killed controller does not continue')
  t.same([...counts], [0, 1, 2, 3, 4, 5, 6, 7], 'an invariant sees every state')
}
