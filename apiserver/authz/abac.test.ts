import t from 'tap'
import type { User } from '../authn/user.ts'
import { abacAuthorizer, parseAbacPolicies } from './abac.ts'

const line = (spec: object) =>
  JSON.stringify({ apiVersion: 'abac.authorization.kubernetes.io/v1beta1', kind: 'Policy', spec })

const policies = parseAbacPolicies(`# who may what
${line({ user: 'joe', namespace: 'dev', resource: 'pods', readonly: true })}
${line({ group: 'ops', namespace: '*', resource: '*', apiGroup: '*' })}
${line({ user: '*', nonResourcePath: '/health*' })}
${line({ namespace: '*', resource: '*', apiGroup: '*' })}
`)

function authorize(user: User, verb: string, what: { resource?: string; namespace?: string; path?: string }) {
  const { resource = '', namespace = 'dev', path = '' } = what
  return abacAuthorizer(policies).authorize({
    ...{ user, verb, resource, namespace, path },
    ...{ isResource: path === '', group: '', version: 'v1', subresource: '', name: '' },
  })
}

void t.test('a policy allows matching requests, and one without a subject allows nothing', async (t) => {
  const user = (name: string, ...groups: string[]): User => ({
    ...{ name, uid: '', extra: {} },
    groups: [...groups, 'system:authenticated'],
  })
  const joe = user('joe')
  const rows = [
    [joe, 'list', { resource: 'pods' }, true],
    [joe, 'delete', { resource: 'pods' }, false],
    [joe, 'list', { resource: 'pods', namespace: 'other' }, false],
    [joe, 'list', { resource: 'secrets' }, false],
    [joe, 'get', { path: '/healthz/ping' }, true],
    [joe, 'get', { path: '/metrics' }, false],
    [user('ann', 'ops'), 'delete', { resource: 'secrets' }, true],
    [
      { ...joe, groups: ['system:unauthenticated'], name: 'system:anonymous' },
      'get',
      { path: '/healthz' },
      false,
    ],
  ] as const
  for (const [who, verb, what, isAllowed] of rows)
    t.equal(
      (await authorize(who, verb, what)).allowed,
      isAllowed,
      `${who.name} ${verb} ${JSON.stringify(what)}`,
    )
})

void t.test('an invalid policy line is rejected', (t) => {
  for (const text of [
    'joe',
    '{}',
    line({ user: 7 }),
    line({ user: 'joe', verbs: ['get'] }),
    line({ readonly: 'yes' }),
  ])
    t.throws(() => parseAbacPolicies(`\n${text}`), /line 2/, text)
  t.end()
})
