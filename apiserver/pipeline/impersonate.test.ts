import t from 'tap'
import type { User } from '../authn/user.ts'
import type { AccessAttributes } from '../authz/authorizer.ts'
import { impersonate } from './impersonate.ts'

const agent = 'system:serviceaccount:default:agent'
const sender: User = {
  name: agent,
  uid: '',
  groups: [],
  extra: { 'authentication.kubernetes.io/node-name': ['n1'] },
}

/** Lists pods as `user`. Each grant is `verb resource name`. */
function listAs(
  user: string,
  grants: readonly string[],
  { group = '', hasConstraints = true, from = sender } = {},
) {
  const authorize = async ({ verb, resource, name }: AccessAttributes) => ({
    allowed: grants.includes(`${verb} ${resource} ${name}`.trim()),
    reason: '',
  })
  const target = {
    group: '',
    version: 'v1',
    resource: 'pods',
    subresource: '',
    namespace: 'default',
    name: '',
  }
  const headers = { 'impersonate-user': user, ...(group ? { 'impersonate-group': group } : {}) }
  const access = { user: from, verb: 'list', isResource: true, path: '', ...target }
  return impersonate({ authorizer: { authorize }, hasConstraints }, access, { headers })
}

t.test('the process of the simulated nodes can act as one of them, and as nobody else', async (t) => {
  const from = { ...sender, name: 'skedia-fake-nodes', groups: ['system:simulated-nodes'] }
  const name = 'system:node:fake-12'
  const group = 'system:nodes'
  t.match(await listAs(name, [], { from, group }), { user: { name } })
  await t.rejects(listAs(name, [], { group }), { code: 403 })
  await t.rejects(listAs(name, [], { from, group: 'system:masters' }), { code: 403 })
  await t.rejects(listAs('system:node:n1', [], { from, group }), { code: 403 })
})

t.test('constrained impersonation needs both the identity and the action', async (t) => {
  const grants = ['impersonate:user-info users jane', 'impersonate-on:user-info:list pods']
  t.match(await listAs('jane', grants), { user: { name: 'jane' }, constraint: 'impersonate:user-info' })
  await t.rejects(listAs('jane', grants.slice(0, 1)), /cannot impersonate-on:user-info:list resource "pods"/)
  await t.rejects(listAs('bob', grants), /cannot impersonate:user-info resource "users"/)
  await t.rejects(listAs('jane', grants, { hasConstraints: false }), /cannot impersonate resource "users"/)
  const asMaster = listAs('jane', [...grants, 'impersonate:user-info groups system:masters'], {
    group: 'system:masters',
  })
  await t.rejects(asMaster, { code: 403 })
})

t.test('an agent may impersonate only the node that it runs on', async (t) => {
  const grants = ['impersonate:associated-node nodes *', 'impersonate-on:associated-node:list pods']
  t.same((await listAs('system:node:n1', grants))?.user.groups, ['system:nodes', 'system:authenticated'])
  await t.rejects(listAs('system:node:n2', grants), { code: 403 })
})

t.test('the verb impersonate allows every action', async (t) => {
  t.same(await listAs('jane', ['impersonate users jane']), {
    user: { name: 'jane', uid: '', groups: ['system:authenticated'], extra: {} },
  })
})
