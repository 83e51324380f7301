import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'

const group = 'admissionregistration.k8s.io'
const rbac = 'rbac.authorization.k8s.io'

/** `eve` can write policies, read all ConfigMaps, and read Secrets in `default`. */
async function started(): Promise<ServerWorld> {
  const world = await new ServerWorld(71n).start()
  const give = async (name: string, rules: readonly object[], binding: string, path: string) => {
    const apiVersion = `${rbac}/v1`
    const clusterRole = { apiVersion, kind: 'ClusterRole', metadata: { name }, rules }
    await world.call('POST', `/apis/${apiVersion}/clusterroles`, clusterRole)
    await world.call('POST', `/apis/${apiVersion}/${path}`, {
      apiVersion,
      kind: binding,
      metadata: { name },
      roleRef: { apiGroup: rbac, kind: 'ClusterRole', name },
      subjects: [{ apiGroup: rbac, kind: 'User', name: 'eve' }],
    })
  }
  const read = (resource: string) => ({ apiGroups: [''], resources: [resource], verbs: ['get', 'list'] })
  const write = { apiGroups: [group], resources: ['*'], verbs: ['*'] }
  await give('policies', [write, read('configmaps')], 'ClusterRoleBinding', 'clusterrolebindings')
  await give('secrets', [read('secrets')], 'RoleBinding', 'namespaces/default/rolebindings')
  await world.world.run(100)
  return world
}

void t.test('the author of a policy or binding must be able to read its parameters', async (t) => {
  const world = await started()
  const write = async (user: string, kind: string, name: string, spec: object) => {
    const body = { apiVersion: `${group}/v1`, kind: `ValidatingAdmission${kind}`, metadata: { name }, spec }
    const resource = kind === 'Policy' ? 'validatingadmissionpolicies' : 'validatingadmissionpolicybindings'
    const groups = user === 'root' ? ['system:masters'] : []
    const response = await world.call('POST', `/apis/${group}/v1/${resource}`, body, { user, groups })
    return response.status === 201 ? 201 : `${response.status} ${String(response.json['message'])}`
  }
  const rule = { apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods'] }
  const policy = (user: string, name: string, kind: string) =>
    write(user, 'Policy', name, {
      paramKind: { apiVersion: 'v1', kind },
      matchConstraints: { resourceRules: [rule] },
      validations: [{ expression: 'false', messageExpression: 'string(params.data)' }],
    })
  const bind = (policyName: string, name: string, paramRef: object) =>
    write('eve', 'PolicyBinding', name, {
      ...{ policyName, validationActions: ['Deny'] },
      paramRef: { parameterNotFoundAction: 'Deny', ...paramRef },
    })
  t.equal(await policy('eve', 'maps', 'ConfigMap'), 201)
  t.match(await policy('eve', 'keys', 'Secret'), /^422 .*must have "get" permission on all objects/)
  t.match(await policy('eve', 'other', 'Widget'), /^422 .*must have "get" permission on all objects/)
  t.equal(await policy('root', 'keys', 'Secret'), 201)
  t.equal(await bind('keys', 'a', { name: 's', namespace: 'default' }), 201)
  t.match(await bind('keys', 'b', { name: 's', namespace: 'kube-system' }), /^422 .*"get" permission/)
  t.match(await bind('keys', 'c', { selector: {} }), /^422 .*"list" permission/)
  t.match(await bind('missing', 'd', { name: 's' }), /^422 .*"get" permission/)
  t.equal(await bind('maps', 'e', { selector: {} }), 201)
  await world.close()
})
