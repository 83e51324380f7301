/** Tests authentication and authorization against a real server, with TLS, certificates and tokens. */
import t from 'tap'
import type { HttpClient } from '../lib/platform/network.ts'
import { createCa, issueCertificate } from '../lib/platform/node/certificates.ts'
import { createTokenKey } from '../lib/platform/node/token-key.ts'
import { createNodePlatform } from '../lib/platform/node/platform.ts'
import { startApiserver } from './index.ts'
import { MemoryStore } from './memory-store.fixture.ts'

/**
 * `+` is allowed, `.` is 403 and `-` is 401. Relative paths are in the default namespace, where jane has the
 * edit role and joe has view. Bodies are empty, so admission is not tested. A nonexistent pod is not related
 * to any node.
 */
const matrix = `
                                                     nobody eve joe jane root kubelet scheduler manager proxy deployer
GET    /version                                      +      +   +   +    +    +       +         +       +     +
GET    /apis                                         .      +   +   +    +    +       +         +       +     +
GET    /metrics                                      .      .   .   .    +    .       .         .       .     .
GET    pods                                          .      .   +   +    +    .       +         +       +     +
GET    pods?fieldSelector=spec.nodeName=n1           .      .   +   +    +    +       +         +       +     +
GET    pods?fieldSelector=spec.nodeName=n2           .      .   +   +    +    .       +         +       +     +
POST   pods                                          .      .   .   +    +    +       .         .       .     .
DELETE pods/x                                        .      .   .   +    +    +       +         .       .     .
POST   pods/x/binding                                .      .   .   .    +    .       +         .       .     .
POST   pods/x/eviction                               .      .   .   +    +    .       .         .       .     .
GET    pods/x/exec                                   .      .   .   +    +    .       .         .       .     .
PUT    pods/x/status                                 .      .   .   .    +    +       +         .       .     .
GET    secrets                                       .      .   .   +    +    .       .         +       .     .
GET    secrets/x                                     .      .   .   +    +    .       .         +       .     .
GET    configmaps/x                                  .      .   +   +    +    .       .         +       .     .
POST   serviceaccounts/x/token                       .      .   .   +    +    .       .         +       .     .
GET    deployments.apps                              .      .   +   +    +    .       .         +       .     +
PUT    deployments.apps/x/status                     .      .   .   .    +    .       .         .       .     +
POST   replicasets.apps                              .      .   .   +    +    .       .         .       .     +
GET    services                                      .      .   +   +    +    +       +         +       +     .
GET    roles.rbac.authorization.k8s.io               .      .   .   .    +    .       .         +       .     .
POST   rolebindings.rbac.authorization.k8s.io        .      .   .   .    +    .       .         .       .     .
GET    /api/v1/nodes                                 .      .   .   .    +    .       +         +       +     .
GET    /api/v1/nodes/n1                              .      .   .   .    +    +       +         .       +     .
GET    /api/v1/nodes/n2                              .      .   .   .    +    .       +         .       +     .
GET    /api/v1/nodes/n1/proxy/x                      .      .   .   .    +    .       .         .       .     .
PUT    /api/v1/nodes/n1/status                       .      .   .   .    +    +       .         .       .     .
GET    /api/v1/persistentvolumes                     .      .   .   .    +    .       +         +       .     .
`

const merge = 'application/merge-patch+json'

function pathOf(subpath: string): string {
  if (subpath.startsWith('/')) return subpath
  const [, resource = '', group = '', rest = ''] = /^([a-z]+)(?:\.([a-z0-9.]+))?(.*)$/.exec(subpath) ?? []
  const root = group === '' ? '/api/v1' : `/apis/${group}/v1`
  return `${root}/namespaces/default/${resource}${rest}`
}

async function started() {
  const platform = createNodePlatform({ component: 'matrix', logLevel: 'error' })
  const ca = await createCa({ commonName: 'ca' })
  const proxies = await createCa({ commonName: 'front-proxy-ca' })
  const identityOf = async (commonName: string, organizations: readonly string[] = [], issuer = ca) => ({
    certificateAuthority: ca.certificate,
    ...(await issueCertificate(issuer, {
      commonName,
      organizations,
      ipAddresses: ['127.0.0.1'],
      usages: ['server', 'client'],
    })),
  })
  const tls = await identityOf('kube-apiserver')
  const key = await createTokenKey()
  const server = await startApiserver(platform, {
    name: 'a1',
    bindAddresses: [{ host: '127.0.0.1', port: 0 }],
    advertiseAddress: { host: '10.0.0.1', port: 6443 },
    tls,
    store: new MemoryStore(),
    serviceAccountKey: { privateKey: key.privateKey, publicKeys: [key.publicKey] },
    serviceAccountIssuer: 'https://kubernetes.default.svc',
    kubeletClientTls: tls,
    serviceCidr: '10.96.0.0/16',
    clusterDomain: 'cluster.local',
    authentication: {
      frontProxy: {
        authorities: proxies.certificate,
        allowedNames: [],
        usernameHeaders: ['X-Remote-User'],
        groupHeaders: ['X-Remote-Group'],
        uidHeaders: [],
        extraHeaderPrefixes: [],
      },
    },
  })
  const port = server.addresses[0]?.port ?? 0
  const clients: HttpClient[] = []
  const caller = (client: HttpClient, credentials: Readonly<Record<string, string>> = {}) => {
    clients.push(client)
    return async (method: string, path: string, body?: unknown) => {
      const headers = {
        'content-type': method === 'PATCH' ? merge : 'application/json',
        ...credentials,
      }
      const content = method === 'GET' ? {} : { body: JSON.stringify(body ?? {}) }
      const url = `https://127.0.0.1:${port}${path}`
      const response = await client.request({ method, url, headers, ...content })
      let text = ''
      for (let chunk = await response.body.read(); chunk; chunk = await response.body.read())
        text += Buffer.from(chunk).toString('utf8')
      return { status: response.status, text }
    }
  }
  const connectTimeoutMs = 5_000
  const bare = { certificateAuthority: ca.certificate }
  return {
    server,
    withCertificate: async (name: string, groups: readonly string[] = []) =>
      caller(platform.network.httpClient({ tls: await identityOf(name, groups), connectTimeoutMs })),
    withToken: (token?: string) =>
      caller(
        platform.network.httpClient({ tls: bare, connectTimeoutMs }),
        token === undefined ? {} : { authorization: `Bearer ${token}` },
      ),
    /** Sends front proxy headers, with a certificate from either the front proxy CA or the cluster CA. */
    speakingFor: async (user: string, groups: string, isProxy: boolean) => {
      const tls = await identityOf('somebody', [], isProxy ? proxies : ca)
      const headers = { 'x-remote-user': user, 'x-remote-group': groups }
      return caller(platform.network.httpClient({ tls, connectTimeoutMs }), headers)
    },
    close: async () => {
      for (const client of clients) client.close()
      await server.close()
    },
  }
}

type Call = ReturnType<Awaited<ReturnType<typeof started>>['withToken']>

/** Creates the role bindings and a ServiceAccount. */
async function prepare(root: Call): Promise<string> {
  const group = 'rbac.authorization.k8s.io'
  for (const [name, role] of [
    ['joe', 'view'],
    ['jane', 'edit'],
  ] as const)
    await root('POST', `/apis/${group}/v1/namespaces/default/rolebindings`, {
      apiVersion: `${group}/v1`,
      kind: 'RoleBinding',
      metadata: { name },
      roleRef: { apiGroup: group, kind: 'ClusterRole', name: role },
      subjects: [{ kind: 'User', apiGroup: group, name }],
    })
  const account = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } }
  await root('POST', '/api/v1/namespaces/default/serviceaccounts', account)
  const accounts = '/api/v1/namespaces/kube-system/serviceaccounts'
  const metadata = { name: 'deployment-controller' }
  await root('POST', accounts, { apiVersion: 'v1', kind: 'ServiceAccount', metadata })
  const request = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', spec: {} }
  const issued = await root('POST', `${accounts}/deployment-controller/token`, request)
  return String(JSON.parse(issued.text).status?.token)
}

void t.test('each identity has exactly the permissions in the matrix', async (t) => {
  const world = await started()
  const root = await world.withCertificate('kubernetes-admin', ['system:masters'])
  while (!world.server.isReady()) await root('GET', '/readyz')
  const token = await prepare(root)
  const callers: Readonly<Record<string, Call>> = {
    nobody: world.withToken(),
    eve: await world.withCertificate('eve'),
    joe: await world.withCertificate('joe'),
    jane: await world.withCertificate('jane'),
    root,
    kubelet: await world.withCertificate('system:node:n1', ['system:nodes']),
    scheduler: await world.withCertificate('system:kube-scheduler'),
    manager: await world.withCertificate('system:kube-controller-manager'),
    proxy: await world.withCertificate('system:kube-proxy', ['system:node-proxier']),
    deployer: world.withToken(token),
  }
  const [head = '', ...rows] = matrix.split('\n').filter((line) => line.trim() !== '')
  const names = head.trim().split(/\s+/)
  t.same(names, Object.keys(callers))
  for (const row of rows) {
    const [method = '', subpath = '', ...cells] = row.trim().split(/\s+/)
    const found = await Promise.all(
      names.map(async (name) => {
        const { status } = (await callers[name]?.(method, pathOf(subpath))) ?? { status: 0 }
        return status === 403 ? '.' : status === 401 ? '-' : '+'
      }),
    )
    t.same(found.join(' '), cells.join(' '), `${method} ${subpath}`)
  }
  const secrets = pathOf('secrets')
  const proxied = world.speakingFor('x', 'system:masters', true)
  const pretended = world.speakingFor('x', 'system:masters', false)
  t.equal((await (await proxied)?.('GET', secrets))?.status, 200, 'headers from a front proxy are trusted')
  t.equal((await (await pretended)?.('GET', secrets))?.status, 403, 'headers from other clients are ignored')
  t.equal(
    (await world.withToken('nonsense')('GET', '/version')).status,
    401,
    'an invalid token is not treated as anonymous',
  )
  await world.close()
})
