import { Command } from 'commander'
import t from 'tap'
import { FakeFiles } from '../../cluster/host/testing/fakes.ts'
import { type AccessFlags, addAccessFlags, readAccess } from './access-flags.ts'

const ownIssuer = 'https://kubernetes.default.svc'
const issuer = ['--oidc-issuer-url=https://id.example.com', '--oidc-client-id=cluster']

const webhook = `
apiVersion: v1
kind: Config
current-context: guard
contexts: [{name: guard, context: {cluster: guard, user: me}}]
clusters: [{name: guard, cluster: {server: "https://guard/review"}}]
users: [{name: me, user: {token: abc}}]
`

const authorization = `
apiVersion: apiserver.config.k8s.io/v1
kind: AuthorizationConfiguration
authorizers:
- {type: RBAC, name: rbac}
- type: Webhook
  name: guard
  webhook:
    timeout: 3s
    subjectAccessReviewVersion: v1
    failurePolicy: NoOpinion
    connectionInfo: {type: KubeConfigFile, kubeConfigFile: /webhook}
`

async function read(args: readonly string[]) {
  const files = new FakeFiles()
  files.write('/webhook', webhook)
  files.write('/ca', 'PEM')
  files.write('/tokens', 'abc,joe,7')
  files.write('/authorization', authorization)
  const command = addAccessFlags(new Command())
    .exitOverride()
    .configureOutput({ writeErr: () => {} })
  return await readAccess(files, command.parse(args, { from: 'user' }).opts<AccessFlags>(), ownIssuer)
}

void t.test('the defaults are the built-in authenticators and Node and RBAC authorization', async (t) => {
  const { authentication, authorization } = await read([])
  t.match(authentication, { anonymousPaths: 'all', issuers: [] })
  t.same(
    [authentication.frontProxy, authentication.webhook, authentication.tokenFile],
    [undefined, undefined, undefined],
  )
  t.same(authorization, [{ type: 'Node' }, { type: 'RBAC' }])
})

void t.test("the OIDC flags configure one issuer with upstream's default prefixes", async (t) => {
  const prefixOf = async (...more: readonly string[]) =>
    (await read([...issuer, ...more])).authentication.issuers?.[0]?.claimMappings.username.prefix
  t.equal(await prefixOf(), 'https://id.example.com#')
  t.equal(await prefixOf('--oidc-username-claim=email'), '')
  t.equal(await prefixOf('--oidc-username-prefix=-'), '')
  t.equal(await prefixOf('--oidc-username-prefix=oidc:'), 'oidc:')
  const { authentication } = await read([
    ...issuer,
    '--oidc-groups-claim=roles',
    '--oidc-required-claim=hd=example.com',
    '--oidc-ca-file=/ca',
  ])
  t.match(authentication.issuers?.[0], {
    issuer: { audiences: ['cluster'], certificateAuthority: 'PEM' },
    claimMappings: { groups: { claim: 'roles', prefix: '' } },
    claimValidationRules: [{ claim: 'hd', requiredValue: 'example.com' }],
    signingAlgorithms: ['RS256'],
  })
})

void t.test('webhooks are configured by a kubeconfig and cache TTLs', async (t) => {
  const { authentication, authorization } = await read([
    '--authentication-token-webhook-config-file=/webhook',
    '--authentication-token-webhook-cache-ttl=1m30s',
    '--authorization-mode=RBAC,Webhook',
    '--authorization-webhook-config-file=/webhook',
    '--authorization-webhook-version=v1',
    '--authorization-webhook-cache-unauthorized-ttl=0',
  ])
  t.match(authentication.webhook, {
    url: 'https://guard/review',
    bearerToken: 'abc',
    version: 'v1beta1',
    cacheTtlMs: 90_000,
  })
  t.match(authorization, [
    { type: 'RBAC' },
    { type: 'Webhook', version: 'v1', authorizedTtlMs: 300_000, unauthorizedTtlMs: 0 },
  ])
})

void t.test('an AuthorizationConfiguration sets the authorizers and their webhooks', async (t) => {
  const { authorization } = await read(['--authorization-config=/authorization'])
  t.match(authorization, [
    { type: 'RBAC' },
    { type: 'Webhook', url: 'https://guard/review', timeoutMs: 3000 },
  ])
})

void t.test('flags that would have no effect are rejected', async (t) => {
  for (const args of [
    ['--oidc-issuer-url=https://id.example.com'],
    ['--oidc-issuer-url=http://id.example.com', '--oidc-client-id=a'],
    [...issuer, '--authentication-config=/ca'],
    ['--authentication-config=/ca'],
    ['--authorization-mode=Webhook'],
    ['--authorization-webhook-config-file=/webhook'],
    ['--authorization-mode=ABAC'],
    ['--authorization-policy-file=/tokens'],
    ['--authorization-mode=ABAC', '--authorization-policy-file=/tokens'],
    ['--authorization-mode=RBAC', '--authorization-config=/authorization'],
    ['--oidc-signing-algs=HS256'],
    ['--authentication-token-webhook-cache-ttl=2 minutes'],
    ['--token-auth-file=/missing'],
  ])
    await t.rejects(read(args), args.join(' '))
})
