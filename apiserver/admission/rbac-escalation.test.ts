import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'

const group = 'rbac.authorization.k8s.io'
const api = `/apis/${group}/v1`
const local = `${api}/namespaces/default`
const label = (role: string) => ({ [`${group}/aggregate-to-${role}`]: 'true' })
const merge = { headers: { 'content-type': 'application/merge-patch+json' } }

function role(name: string, rules: readonly object[], metadata: object = {}, kind = 'Role') {
  return { apiVersion: `${group}/v1`, kind, metadata: { name, ...metadata }, rules }
}

function binding(name: string, to: string, kind = 'RoleBinding', roleKind = 'ClusterRole') {
  return {
    apiVersion: `${group}/v1`,
    kind,
    metadata: { name },
    roleRef: { apiGroup: group, kind: roleKind, name: to },
    subjects: [{ kind: 'User', apiGroup: group, name: 'eve' }],
  }
}

/** Starts a server that grants `rules` to `eve` cluster-wide. */
async function withEve(rules: readonly object[]): Promise<ServerWorld> {
  const world = await new ServerWorld(21n).start()
  await world.call('POST', `${api}/clusterroles`, role('eve', rules, {}, 'ClusterRole'))
  await world.call('POST', `${api}/clusterrolebindings`, binding('eve', 'eve', 'ClusterRoleBinding'))
  await world.world.run(100)
  return world
}

const eve = { user: 'eve' }
const changesRoles = {
  apiGroups: [group],
  resources: ['roles', 'clusterroles'],
  verbs: ['get', 'create', 'update', 'patch'],
}
const binds = { apiGroups: [group], resources: ['rolebindings', 'clusterrolebindings'], verbs: ['*'] }

void t.test('adding an aggregation label to a role requires holding its permissions', async (t) => {
  const world = await withEve([changesRoles])
  const path = `${api}/clusterroles/cluster-admin`
  const patch = (body: unknown) => world.call('PATCH', path, body, { ...eve, ...merge })
  t.equal((await patch({ metadata: { labels: label('view') } })).status, 403)
  t.equal((await patch({ metadata: { annotations: { a: 'b' } } })).status, 403)
  t.equal(
    (await patch({ metadata: { finalizers: ['example.com/a'] } })).status,
    200,
    'garbage collection fields are exempt',
  )
  const held = role('held', [changesRoles], { labels: label('view') }, 'ClusterRole')
  t.equal((await world.call('POST', `${api}/clusterroles`, held, eve)).status, 201)
  await world.close()
})

void t.test('setting or removing an aggregationRule requires cluster-admin', async (t) => {
  const world = await withEve([changesRoles])
  const aggregationRule = { clusterRoleSelectors: [{ matchLabels: { a: 'b' } }] }
  const wide = { ...role('wide', [], {}, 'ClusterRole'), aggregationRule }
  const refused = await world.call('POST', `${api}/clusterroles`, wide, eve)
  t.match([refused.status, refused.json['message']], [403, /must have cluster-admin privileges/])
  t.equal((await world.call('POST', `${api}/clusterroles`, wide)).status, 201)
  const without = await world.call(
    'PATCH',
    `${api}/clusterroles/wide`,
    { aggregationRule: null, rules: [changesRoles] },
    { ...eve, ...merge },
  )
  t.equal(without.status, 403)
  const none = { ...wide, metadata: { name: 'none' }, aggregationRule: { clusterRoleSelectors: [] } }
  t.equal((await world.call('POST', `${api}/clusterroles`, none)).status, 422)
  await world.close()
})

void t.test('binding a nonexistent role requires the bind verb', async (t) => {
  const world = await withEve([binds])
  const future = binding('future', 'future', 'RoleBinding', 'Role')
  t.equal((await world.call('POST', `${local}/rolebindings`, future, eve)).status, 404)
  const wide = binding('wide', 'future', 'ClusterRoleBinding')
  t.equal((await world.call('POST', `${api}/clusterrolebindings`, wide, eve)).status, 404)
  t.equal((await world.call('PUT', `${local}/rolebindings/future`, future, eve)).status, 404)
  const apply = { ...eve, headers: { 'content-type': 'application/apply-patch+yaml' } }
  const applied = await world.call('PATCH', `${local}/rolebindings/future?fieldManager=x`, future, apply)
  t.equal(applied.status, 404)
  t.equal(
    (await world.call('POST', `${local}/rolebindings`, future)).status,
    201,
    'allowed for an administrator',
  )
  await world.close()
})

void t.test('`bind` and `escalate` respect resourceNames', async (t) => {
  const world = await withEve([
    binds,
    changesRoles,
    { apiGroups: [group], resources: ['clusterroles'], verbs: ['bind'], resourceNames: ['edit', 'later'] },
    { apiGroups: [group], resources: ['clusterroles'], verbs: ['escalate'], resourceNames: ['mine'] },
  ])
  const bind = async (name: string) =>
    (await world.call('POST', `${local}/rolebindings`, binding(name, name), eve)).status
  t.same([await bind('edit'), await bind('later'), await bind('admin')], [201, 201, 403])
  const all = [{ apiGroups: ['*'], resources: ['*'], verbs: ['*'] }]
  const mine = role('mine', all, {}, 'ClusterRole')
  t.equal(
    (await world.call('POST', `${api}/clusterroles`, mine, eve)).status,
    403,
    'resourceNames does not match a create',
  )
  await world.call('POST', `${api}/clusterroles`, role('mine', [], {}, 'ClusterRole'))
  t.equal((await world.call('PUT', `${api}/clusterroles/mine`, mine, eve)).status, 200)
  await world.close()
})
