/** `skedia up --config` turns on auditing, OIDC and encryption, and names ranges and nodes. */
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync, sign } from 'node:crypto'
import { chmodSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import { parseJwt } from '../../lib/platform/cryptography/jwt.ts'
import { createSelfSigned } from '../../lib/platform/node/certificates.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const cluster = new E2eCluster('config', 29_300)
const { platform } = cluster
const keys = generateKeyPairSync('rsa', { modulusLength: 2048 })
const identity = await createSelfSigned({
  commonName: 'issuer',
  dnsNames: [],
  ipAddresses: ['127.0.0.1'],
  days: 1,
})
const listener = await platform.network.listenHttp({
  address: { host: '127.0.0.1', port: 0 },
  tls: { ...identity, certificateAuthority: identity.certificate },
  handler: {
    request: async ({ url }) => {
      const body =
        url === '/keys'
          ? { keys: [keys.publicKey.export({ format: 'jwk' })] }
          : { issuer, jwks_uri: `${issuer}/keys` }
      return { status: 200, headers: {}, body: JSON.stringify(body) }
    },
  },
})
const issuer: string = `https://127.0.0.1:${listener.address.port}`

const directory = t.testdir({
  'issuer.crt': identity.certificate,
  'policy.yaml':
    '{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata, resources: [{resources: [secrets]}]}]}',
  'keys.yaml': `{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [{resources: [secrets],
    providers: [{aesgcm: {keys: [{name: one, secret: ${btoa('k'.repeat(32))}}]}}]}]}`,
  'providers.yaml': `{apiVersion: kubelet.config.k8s.io/v1, kind: CredentialProviderConfig, providers: [{name: login,
    apiVersion: credentialprovider.kubelet.k8s.io/v1, matchImages: ["*.test"], defaultCacheDuration: 1m,
    tokenAttributes: {serviceAccountTokenAudience: registry, cacheType: ServiceAccount, requireServiceAccount: true}}]}`,
  login: '#!/bin/sh\ncat > "$0.tmp" && mv "$0.tmp" "$0.json"',
})
chmodSync(`${directory}/login`, 0o755)
const config = `
minimal: true
runtime: fake
detach: true
basePort: 29300
podCidr: 172.20.0.0/16
serviceCidr: 172.21.0.0/20
tlsSan: [api.test]
nodes:
  - {name: small, labels: {size: s}}
  - {name: gpu, taints: ["gpu=yes:NoSchedule"]}
extraArgs:
  kubelet: {max-pods: 50, image-credential-provider-config: providers.yaml, image-credential-provider-bin-dir: .}
  scheduler: {bind-address: 127.0.0.1, secure-port: 29299}
  apiserver:
    audit-policy-file: policy.yaml
    audit-log-path: audit.log
    encryption-provider-config: keys.yaml
    oidc-issuer-url: ${issuer}
    oidc-client-id: kubectl
    oidc-ca-file: issuer.crt
    oidc-username-prefix: "sso:"
`
const upWith = (text: string, ...flags: readonly string[]) => {
  writeFileSync(`${directory}/skedia.yaml`, text)
  return cluster.skedia('up', '--config', `${directory}/skedia.yaml`, ...flags)
}
const shell = (script: string): string =>
  execFileSync('sh', ['-ec', script], {
    env: { ...process.env, KUBECONFIG: `${cluster.dir}/kubeconfig` },
    encoding: 'utf8',
  })
const limits = { timeout: testTimeoutMs }

t.setTimeout(2 * testTimeoutMs)
t.before(() => cluster.purge())
t.teardown(() => cluster.purge().finally(() => listener.close()))

await t.test('a bad flag or policy is refused before the directory exists', { ...limits }, async (t) => {
  t.match(await upWith(config.replace('max-pods', 'max-pod')), { code: 64, stderr: /did you mean max-pods/ })
  t.match(await upWith(config.replace('policy.yaml', 'keys.yaml')), {
    stderr: /cannot use --audit-policy-file/,
  })
  t.match(await upWith(config.replace('minimal: true', '')), {
    code: 64,
    stderr: /extraArgs.scheduler.bind-address: 2 processes/,
  })
  t.notOk(existsSync(cluster.dir))
})

await t.test('the cluster has the nodes and ranges of the file', { ...limits }, async (t) => {
  const piped = 'cd "$0" && printf %s "$1" | "$2" "$OLDPWD/bin/skedia.js" up --config - --name "$3"'
  t.match(await cluster.run('sh', ['-c', piped, directory, config, process.execPath, cluster.name]), {
    code: 0,
  })
  const columns =
    ':.metadata.name,:.metadata.labels.size,:.spec.taints[?(@.key=="gpu")].value,:.spec.podCIDR,:.status.capacity.pods'
  t.match(
    shell(`kubectl get nodes --no-headers -o 'custom-columns=${columns}'`),
    /^gpu +<none> +yes +172.20.1.0\/24 +50\nsmall +s +<none> +172.20.0.0\/24 +50\n$/,
  )
  t.match(shell('kubectl get service kubernetes'), '172.21.0.1')
})

await t.test(
  'a Secret is audited and stored encrypted, and an ID token is accepted',
  { ...limits },
  async (t) => {
    shell('kubectl create secret generic one --from-literal=a=b')
    t.match(readFileSync(`${directory}/audit.log`, 'utf8'), /"verb":"create".*"name":"one"/)
    t.ok(shell(`grep -rla 'k8s:enc:aesgcm:v1:one' '${cluster.dir}/data'`))
    const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
    const claims = { iss: issuer, aud: 'kubectl', sub: 'dev', exp: Math.floor(Date.now() / 1000) + 600 }
    const signed = `${encode({ alg: 'RS256' })}.${encode(claims)}`
    const headers = {
      authorization: `Bearer ${signed}.${sign('sha256', Buffer.from(signed), keys.privateKey).toString('base64url')}`,
    }
    const client = platform.network.httpClient({ tls: { isUnverified: true }, connectTimeoutMs: 30_000 })
    const request = { url: `${cluster.endpoint}/api/v1/pods`, headers, timeoutMs: 30_000 }
    t.match(await fetchText(platform, client, { ...request, url: 'https://127.0.0.1:29299/metrics' }), {
      status: 403,
      text: /sso:dev/,
    })
    t.match(await fetchText(platform, client, request).finally(() => client.close()), {
      status: 403,
      text: /sso:dev/,
    })
  },
)

await t.test(
  "a credential provider gets the pod's token, for an audience that RBAC allows",
  { ...limits },
  async (t) => {
    const rules = [
      { apiGroups: [''], resources: ['registry'], verbs: ['request-serviceaccounts-token-audience'] },
    ]
    const role = {
      apiVersion: 'rbac.authorization.k8s.io/v1',
      kind: 'ClusterRole',
      metadata: { name: 'pull' },
      rules,
    }
    shell(`echo '${JSON.stringify(role)}' | kubectl create -f -
    kubectl create clusterrolebinding pull --clusterrole pull --group system:nodes
    kubectl run private --image images.test/app:1
    kubectl wait pod/private --for condition=Ready --timeout 90s`)
    const { image, serviceAccountToken } = JSON.parse(readFileSync(`${directory}/login.json`, 'utf8'))
    t.equal(image, 'images.test/app')
    t.match(parseJwt(serviceAccountToken)?.claims, {
      aud: ['registry'],
      'kubernetes.io': { pod: { name: 'private' } },
    })
  },
)

await t.test(
  'an edited file is applied, unless it renames a node or changes a range',
  { ...limits },
  async (t) => {
    await cluster.mustSkedia('down')
    t.match(await upWith(config.replace('small', 'tiny')), {
      code: 64,
      stderr: /cannot rename the node small/,
    })
    t.match(await upWith(config.replace('172.21.', '172.22.')), {
      code: 64,
      stderr: /cannot change serviceCidr/,
    })
    const { stdout } = await upWith(config.replace('tlsSan: [api.test]', '').replace('gpu=yes', 'big=yes'))
    t.notMatch(JSON.stringify(cluster.file), 'api.test', 'a deleted key returns to its default')
    shell(String(/run: (.*)/.exec(stdout)?.[1]))
    t.match(shell('kubectl get node gpu -o "jsonpath={.spec.taints[*].key}"'), /^(?!.*gpu).*big/)
  },
)

await t.test(
  'a start without the file keeps its settings, and a node is removed by name',
  { ...limits },
  async (t) => {
    await cluster.mustSkedia('down')
    await cluster.mustSkedia('up', '--detach')
    t.equal(shell('kubectl get secret one -o "jsonpath={.data.a}"'), btoa('b'))
    await cluster.mustSkedia('node', 'remove', 'gpu')
    t.equal(shell('kubectl get nodes -o name'), 'node/small\n')
  },
)
