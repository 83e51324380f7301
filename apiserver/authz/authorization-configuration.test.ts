import t from 'tap'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import type { User } from '../authn/user.ts'
import { parseAuthorizationConfiguration } from './authorization-configuration.ts'
import { WebhookAuthorizer } from './webhook-authorizer.ts'

const webhook = {
  timeout: '3s',
  subjectAccessReviewVersion: 'v1',
  matchConditionSubjectAccessReviewVersion: 'v1',
  failurePolicy: 'Deny',
  connectionInfo: { type: 'KubeConfigFile', kubeConfigFile: '/etc/guard' },
  matchConditions: [
    { expression: 'has(request.resourceAttributes)' },
    { expression: "request.resourceAttributes.namespace == 'prod'" },
    { expression: "!('system:serviceaccounts:kube-system' in request.groups)" },
  ],
}

function fileOf(...authorizers: readonly object[]): string {
  return JSON.stringify({
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'AuthorizationConfiguration',
    authorizers,
  })
}

void t.test('parses the authorizers, their order and their match conditions', (t) => {
  const text = fileOf({ type: 'Node', name: 'node' }, { type: 'Webhook', name: 'guard', webhook })
  t.match(parseAuthorizationConfiguration(text), [
    { type: 'Node' },
    {
      type: 'Webhook',
      kubeconfigFile: '/etc/guard',
      timeoutMs: 3000,
      authorizedTtlMs: 300_000,
      unauthorizedTtlMs: 30_000,
      isFailureDenial: true,
    },
  ])
  const changed = (change: object) =>
    fileOf({ type: 'Webhook', name: 'w', webhook: { ...webhook, ...change } })
  const rows: readonly (readonly [string, RegExp])[] = [
    [fileOf(), /at least one/],
    [fileOf({ type: 'RBAC', name: 'a' }, { type: 'RBAC', name: 'b' }), /RBAC is duplicated/],
    [fileOf({ type: 'RBAC', name: 'a' }, { type: 'Node', name: 'a' }), /a is duplicated/],
    [fileOf({ type: 'Other', name: 'a' }), /\[0\]\.type/],
    [changed({ timeout: '31s' }), /timeout/],
    [changed({ timeout: undefined }), /timeout/],
    [changed({ failurePolicy: undefined }), /failurePolicy/],
    [changed({ connectionInfo: { type: 'InClusterConfig' } }), /connectionInfo/],
    [changed({ matchConditions: [{ expression: 'request.other' }] }), /matchConditions\[0\]\.expression/],
    [changed({ matchConditions: [{ expression: 'request.user' }] }), /matchConditions\[0\]\.expression/],
    [changed({ retries: 3 }), /retries: unknown field/],
  ]
  for (const [wrong, message] of rows) t.throws(() => parseAuthorizationConfiguration(wrong), { message })
  t.end()
})

void t.test('a webhook is called only if its conditions match, and can fail closed', async (t) => {
  const [rules] = parseAuthorizationConfiguration(fileOf({ type: 'Webhook', name: 'guard', webhook }))
  if (rules?.type !== 'Webhook') throw new Error('no webhook')
  const sim = new SimWorld(63n)
  const { clock, log } = sim.startProcess({ name: 'a1', machine: sim.machine('a1') }).platform
  let calls = 0
  const call = () => {
    calls += 1
    return calls === 1 ? Promise.resolve({ allowed: true }) : Promise.reject(new Error('gone'))
  }
  const authorizer = new WebhookAuthorizer({ ...rules, clock, log, webhook: { version: 'v1', call } })
  const joe: User = { name: 'joe', uid: '', groups: ['devs'], extra: {} }
  const decide = (namespace: string, more: object = {}) =>
    authorizer.authorize({
      ...{ user: joe, verb: 'get', isResource: true, group: '', version: 'v1', resource: 'pods' },
      ...{ subresource: '', namespace, name: 'p', path: '' },
      ...more,
    })
  t.same(await decide('dev'), { allowed: false, reason: '' })
  t.same(await decide('', { isResource: false, path: '/healthz' }), { allowed: false, reason: '' })
  const inSystem = { user: { ...joe, groups: ['system:serviceaccounts:kube-system'] } }
  t.same(await decide('prod', inSystem), { allowed: false, reason: '' })
  t.equal(calls, 0)
  t.match(await decide('prod'), { allowed: true })
  t.match(await decide('prod', { name: 'other' }), { allowed: false, isDenied: true })
})
