import t from 'tap'
import { silentLog } from '../../lib/platform/log.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import type { User } from '../authn/user.ts'
import { parseRequestInfo } from '../pipeline/request-info.ts'
import { type Body, ServerWorld } from '../server.fixture.ts'
import { createLogSink } from './log-sink.ts'
import { evaluateAuditPolicy, parseAuditPolicy } from './policy.ts'

const head = 'apiVersion: audit.k8s.io/v1\nkind: Policy\n'

void t.test('the first matching rule applies, and unmatched requests are not audited', (t) => {
  const policy = parseAuditPolicy(`${head}omitStages: [RequestReceived]
rules:
- {level: None, users: ['system:kube-proxy'], verbs: [watch], resources: [{group: '', resources: [endpoints]}]}
- {level: None, userGroups: ['system:authenticated'], nonResourceURLs: ['/api*', /version]}
- {level: Request, resources: [{group: '', resources: [configmaps], resourceNames: [me]}], namespaces: [kube-system]}
- {level: Metadata, resources: [{group: '', resources: [secrets, 'pods/*']}], omitManagedFields: true}
- {level: RequestResponse, verbs: [delete]}
`)
  const user = (name: string): User => ({ name, uid: '', groups: ['system:authenticated'], extra: {} })
  const rows: readonly (readonly [string, string, string])[] = [
    ['system:kube-proxy', 'GET /api/v1/endpoints?watch=1', 'None'],
    ['jane', 'GET /version', 'None'],
    ['jane', 'GET /api/v1/namespaces/kube-system/configmaps/me', 'Request'],
    ['jane', 'GET /api/v1/namespaces/default/configmaps/me', 'None'],
    ['jane', 'GET /api/v1/namespaces/default/pods/a/log', 'Metadata'],
    ['jane', 'DELETE /apis/apps/v1/namespaces/default/deployments/a', 'RequestResponse'],
  ]
  for (const [name, request, level] of rows) {
    const [method = '', url = ''] = request.split(' ')
    t.equal(evaluateAuditPolicy(policy, parseRequestInfo(method, url), user(name)).level, level, request)
  }
  const secret = evaluateAuditPolicy(policy, parseRequestInfo('GET', '/api/v1/secrets'), user('jane'))
  t.match(secret, { omitStages: ['RequestReceived'], omitManagedFields: true })
  t.end()
})

void t.test('an empty or invalid policy is rejected', (t) => {
  t.throws(() => parseAuditPolicy('kind: Pod'), /kind Policy/)
  t.throws(() => parseAuditPolicy(head), /0 rules/)
  t.throws(() => parseAuditPolicy(`${head}rules: [{level: All}]`), /rules\[0\]\.level/)
  t.throws(
    () => parseAuditPolicy(`${head}rules: [{level: None, omitStages: [Begin]}]`),
    /Begin is not one of/,
  )
  t.throws(
    () => parseAuditPolicy(`${head}rules: [{level: None, namespaces: [x], nonResourceURLs: [/x]}]`),
    /both/,
  )
  t.end()
})

/** Starts an API server with log and webhook backends, and captures their events. */
async function audited(rules: string) {
  const world = new ServerWorld(7n)
  const sent: Body[] = []
  const collector = world.platformOn('collector').network.listenHttp({
    address: { host: 'collector', port: 80 },
    tls: undefined,
    handler: {
      request: async ({ body }) => {
        const chunk = await body.read()
        sent.push(...Object.values<Body>(JSON.parse(new TextDecoder().decode(chunk)).items))
        return { status: 200, headers: {} }
      },
    },
  })
  await world.settle(collector)
  const server = await world.settle(
    world.launch('a1', {
      admission: { podSecurity: { exemptions: { runtimeClasses: ['free'] } } },
      audit: {
        policy: parseAuditPolicy(`${head}rules: ${rules}`),
        log: { path: '/log/audit.log', sizeMbMax: 100, backupsMax: 0, ageDaysMax: 0 },
        webhook: {
          webhook: { url: 'http://collector/', tls: {} },
          bufferMax: 100,
          batchMax: 50,
          waitMsMax: 1_000,
          backoffMs: 100,
        },
      },
    }),
  )
  await world.world.runUntil(() => server.isReady(), 10_000)
  const logged = (): readonly Body[] =>
    world
      .platformOn('a1')
      .files.readText('/log/audit.log')
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
  return { world, logged, sent }
}

const configMaps = '/api/v1/namespaces/default/configmaps'

void t.test('events record the user, verb, object and outcome', async (t) => {
  const { world, logged, sent } = await audited('[{level: RequestResponse, omitManagedFields: true}]')
  const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' }, data: { x: '1' } }
  const as = { headers: { 'impersonate-user': 'jane', 'user-agent': 'test/1' } }
  await world.call('POST', configMaps, object)
  await world.call('GET', `${configMaps}/a`, undefined, as)
  await world.call('GET', '/api/v1/pods', undefined, { user: '', headers: { authorization: 'Bearer x' } })
  const [received, complete, , refused, , unknown] = logged()
  t.match(received, { stage: 'RequestReceived', verb: 'create', user: { username: 'kubernetes-admin' } })
  t.notOk(received?.['requestObject'])
  t.match(complete, {
    kind: 'Event',
    stage: 'ResponseComplete',
    level: 'RequestResponse',
    auditID: received?.['auditID'],
    requestURI: configMaps,
    objectRef: { resource: 'configmaps', namespace: 'default', name: 'a', apiVersion: 'v1' },
    responseStatus: { code: 201 },
    requestObject: { data: { x: '1' } },
    responseObject: { metadata: { name: 'a' } },
    annotations: { 'authorization.k8s.io/decision': 'allow' },
  })
  t.notOk(complete?.['responseObject']?.['metadata']?.['managedFields'])
  t.match(refused, {
    impersonatedUser: { username: 'jane' },
    userAgent: 'test/1',
    responseStatus: { code: 403, reason: 'Forbidden' },
    annotations: { 'authorization.k8s.io/decision': 'forbid' },
  })
  t.match(unknown, { user: {}, responseStatus: { code: 401 } })
  await world.world.run(1_500)
  t.same(sent, logged(), 'the webhook receives the same events')
  await world.close()
})

void t.test('a watch is audited when it starts and when it ends', async (t) => {
  const { world, logged } = await audited(
    '[{level: Metadata, verbs: [watch], omitStages: [RequestReceived]}]',
  )
  const body = await world.open('GET', `${configMaps}?watch=1&timeoutSeconds=1`)
  t.same(
    logged().map((event) => event['stage']),
    ['ResponseStarted'],
  )
  while (await world.settle(body.read()));
  t.same(
    logged().map((event) => event['stage']),
    ['ResponseStarted', 'ResponseComplete'],
  )
  await world.close()
})

void t.test('rotates only regular files, and limits the number of backups', (t) => {
  const world = new SimWorld(7n)
  const { platform } = world.startProcess({ name: 'a1', machine: world.machine('a1') })
  const files = createNodeFiles()
  const directory = t.testdir()
  const options = { path: `${directory}/audit.log`, sizeMbMax: 1, backupsMax: 2, ageDaysMax: 0 }
  let wallMs = platform.clock.wallMs()
  const clock = { ...platform.clock, wallMs: () => (wallMs += 1_000) }
  const sink = createLogSink({ clock, files, log: silentLog }, options)
  files.write(`${directory}/audit-1-notes.log`, 'not a backup')
  for (let i = 0; i < 6; i += 1) sink.write({ i, text: 'x'.repeat(700_000) })
  const [foreign, ...names] = files.list(directory)
  t.equal(foreign, 'audit-1-notes.log')
  t.equal(names.length, 3)
  t.match(names[0], /^audit-2026-01-01T00-00-\d\d\.\d{3}\.log$/)
  t.match(files.readText(`${directory}/audit.log`), /^{"i":5/)
  files.write(`${directory}/elsewhere`, '')
  files.symlink(`${directory}/elsewhere`, `${directory}/link`)
  const linked = createLogSink({ clock, files, log: silentLog }, { ...options, path: `${directory}/link` })
  for (let i = 0; i < 2; i += 1) linked.write({ i, text: 'x'.repeat(700_000) })
  t.equal(files.stat(`${directory}/link`)?.type, 'symlink')
  t.ok((files.stat(`${directory}/elsewhere`)?.sizeBytes ?? 0) > 1_400_000)
  t.end()
})

void t.test('events include audit annotations from PodSecurity and admission policies', async (t) => {
  const { world, logged } = await audited('[{level: Metadata}]')
  await world.call('POST', '/api/v1/namespaces', {
    metadata: { name: 'a', labels: { 'pod-security.kubernetes.io/audit': 'restricted' } },
  })
  const resourceRules = [{ apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources: ['*/scale'] }]
  const root = '/apis/admissionregistration.k8s.io/v1/validatingadmission'
  const metadata = { name: 'p' }
  const auditAnnotations = [{ key: 'count', valueExpression: 'string(object.spec.replicas)' }]
  await world.call('POST', `${root}policies`, {
    metadata,
    spec: { matchConstraints: { resourceRules }, auditAnnotations },
  })
  await world.call('POST', `${root}policybindings`, {
    metadata,
    spec: { policyName: 'p', validationActions: ['Audit'] },
  })
  await world.world.run(100)
  const path = '/api/v1/namespaces/a/replicationcontrollers'
  const annotation = (key: string) => logged().at(-1)?.['annotations']?.[key]
  for (const name of ['free', 'held']) {
    const template = {
      metadata: { labels: { name } },
      spec: { runtimeClassName: name, containers: [{ name: 'c', image: 'x' }] },
    }
    await world.call('POST', path, { metadata: { name }, spec: { template } })
    t.equal(annotation('pod-security.kubernetes.io/audit-violations') === undefined, name === 'free', name)
  }
  await world.call('PUT', `${path}/held/scale`, { spec: { replicas: 3 } })
  t.equal(annotation('p/count'), '3')
  await world.close()
})
