import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'

const group = 'rbac.authorization.k8s.io'
const core = '/api/v1/namespaces/default'
const leases = '/apis/coordination.k8s.io/v1/namespaces/default/leases'
const robot = { user: 'robot' }
const apply = { ...robot, headers: { 'content-type': 'application/apply-patch+yaml' } }

/** A cluster where `robot` has one role in `default`. */
async function withRobot(rule: object): Promise<ServerWorld> {
  const world = await new ServerWorld(22n).start()
  const path = `/apis/${group}/v1/namespaces/default`
  const of = (kind: string, more: object) => ({
    apiVersion: `${group}/v1`,
    kind,
    metadata: { name: 'robot' },
    ...more,
  })
  await world.call('POST', `${path}/roles`, of('Role', { rules: [rule] }))
  const roleRef = { apiGroup: group, kind: 'Role', name: 'robot' }
  const subjects = [{ kind: 'User', apiGroup: group, name: 'robot' }]
  await world.call('POST', `${path}/rolebindings`, of('RoleBinding', { roleRef, subjects }))
  await world.world.run(100)
  return world
}

function configMap(name: string, namespace?: string) {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace } }
}

function lease(name: string) {
  return { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name }, spec: {} }
}

void t.test('a role with resourceNames does not authorize a POST', async (t) => {
  const world = await withRobot({
    apiGroups: ['', 'coordination.k8s.io'],
    resources: ['configmaps', 'leases'],
    verbs: ['get', 'create', 'update', 'patch'],
    resourceNames: ['mine'],
  })
  const send = async (method: string, path: string, body: unknown, options = robot) =>
    (await world.call(method, path, body, options)).status
  t.equal(await send('POST', `${core}/configmaps`, configMap('mine')), 403)
  t.equal(await send('POST', `${core}/configmaps/mine`, configMap('mine')), 405)
  t.equal(await send('POST', `${core}/configmaps/mine`, configMap('other')), 405)
  t.equal(await send('PUT', `${leases}/mine`, lease('other')), 400)
  t.equal(await send('PATCH', `${core}/configmaps/mine?fieldManager=x`, configMap('other'), apply), 400)
  t.equal(
    await send('PATCH', `${core}/configmaps/mine?fieldManager=x`, configMap('mine', 'prod'), apply),
    400,
  )
  t.equal(await send('PUT', `${leases}/mine`, lease('mine')), 201, 'allowed when the name is in the path')
  await world.close()
})

void t.test('an update that creates an object requires the create verb', async (t) => {
  const world = await withRobot({
    apiGroups: ['', 'coordination.k8s.io'],
    resources: ['configmaps', 'leases'],
    verbs: ['get', 'update', 'patch'],
  })
  const put = await world.call('PUT', `${leases}/new`, lease('new'), robot)
  t.match([put.status, put.json['message']], [403, /cannot create resource "leases"/])
  const applied = await world.call('PATCH', `${core}/configmaps/new?fieldManager=x`, configMap('new'), apply)
  t.match([applied.status, applied.json['message']], [403, /cannot create resource "configmaps"/])
  const made = await world.call('POST', leases, lease('new'))
  t.equal((await world.call('PUT', `${leases}/new`, made.json, robot)).status, 200)
  await world.close()
})

void t.test('verbs that change one object need its name in the path', async (t) => {
  const world = await withRobot({ apiGroups: [''], resources: ['configmaps'], verbs: ['get'] })
  const merge = { headers: { 'content-type': 'application/merge-patch+json' } }
  t.equal((await world.call('PUT', `${core}/configmaps`, configMap('a'))).status, 405)
  t.equal((await world.call('PATCH', `${core}/configmaps`, {}, merge)).status, 405)
  await world.close()
})

void t.test('clients cannot set server-managed timestamps', async (t) => {
  const world = await withRobot({ apiGroups: [''], resources: ['configmaps'], verbs: ['get'] })
  const { json } = await world.call('POST', `${core}/configmaps`, configMap('a'))
  const put = async (metadata: object) =>
    (await world.call('PUT', `${core}/configmaps/a`, { ...json, metadata: { name: 'a', ...metadata } }))
      .status
  t.equal(await put({ creationTimestamp: json['metadata']?.['creationTimestamp'] }), 200)
  t.equal(await put({}), 200)
  t.equal(await put({ creationTimestamp: '2001-01-01T00:00:00Z' }), 200)
  t.has((await world.call('GET', `${core}/configmaps/a`)).json['metadata'], {
    creationTimestamp: json['metadata']?.['creationTimestamp'],
  })
  t.equal(await put({ deletionTimestamp: '2001-01-01T00:00:00Z' }), 422)
  await world.close()
})

void t.test('a subresource body must match the object in the path', async (t) => {
  const world = await withRobot({ apiGroups: [''], resources: ['configmaps'], verbs: ['get'] })
  const account = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } }
  await world.call('POST', `${core}/serviceaccounts`, account)
  const spec = { containers: [{ name: 'c', image: 'x' }] }
  await world.call('POST', `${core}/pods`, { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' }, spec })
  const rows: readonly (readonly [string, object])[] = [
    [`${core}/pods/p/eviction`, { apiVersion: 'policy/v1', kind: 'Eviction' }],
    [`${core}/pods/p/binding`, { apiVersion: 'v1', kind: 'Binding', target: { name: 'n' } }],
    [
      `${core}/serviceaccounts/default/token`,
      { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest' },
    ],
  ]
  for (const [path, body] of rows)
    for (const metadata of [{ name: 'other' }, { namespace: 'other' }])
      t.equal((await world.call('POST', path, { ...body, metadata })).status, 400, path)
  await world.close()
})

void t.test('full access to a namespace grants nothing outside it', async (t) => {
  const world = await withRobot({ apiGroups: ['*'], resources: ['*'], verbs: ['*'] })
  await world.call('POST', '/api/v1/nodes', { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' } })
  const merge = { ...robot, headers: { 'content-type': 'application/merge-patch+json' } }
  const labels = { metadata: { labels: { a: 'b' } } }
  const local = `/apis/${group}/v1/namespaces/default`
  const rows: readonly (readonly [string, string, object?])[] = [
    ['GET', `${core}/namespaces`],
    ['GET', `${core}/namespaces?watch=true`],
    ['GET', `${core}/namespaces/kube-system`],
    ['PATCH', `${core}/namespaces/kube-system`, labels],
    ['PATCH', `${core}/namespaces/kube-system/status`, labels],
    ['DELETE', `${core}/namespaces/kube-public`],
    ['POST', `${core}/namespaces`, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'new' } }],
    ['GET', `${core}/nodes`],
    ['DELETE', `${core}/nodes/n1`],
    ['GET', `${core}/nodes/n1/proxy/pods`],
    ['PATCH', `${local}/clusterroles/view`, labels],
    ['GET', '/api/v1/watch/namespaces/default/namespaces/kube-system'],
  ]
  for (const [method, path, body] of rows)
    t.equal((await world.call(method, path, body, merge)).status, 404, `${method} ${path}`)
  t.equal((await world.call('PATCH', core, labels, merge)).status, 200, 'the namespace itself')
  await world.close()
})
