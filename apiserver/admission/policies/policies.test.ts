/** Tests ValidatingAdmissionPolicy through the API. */
import t from 'tap'
import { certificateRequest } from '../../../lib/api/testing/certificate-requests.ts'
import { testDefinition } from '../../custom-resources/definitions.fixture.ts'
import { type TestResponse, ServerWorld } from '../../server.fixture.ts'

const core = '/api/v1/namespaces/default'
const group = '/apis/admissionregistration.k8s.io/v1'
const deployments = '/apis/apps/v1/namespaces/default/deployments'
const rule = {
  apiGroups: ['apps'],
  apiVersions: ['v1'],
  operations: ['CREATE', 'UPDATE'],
  resources: ['deployments'],
}

async function started(): Promise<ServerWorld> {
  return await new ServerWorld(5n).start()
}

async function policy(
  world: ServerWorld,
  name: string,
  spec: object,
  binding: object = {},
): Promise<TestResponse> {
  const apiVersion = 'admissionregistration.k8s.io/v1'
  const made = await world.call('POST', `${group}/validatingadmissionpolicies`, {
    apiVersion,
    kind: 'ValidatingAdmissionPolicy',
    metadata: { name },
    spec: { matchConstraints: { resourceRules: [rule] }, ...spec },
  })
  const bound = await world.call('POST', `${group}/validatingadmissionpolicybindings`, {
    apiVersion,
    kind: 'ValidatingAdmissionPolicyBinding',
    metadata: { name: `${name}-b` },
    spec: { policyName: name, validationActions: ['Deny'], ...binding },
  })
  await world.world.run(100)
  return made.status === 201 ? bound : made
}

async function deploy(
  world: ServerWorld,
  name: string,
  replicas: number,
  labels: object = {},
  resourceVersion?: string,
): Promise<TestResponse> {
  const template = { metadata: { labels: { a: 'b' } }, spec: { containers: [{ name: 'c', image: 'x' }] } }
  return await world.call('POST', deployments, {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name, labels, resourceVersion },
    spec: { replicas, selector: { matchLabels: { a: 'b' } }, template },
  })
}

void t.test('a failed validation is denied with the upstream message', async (t) => {
  const world = await started()
  await policy(world, 'few', {
    variables: [{ name: 'max', expression: '2 + 3' }],
    matchConditions: [
      { name: 'not-free', expression: "!(has(object.metadata.labels) && 'free' in object.metadata.labels)" },
    ],
    validations: [
      { expression: 'object.spec.replicas <= variables.max' },
      {
        expression: "object.metadata.name != 'no'",
        messageExpression: "'no ' + object.metadata.name + ' in ' + namespaceObject.metadata.name",
        reason: 'Forbidden',
      },
    ],
  })
  t.equal((await deploy(world, 'a', 5)).status, 201)
  const many = await deploy(world, 'b', 6)
  t.match(many.json, {
    code: 422,
    reason: 'Invalid',
    message:
      "deployments.apps \"b\" is forbidden: ValidatingAdmissionPolicy 'few' with binding 'few-b' denied request: failed expression: object.spec.replicas <= variables.max",
  })
  const no = await deploy(world, 'no', 1)
  t.equal(no.status, 403)
  t.match(no.json['message'], /denied request: no no in default$/)
  t.equal((await deploy(world, 'c', 9, { free: 'yes' })).status, 201)
  await world.close()
})

void t.test('parameters can be of any kind, and missing ones follow parameterNotFoundAction', async (t) => {
  const world = await started()
  const spec = {
    paramKind: { apiVersion: 'v1', kind: 'ConfigMap' },
    validations: [{ expression: 'object.spec.replicas <= int(params.data.max)' }],
  }
  await policy(world, 'absent', spec, { paramRef: { name: 'none', parameterNotFoundAction: 'Allow' } })
  t.equal((await deploy(world, 'a', 9)).status, 201)
  const limit = (name: string, max: string) =>
    world.call('POST', `${core}/configmaps`, {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name, labels: { limit: 'yes' } },
      data: { max },
    })
  await limit('low', '3')
  await limit('high', '7')
  const paramRef = { selector: { matchLabels: { limit: 'yes' } }, parameterNotFoundAction: 'Deny' }
  await policy(world, 'selected', spec, { paramRef })
  t.equal((await deploy(world, 'b', 3)).status, 201)
  t.match((await deploy(world, 'c', 5)).json['message'], /'selected'.*denied request/)
  await policy(world, 'strict', spec, { paramRef: { name: 'none', parameterNotFoundAction: 'Deny' } })
  t.match(
    (await deploy(world, 'd', 1)).json['message'],
    /failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction$/,
  )
  await world.close()
})

void t.test('custom resources can be validated and used as parameters', async (t) => {
  const world = await started()
  await world.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', testDefinition())
  await world.world.run(3000)
  const widget = (name: string, size: number): Promise<TestResponse> =>
    world.call('POST', '/apis/example.test/v1/namespaces/default/widgets', {
      apiVersion: 'example.test/v1',
      kind: 'Widget',
      metadata: { name },
      spec: { size },
    })
  await widget('limit', 3)
  const paramKind = { apiVersion: 'example.test/v1', kind: 'Widget' }
  const paramRef = { name: 'limit', parameterNotFoundAction: 'Deny' }
  const validations = [{ expression: 'object.spec.replicas <= params.spec.size' }]
  await policy(world, 'sized', { paramKind, validations }, { paramRef })
  t.equal((await deploy(world, 'a', 3)).status, 201)
  t.equal((await deploy(world, 'b', 4)).status, 422)
  const widgets = {
    apiGroups: ['example.test'],
    apiVersions: ['*'],
    operations: ['CREATE'],
    resources: ['widgets'],
  }
  await policy(world, 'small', {
    matchConstraints: { resourceRules: [widgets] },
    validations: [{ expression: "object.spec.size < 5 && object.spec.color == 'red'" }],
  })
  t.equal((await widget('ok', 4)).status, 201)
  t.equal((await widget('large', 6)).status, 422)
  await world.close()
})

void t.test("a policy's denial comes before the refusal of a new object's resourceVersion", async (t) => {
  const world = await started()
  await policy(world, 'none', { validations: [{ expression: 'false', message: 'denied' }] })
  const { json } = await deploy(world, 'a', 1, {}, '7')
  t.match(json['message'], /denied request: denied$/)
  await world.close()
})

void t.test('a Warn binding does not deny, and evaluation errors follow failurePolicy', async (t) => {
  const world = await started()
  await policy(
    world,
    'soft',
    { validations: [{ expression: 'false', message: 'please not' }] },
    { validationActions: ['Warn', 'Audit'] },
  )
  const warned = await deploy(world, 'a', 1)
  t.equal(warned.status, 201)
  t.match(
    warned.headers['warning'],
    /Validation failed for ValidatingAdmissionPolicy 'soft' with binding 'soft-b': please not/,
  )
  const validations = [{ expression: 'object.spec.missing > 1' }]
  await policy(world, 'lax', { validations, failurePolicy: 'Ignore' })
  t.equal((await deploy(world, 'b', 1)).status, 201)
  await policy(world, 'hard', { validations })
  t.match((await deploy(world, 'c', 1)).json['message'], /resulted in error: no such key: missing$/)
  await world.close()
})

void t.test('expressions can check the permissions of the requester', async (t) => {
  const world = await started()
  const expression =
    "authorizer.group('').resource('secrets').namespace('kube-system').check('get').allowed() && authorizer.requestResource.check('delete').allowed()"
  await policy(world, 'trusted', { validations: [{ expression, message: 'only for the trusted' }] })
  t.equal((await deploy(world, 'a', 1)).status, 201)
  await world.call('POST', '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings', {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRoleBinding',
    metadata: { name: 'eve' },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'edit' },
    subjects: [{ apiGroup: 'rbac.authorization.k8s.io', kind: 'User', name: 'eve' }],
  })
  await world.world.run(100)
  const patch = { spec: { replicas: 2 } }
  const headers = { 'content-type': 'application/merge-patch+json' }
  const before = await world.call('PATCH', `${deployments}/a`, patch, { headers, user: 'eve' })
  t.equal(before.status, 200, 'edit may read secrets everywhere')
  await world.call('DELETE', '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/eve')
  await world.call('POST', '/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings', {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'RoleBinding',
    metadata: { name: 'eve' },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'edit' },
    subjects: [{ apiGroup: 'rbac.authorization.k8s.io', kind: 'User', name: 'eve' }],
  })
  await world.world.run(100)
  const after = await world.call(
    'PATCH',
    `${deployments}/a`,
    { spec: { replicas: 3 } },
    { headers, user: 'eve' },
  )
  t.match(after.json['message'], /only for the trusted/)
  await world.close()
})

void t.test('a policy with an invalid expression is rejected', async (t) => {
  const world = await started()
  const refused = await policy(world, 'bad', {
    variables: [{ name: 'a', expression: "'text'" }],
    validations: [{ expression: 'variables.a > 1' }, { expression: "'no bool'" }, { expression: 'params.x' }],
  })
  t.equal(refused.status, 422)
  const text = String(refused.json['message'])
  t.match(text, /found no matching overload for '_>_' applied to '\(string, int\)'/)
  t.match(text, /validations\[1\].expression: .*must evaluate to bool/s)
  t.match(text, /undeclared reference to 'params'/)
  await world.close()
})

void t.test('a policy validates the object as it will be stored', async (t) => {
  const world = await started()
  const demand = (resource: string, expression: string) =>
    policy(world, resource, {
      matchConstraints: { resourceRules: [{ ...rule, apiGroups: ['*'], resources: [resource] }] },
      validations: [{ expression }],
    })
  await demand('certificatesigningrequests', "object.spec.username == 'jane'")
  const request = certificateRequest({ commonName: 'jane', organizations: [] })
  const spec = { request, signerName: 'example.com/web', usages: ['client auth'], username: 'jane' }
  const submit = (user: string) =>
    world.call(
      'POST',
      '/apis/certificates.k8s.io/v1/certificatesigningrequests',
      {
        apiVersion: 'certificates.k8s.io/v1',
        kind: 'CertificateSigningRequest',
        metadata: { name: user },
        spec,
      },
      { user, groups: ['system:masters'] },
    )
  t.equal((await submit('joe')).status, 422, 'the requester in the body is ignored')
  t.equal((await submit('jane')).status, 201)

  await demand('services', "object.metadata.name == 'web' && object.spec.ports.all(p, has(p.nodePort))")
  const service = (name: string, ports: readonly object[]) => ({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name },
    spec: { type: 'NodePort', ports },
  })
  const ports = [
    { name: 'a', port: 80, nodePort: 30_080 },
    { name: 'b', port: 81 },
  ]
  t.equal((await world.call('POST', `${core}/services`, service('denied', ports))).status, 422)
  const created = await world.call('POST', `${core}/services`, service('web', ports))
  t.equal(created.status, 201, 'allocations are visible, and a denial releases them')
  const extended = service('web', [...ports, { name: 'c', port: 82 }])
  t.equal((await world.call('PUT', `${core}/services/web`, extended)).status, 200)
  await world.close()
})
