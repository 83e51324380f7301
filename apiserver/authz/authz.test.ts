import t from 'tap'
import type { KubeObject } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { PolicyRule } from '../../lib/api/types.ts'
import type { User } from '../authn/user.ts'
import { rbacObjects } from '../bootstrap/rbac-objects.ts'
import { type AccessAttributes, forbiddenText } from './authorizer.ts'
import { refersTo } from './pod-references.ts'
import { RbacAuthorizer, ruleAllows } from './rbac.ts'

function user(name: string, ...groups: string[]): User {
  return { name, uid: '', groups: [...groups, 'system:authenticated'], extra: {} }
}

/** Builds access attributes. `resource` has the form `apps/deployments/scale`. */
function access(who: User, verb: string, resource: string, namespace = '', name = ''): AccessAttributes {
  const [path = '', subresource = ''] = resource.split('/')
  const [plural = '', ...group] = path.split('.')
  return {
    user: who,
    verb,
    isResource: true,
    group: group.join('.'),
    version: 'v1',
    resource: plural,
    subresource,
    namespace,
    name,
    path: '',
  }
}

function askPath(who: User, verb: string, path: string): AccessAttributes {
  return { ...access(who, verb, ''), isResource: false, path }
}

function authorizerOf(more: readonly KubeObject[] = []) {
  const of = (kind: string) => [...rbacObjects(), ...more].filter((object) => object.kind === kind)
  const objects = {
    roles: of('Role'),
    rolebindings: of('RoleBinding'),
    clusterroles: of('ClusterRole'),
    clusterrolebindings: of('ClusterRoleBinding'),
  }
  let changes = 1
  return {
    objects,
    changed: () => {
      changes += 1
    },
    authorizer: new RbacAuthorizer({
      ready: () => Promise.resolve(),
      changes: () => changes,
      list: (resource) => trusted(objects[resource]),
    }),
  }
}

function binding(kind: string, namespace: string, role: string, subjects: readonly unknown[]): KubeObject {
  return {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind,
    metadata: { name: `b-${role}`, ...(namespace === '' ? {} : { namespace }) },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: role },
    subjects,
  }
}

void t.test('the default roles allow what upstream allows, and no more', async (t) => {
  const jane = { kind: 'User', name: 'jane' }
  const robot = { kind: 'ServiceAccount', name: 'robot', namespace: 'ci' }
  const { authorizer } = authorizerOf([
    binding('RoleBinding', 'dev', 'edit', [jane]),
    binding('RoleBinding', 'prod', 'view', [jane]),
    binding('ClusterRoleBinding', '', 'admin', [robot]),
  ])
  const eve = user('eve')
  const janet = user('jane')
  const account = user('system:serviceaccount:ci:robot', 'system:serviceaccounts')
  const scheduler = user('system:kube-scheduler')
  const manager = user('system:kube-controller-manager')
  const proxy = user('system:kube-proxy')
  const rows: readonly (readonly [AccessAttributes, boolean])[] = [
    [access(user('root', 'system:masters'), 'delete', 'nodes'), true],
    [access(eve, 'get', 'pods', 'dev'), false],
    [access(eve, 'create', 'selfsubjectaccessreviews.authorization.k8s.io'), true],
    [access(janet, 'create', 'pods', 'dev'), true],
    [access(janet, 'create', 'pods/exec', 'dev'), true],
    [access(janet, 'get', 'secrets', 'dev'), true],
    [access(janet, 'create', 'rolebindings.rbac.authorization.k8s.io', 'dev'), false],
    [access(janet, 'get', 'pods', 'prod'), true],
    [access(janet, 'get', 'pods/log', 'prod'), true],
    [access(janet, 'get', 'secrets', 'prod'), false],
    [access(janet, 'delete', 'pods', 'prod'), false],
    [access(janet, 'list', 'pods'), false],
    [access(janet, 'patch', 'deployments.apps/scale', 'dev'), true],
    [access(account, 'create', 'rolebindings.rbac.authorization.k8s.io', 'any'), true],
    [access(account, 'get', 'nodes'), false],
    [access(scheduler, 'create', 'pods/binding', 'dev'), true],
    [access(scheduler, 'update', 'pods/status', 'dev'), true],
    [access(scheduler, 'get', 'secrets', 'dev'), false],
    [access(scheduler, 'update', 'leases.coordination.k8s.io', 'kube-system', 'kube-scheduler'), true],
    [access(scheduler, 'update', 'leases.coordination.k8s.io', 'dev', 'other'), false],
    [access(manager, 'list', 'anything.example.com'), true],
    [access(manager, 'create', 'serviceaccounts/token', 'kube-system'), true],
    [access(proxy, 'watch', 'endpointslices.discovery.k8s.io'), true],
    [access(proxy, 'get', 'secrets', 'dev'), false],
    [askPath(eve, 'get', '/apis/apps/v1'), true],
    [askPath(eve, 'get', '/metrics'), false],
    [askPath({ ...eve, groups: ['system:unauthenticated'] }, 'get', '/version'), true],
    [askPath({ ...eve, groups: ['system:unauthenticated'] }, 'get', '/apis'), false],
  ]
  for (const [attributes, expected] of rows) {
    const decision = await authorizer.authorize(attributes)
    t.equal(decision.allowed, expected, `${attributes.user.name}: ${forbiddenText(attributes, '')}`)
  }
})

void t.test('a binding change takes effect once the caches are updated', async (t) => {
  const { authorizer, objects, changed } = authorizerOf()
  const jane = user('jane')
  t.equal((await authorizer.authorize(access(jane, 'get', 'pods', 'dev'))).allowed, false)
  objects.rolebindings.push(binding('RoleBinding', 'dev', 'view', [{ kind: 'User', name: 'jane' }]))
  changed()
  const decision = await authorizer.authorize(access(jane, 'get', 'pods', 'dev'))
  t.equal(decision.allowed, true)
  t.match(decision.reason, /RoleBinding "b-view\/dev" of ClusterRole "view" to User "jane"/)
})

void t.test('rules match by verb, group, resource, subresource, name and path', (t) => {
  const who = user('x')
  const rule = (fields: Partial<PolicyRule>): PolicyRule => ({
    verbs: ['get'],
    apiGroups: [''],
    resources: ['pods'],
    ...fields,
  })
  const rows: readonly (readonly [PolicyRule, AccessAttributes, boolean])[] = [
    [rule({}), access(who, 'get', 'pods'), true],
    [rule({}), access(who, 'get', 'pods/log'), false],
    [rule({ resources: ['*'] }), access(who, 'get', 'pods/log'), true],
    [rule({ resources: ['*/scale'], apiGroups: ['*'] }), access(who, 'get', 'deployments.apps/scale'), true],
    [rule({ resources: ['*/scale'], apiGroups: ['*'] }), access(who, 'get', 'deployments.apps'), false],
    [rule({ resourceNames: ['a'] }), access(who, 'get', 'pods', 'ns', 'a'), true],
    [rule({ resourceNames: ['a'] }), access(who, 'get', 'pods', 'ns', 'b'), false],
    [rule({ resourceNames: ['a'], verbs: ['list'] }), access(who, 'list', 'pods', 'ns'), false],
    [rule({ apiGroups: ['apps'] }), access(who, 'get', 'pods'), false],
    [{ verbs: ['*'], nonResourceURLs: ['/logs/*'] }, askPath(who, 'get', '/logs/a/b'), true],
    [{ verbs: ['*'], nonResourceURLs: ['/logs/*'] }, askPath(who, 'get', '/metrics'), false],
    [rule({ verbs: ['*'], resources: ['*'], apiGroups: ['*'] }), askPath(who, 'get', '/metrics'), false],
  ]
  for (const [given, attributes, expected] of rows)
    t.equal(
      ruleAllows(given, attributes),
      expected,
      JSON.stringify([given, attributes.resource, attributes.path]),
    )
  t.end()
})

void t.test('finds exactly the Secrets that a pod references, through any field', (t) => {
  const spec = {
    serviceAccountName: 'sa',
    imagePullSecrets: [{ name: 'pull' }],
    volumes: [
      { name: 'a', secret: { secretName: 'mounted' } },
      {
        name: 'b',
        projected: { sources: [{ secret: { name: 'projected' } }, { configMap: { name: 'cm-p' } }] },
      },
      { name: 'c', configMap: { name: 'cm-v' } },
      { name: 'd', persistentVolumeClaim: { claimName: 'claim' } },
    ],
    containers: [
      {
        name: 'c',
        envFrom: [{ secretRef: { name: 'from' } }],
        env: [{ name: 'X', valueFrom: { secretKeyRef: { name: 'key', key: 'k' } } }],
      },
    ],
    initContainers: [
      { name: 'i', env: [{ name: 'Y', valueFrom: { configMapKeyRef: { name: 'cm-k', key: 'k' } } }] },
    ],
  }
  for (const name of ['pull', 'mounted', 'projected', 'from', 'key'])
    t.ok(refersTo(spec, { resource: 'secrets', name }), name)
  for (const name of ['cm-p', 'cm-v', 'cm-k']) t.ok(refersTo(spec, { resource: 'configmaps', name }), name)
  t.ok(refersTo(spec, { resource: 'serviceaccounts', name: 'sa' }))
  t.notOk(refersTo(spec, { resource: 'secrets', name: 'other' }))
  t.notOk(refersTo(spec, { resource: 'configmaps', name: 'mounted' }))
  t.end()
})
