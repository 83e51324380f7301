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
function listAs(user: string, grants: readonly string[], { group = '', hasConstraints = true } = {}) {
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
  const access = { user: sender, verb: 'list', isResource: true, path: '', ...target }
  return impersonate({ authorizer: { authorize }, hasConstraints }, access, { headers })
}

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
