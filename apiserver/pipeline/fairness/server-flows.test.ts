import t from 'tap'
import { ServerWorld } from '../../server.fixture.ts'

const api = '/apis/flowcontrol.apiserver.k8s.io/v1'
const jane = { user: 'jane', groups: ['devs'] }

function started(): Promise<ServerWorld> {
  return new ServerWorld(7n).start()
}

function schema(name: string, level: string) {
  const rule = { verbs: ['*'], apiGroups: ['*'], resources: ['*'], namespaces: ['*'], clusterScope: true }
  return {
    apiVersion: 'flowcontrol.apiserver.k8s.io/v1',
    kind: 'FlowSchema',
    metadata: { name },
    spec: {
      priorityLevelConfiguration: { name: level },
      matchingPrecedence: 600,
      rules: [{ subjects: [{ kind: 'Group', group: { name: 'devs' } }], resourceRules: [rule] }],
    },
  }
}

void t.test('a custom FlowSchema is applied, and reports a missing priority level', async (t) => {
  const world = await started()
  const flowOf = async () => {
    const { headers } = await world.call('GET', '/api/v1/namespaces/default/pods', undefined, jane)
    return headers['x-kubernetes-pf-flowschema-uid']
  }
  const uidOf = async (name: string) =>
    String((await world.call('GET', `${api}/flowschemas/${name}`)).json['metadata']?.['uid'])
  t.notOk(await flowOf(), 'a forbidden request is not classified')
  const allowed = { user: 'jane', groups: ['devs', 'system:masters'] }
  const admin = await world.call('GET', '/api/v1/pods', undefined, allowed)
  t.equal(admin.headers['x-kubernetes-pf-flowschema-uid'], await uidOf('exempt'))
  await world.call('POST', '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings', {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRoleBinding',
    metadata: { name: 'devs' },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'view' },
    subjects: [{ kind: 'Group', apiGroup: 'rbac.authorization.k8s.io', name: 'devs' }],
  })
  await world.world.run(100)
  t.equal(await flowOf(), await uidOf('global-default'))

  const dangling = async () => {
    await world.world.run(100)
    const { json } = await world.call('GET', `${api}/flowschemas/mine`)
    return json['status']?.['conditions']?.['0']?.['status']
  }
  t.equal((await world.call('POST', `${api}/flowschemas`, schema('mine', 'nowhere'))).status, 201)
  t.equal(await dangling(), 'True')
  t.equal(await flowOf(), await uidOf('global-default'), 'a dangling schema matches nothing')
  const moved = await world.call('PUT', `${api}/flowschemas/mine`, schema('mine', 'workload-low'))
  t.equal(moved.status, 200)
  t.equal(await dangling(), 'False')
  t.equal(await flowOf(), await uidOf('mine'))
  await world.close()
})

void t.test('mandatory objects are recreated, and incomplete rules are rejected', async (t) => {
  const world = await started()
  const before = (await world.call('GET', `${api}/flowschemas/catch-all`)).json['metadata']?.['uid']
  t.equal((await world.call('DELETE', `${api}/flowschemas/catch-all`)).status, 200)
  await world.world.run(1_000)
  const after = await world.call('GET', `${api}/flowschemas/catch-all`)
  t.equal(after.status, 200)
  t.not(after.json['metadata']?.['uid'], before)
  const { spec } = schema('x', 'workload-low')
  const rules = [{ subjects: spec.rules[0]?.subjects, nonResourceRules: [{ verbs: ['get'] }] }, {}]
  const half = await world.call('POST', `${api}/flowschemas`, {
    ...schema('x', 'x'),
    spec: { ...spec, rules },
  })
  t.equal(half.status, 422)
  await world.close()
})
