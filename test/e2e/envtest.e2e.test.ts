/** The programs of `skedia envtest`, started with the flags that controller-runtime's envtest passes. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { verify } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { testDefinition } from '../../apiserver/custom-resources/definitions.fixture.ts'
import { largeDefinition } from '../../apiserver/custom-resources/operators.fixture.ts'
import { readBody } from '../../apiserver/pipeline/read-body.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createTokenKey } from '../../lib/platform/node/token-key.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { end } from '../../harness/real/children.ts'
import { nightly, skip } from '../../lib/platform/testing/skip.ts'

const dir = mkdtempSync(`${tmpdir()}/skedia-envtest-`)
const etcdUrl = 'http://127.0.0.1:11471'
const port = 11_472
const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const authority = await createCa({ commonName: 'envtest' })
const admin = await issueCertificate(authority, {
  commonName: 'admin',
  organizations: ['system:masters'],
  usages: ['client'],
  days: 1,
})
const { network } = createNodePlatform({ component: 'test', logLevel: 'silent' })
const client = network.httpClient({ tls: { ...admin, isUnverified: true }, connectTimeoutMs: 10_000 })
const children: ChildProcess[] = []
t.teardown(async () => {
  client.close()
  await Promise.all(children.map((child) => end(child)))
  rmSync(dir, { recursive: true, force: true })
})

async function call(method: string, path: string, body?: object, headers = {}) {
  const url = path.startsWith('/') ? `https://127.0.0.1:${port}${path}` : path
  const response = await client.request({ method, url, headers, ...(body && { body: JSON.stringify(body) }) })
  return { ...response, text: Buffer.from(await readBody(response.body, Infinity)).toString() }
}

async function untilServed(path: string): Promise<void> {
  while ((await call('GET', path).catch(() => undefined))?.status !== 200) {
    if (children.some(({ exitCode }) => exitCode !== null)) throw new Error('a server has ended')
    await pause(20)
  }
}

function start(program: string, flags: readonly string[]): ChildProcess {
  const child = spawn(`${dir}/${program}`, flags, { stdio: ['ignore', 'ignore', 'inherit'] })
  children.push(child)
  return child
}

async function timed(what: string, run: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await run()
  const ms = performance.now() - startMs
  t.comment(`note: ${what}: ${Math.round(ms)} ms`)
  return ms
}

execFileSync(process.execPath, ['bin/skedia.js', 'envtest', dir, '--kubernetes-version=1.34'])
writeFileSync(`${dir}/ca.crt`, authority.certificate)
writeFileSync(`${dir}/sa.key`, (await createTokenKey()).privateKey)
start('etcd', [
  '--listen-peer-urls=http://localhost:0',
  `--advertise-client-urls=${etcdUrl}`,
  `--listen-client-urls=${etcdUrl}`,
  `--data-dir=${dir}/data`,
])
await untilServed(`${etcdUrl}/health`)
const server = start('kube-apiserver', [
  `--etcd-servers=${etcdUrl}`,
  '--bind-address=127.0.0.1',
  `--secure-port=${port}`,
  `--cert-dir=${dir}/certificates`,
  '--service-cluster-ip-range=10.0.0.0/24',
  `--service-account-issuer=https://127.0.0.1:${port}/`,
  `--service-account-key-file=${dir}/sa.key`,
  `--service-account-signing-key-file=${dir}/sa.key`,
  `--client-ca-file=${dir}/ca.crt`,
  '--authorization-mode=RBAC',
  '--disable-admission-plugins=ServiceAccount',
  '--allow-privileged=false',
  '--feature-gates=MutatingAdmissionPolicy=true',
  '--runtime-config=admissionregistration.k8s.io/v1alpha1=true,resource.k8s.io/v1beta2=true',
])
await timed('the API server is ready', () => untilServed('/readyz'))

void t.test("envtest's flags take effect", async (t) => {
  t.match((await call('GET', '/version')).text, '"gitVersion": "v1.34.0+')
  t.match(readFileSync(`${dir}/certificates/apiserver.crt`, 'utf8'), 'BEGIN CERTIFICATE')
  t.equal(
    (await call('GET', '/apis/admissionregistration.k8s.io/v1alpha1/mutatingadmissionpolicies')).status,
    200,
  )
  const create = (privileged: boolean) =>
    call('POST', '/api/v1/namespaces/default/pods', {
      metadata: { name: 'a' },
      spec: { containers: [{ name: 'c', image: 'x', securityContext: { privileged } }] },
    })
  t.match(await create(true), { status: 422, text: /disallowed by cluster policy/ })
  t.equal((await create(false)).status, 201)
})

void t.test(
  'the reason for a refused start reaches the test, although envtest discards the output',
  async (t) => {
    if (process.platform !== 'linux') return skip(t, 'needs Linux')
    const test = `(${dir}/kube-apiserver --runtime-config=apps/v1=false > /dev/null 2>&1) & wait`
    t.match(String(execFileSync('sh', ['-c', `sh -c '${test}' 2>&1 | cat`])), /stable APIs are always served/)
  },
)

void t.test('tokens can be verified with the published keys', async (t) => {
  const accounts = '/api/v1/namespaces/default/serviceaccounts'
  await call('POST', accounts, { metadata: { name: 'a' } })
  const { status } = JSON.parse((await call('POST', `${accounts}/a/token`, { spec: {} })).text)
  const [head, claims, signature = ''] = String(status.token).split('.')
  const { jwks_uri: url } = JSON.parse((await call('GET', '/.well-known/openid-configuration')).text)
  const [key] = JSON.parse((await call('GET', new URL(url).pathname)).text).keys
  t.ok(
    verify(
      'sha256',
      Buffer.from(`${head}.${claims}`),
      { key, format: 'jwk', dsaEncoding: 'ieee-p1363' },
      Buffer.from(signature, 'base64url'),
    ),
  )
})

void t.test('OpenAPI describes fields that refer to other types, and is compressed', async (t) => {
  const { schemas } = JSON.parse((await call('GET', '/openapi/v3/api/v1')).text).components
  t.match(schemas['io.k8s.api.core.v1.Container'].properties.livenessProbe.description, 'container liveness')
  const { headers } = await call('GET', '/openapi/v3/api/v1', undefined, { 'accept-encoding': 'gzip' })
  t.equal(headers['content-encoding'], 'gzip')
})

void t.test('metrics report a failing webhook and a deprecated resource', async (t) => {
  const rules = [{ operations: ['CREATE'], apiGroups: [''], apiVersions: ['v1'], resources: ['endpoints'] }]
  const clientConfig = { service: { namespace: 'default', name: 'nobody' } }
  await call('POST', '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations', {
    metadata: { name: 'a' },
    webhooks: [
      { name: 'a.example.test', admissionReviewVersions: ['v1'], sideEffects: 'None', rules, clientConfig },
    ],
  })
  const create = () =>
    call('POST', '/api/v1/namespaces/default/endpoints?dryRun=All', { metadata: { name: 'a' } })
  while ((await create()).status === 201);
  const { text } = await call('GET', '/metrics')
  t.match(text, /^apiserver_admission_webhook_rejection_count{error_type="calling_webhook_error".*} 1$/m)
  t.match(text, /^apiserver_requested_deprecated_apis{.*"endpoints".*} 1$/m)
})

void t.test('a CRD larger than 818 kB is applied while 25 clients keep reading', async (t) => {
  if (process.platform !== 'linux') return skip(t, 'needs Linux')
  const definition = largeDefinition(6_500)
  t.ok(JSON.stringify(definition).length > 818_000)
  // CPU time of the server's main thread, which excludes time in the run queue.
  const loopMs = () => Number.parseInt(readFileSync(`/proc/${server.pid}/schedstat`, 'utf8'), 10) / 1e6
  const read = () => call('GET', '/api/v1/namespaces/default')
  await Promise.all(Array.from({ length: 25 }, read))
  const run = { isOver: false, lastMs: loopMs(), longestMs: 0, statuses: new Set<number>() }
  const readers = Array.from({ length: 25 }, async () => {
    while (!run.isOver) {
      run.statuses.add((await read()).status)
      const nowMs = loopMs()
      run.longestMs = Math.max(run.longestMs, nowMs - run.lastMs)
      run.lastMs = nowMs
    }
  })
  const path = `${definitions}/${definition.metadata.name}?fieldManager=test`
  const wholeMs = await timed('the large definition is served', async () => {
    t.equal(
      (await call('PATCH', path, definition, { 'content-type': 'application/apply-patch+yaml' })).status,
      201,
    )
    await untilServed('/apis/operators.test/v1/monitors')
  })
  run.isOver = true
  await Promise.all(readers)
  t.comment(`note: the event loop ran for at most ${Math.round(run.longestMs)} ms between two responses`)
  t.same([...run.statuses], [200])
  t.ok(run.longestMs < wholeMs / 5)
})

void t.test('500 CRDs that are created at once are all served', { ...nightly }, async (t) => {
  const numbers = Array.from({ length: 500 }, (_, n) => n)
  const waiting = numbers.values()
  const creator = async () => {
    for (const n of waiting)
      await call(
        'POST',
        definitions,
        testDefinition({ names: { plural: `w${n}s`, singular: `w${n}`, kind: `W${n}`, shortNames: [] } }),
      )
  }
  await timed('500 definitions are served', async () => {
    await Promise.all(Array.from({ length: 25 }, creator))
    for (const n of numbers)
      await untilServed(`/apis/example.test/v1/w${n}s?resourceVersion=1&resourceVersionMatch=Exact`)
  })
  t.equal(JSON.parse((await call('GET', '/apis/example.test/v1')).text).resources.length, 1000)
})

void t.test('SIGTERM stops the apiserver while a client watches', async (t) => {
  const { body } = await client.request({
    method: 'GET',
    url: `https://127.0.0.1:${port}/api/v1/pods?watch=1`,
  })
  await body.read()
  server.kill('SIGTERM')
  t.ok((await timed('it has stopped', () => once(server, 'exit'))) < 3_000)
  t.equal(server.exitCode, 0)
})
