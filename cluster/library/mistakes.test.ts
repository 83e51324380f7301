/** What users do by mistake either heals or is explained. */
import t from 'tap'
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'

const cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 1 })
t.teardown(() => cluster.close())
const { client } = cluster
const configMaps = client.resource(resources.configMaps, 'default')
const create = (name: string, ownerReferences: readonly OwnerReference[] = []) =>
  configMaps.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, ownerReferences } })
const warningOf = (name: string) =>
  cluster.waitFor(`a warning about ${name}`, async () =>
    (await client.resource(resources.events).list()).items.find(
      ({ involvedObject, type }) => involvedObject.name === name && type === 'Warning',
    ),
  )

void t.test('an owner of a kind that cannot be read is reported on the dependent', async (t) => {
  for (const kind of ['Configmap', 'Binding']) {
    const name = kind.toLowerCase()
    await create(name, [{ apiVersion: 'v1', kind, name: 'owner', uid: `uid-${name}` }])
    t.match(await warningOf(name), { reason: 'OwnerRefUnknownKind', message: `the kind ${kind},` })
  }
})

void t.test('an object that owns itself can be deleted in the foreground', async (t) => {
  const { uid } = (await create('self')).metadata
  const ownerReferences = [
    { apiVersion: 'v1', kind: 'ConfigMap', name: 'self', uid, blockOwnerDeletion: true },
  ]
  await configMaps.patch('self', { metadata: { ownerReferences } }, { type: 'merge' })
  await configMaps.delete('self', { propagationPolicy: 'Foreground' })
  await t.resolves(
    cluster.waitFor('it to go', async () =>
      (await configMaps.list()).items.every(({ metadata }) => metadata.uid !== uid),
    ),
  )
})

void t.test("the kubernetes Service and the namespace of the nodes' Leases come back", async (t) => {
  const services = client.resource(resources.services, 'default')
  const leases = client.resource(resources.leases, 'kube-node-lease')
  const service = await services.get('kubernetes')
  const lease = await leases.get('n1')
  await services.delete('kubernetes')
  await client.resource(resources.namespaces).delete('kube-node-lease')
  await cluster.waitFor('a new Lease', async () =>
    (await leases.list()).items.some(({ metadata }) => metadata.uid !== lease.metadata.uid),
  )
  const { spec } = await cluster.waitFor('a new Service', async () => (await services.list()).items[0])
  t.equal(spec?.clusterIP, service.spec?.clusterIP)
})

void t.test(
  'the largest object that is accepted can be deleted, although that makes it larger',
  async (t) => {
    const revisions = cluster.client.resource(controllerRevisions, 'default')
    const create = (size: number) =>
      revisions.create({
        apiVersion: 'apps/v1',
        kind: 'ControllerRevision',
        metadata: { name: `size-${size}`, finalizers: ['example.com/hold'] },
        revision: 1,
        data: { text: 'x'.repeat(size) },
      })
    let accepted = 1536 * 1024 - 8192
    let refused = 1536 * 1024
    while (refused - accepted > 16) {
      const size = (accepted + refused) / 2
      if (
        await create(size).catch((error: unknown) => {
          t.match(error, { code: 413 })
        })
      )
        accepted = size
      else refused = size
    }
    const name = `size-${accepted}`
    await revisions.delete(name)
    await revisions.patch(name, { metadata: { finalizers: null } }, { type: 'merge' })
    await t.rejects(revisions.get(name), { code: 404 })
  },
)
