/** The keys of three control-plane machines and a worker are replaced under load. Needs root and curl. */
import { cpSync, readFileSync } from 'node:fs'
import t from 'tap'
import { pods } from '../../lib/api/core/pod.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { createApiClient } from '../../lib/client/index.ts'
import { portOf, readClusterFile } from '../../cluster/definition/cluster-file.ts'
import { renewingIdentity } from '../../cluster/state/pki/identities.ts'
import { defined } from '../../lib/platform/assert.ts'
import { readText } from '../../lib/platform/connections/http-text.ts'
import { E2eLan } from './machines.ts'
import { WriteLoad } from './write-load.ts'

const timeout = 1_500_000
const lan = new E2eLan()
const load = new WriteLoad()
const account = '/var/run/secrets/kubernetes.io/serviceaccount'
/** The sample image has no TLS client, so the pod borrows the host's. */
const borrowed = { usr: '/usr', lib: '/lib', lib64: '/lib64' }
const calling = `while sleep 0.5; do /usr/bin/curl -s -m 5 -o /dev/null -w '%{http_code} %{exitcode}\\n' --cacert ${account}/ca.crt \
  -H "Authorization: Bearer $(cat ${account}/token)" https://$KUBERNETES_SERVICE_HOST/api; done`
const caller = {
  nodeName: 'n4',
  terminationGracePeriodSeconds: 1,
  volumes: Object.entries(borrowed).map(([name, path]) => ({ name, hostPath: { path } })),
  containers: [
    {
      name: 'main',
      image: 'skedia.local/web:1',
      command: ['/bin/sh', '-c', calling],
      volumeMounts: Object.entries(borrowed).map(([name, mountPath]) => ({
        name,
        mountPath,
        readOnly: true,
      })),
    },
  ],
}

const upgrade = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  `Sec-WebSocket-Key: ${btoa('0123456789abcdef')}`,
]

t.setTimeout(timeout)
t.teardown(async () => {
  await load.stop()
  await lan.close()
})

void t.test('the old keys are refused on every port after a rotation', { timeout }, async (t) => {
  const first = await lan.addMachine()
  const second = await lan.addMachine()
  const third = await lan.addMachine()
  const worker = await lan.addMachine()
  await first.up('--advertise-address', first.address)
  for (const machine of [second, third]) await machine.join(first, 'control-plane')
  await worker.join(first, 'worker')
  const tls = renewingIdentity(third.platform, third.dir, 'admin')
  const api = createApiClient(third.platform, { servers: [third.endpoint], tls, userAgent: 'test' })
  t.teardown(() => api.close())
  await api
    .resource(pods, 'default')
    .create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'caller' }, spec: caller })
  await api.resource(secrets, 'default').create({
    apiVersion: 'v1',
    kind: 'Secret',
    type: 'kubernetes.io/service-account-token',
    metadata: { name: 'legacy', annotations: { 'kubernetes.io/service-account.name': 'default' } },
  })
  const legacyToken = async () =>
    atob((await api.resource(secrets, 'default').get('legacy')).data?.['token'] ?? '')
  const calls = async () => {
    const { body } = await api.raw({ method: 'GET', path: '/api/v1/namespaces/default/pods/caller/log' })
    return (await readText(body)).trim().split('\n')
  }
  await first.waitFor('the first call', 120_000, async () => (await calls()).includes('200 0'))

  const old = `${first.dir}-state/old`
  cpSync(`${first.dir}/pki`, old, { recursive: true })
  const oldToken = await legacyToken()
  const oldJoin = await first.joinArguments('worker')
  const { processes } = defined(readClusterFile(first.platform.files, first.dir), 'cluster.json')
  const urlOf = (name: string, port: string, path: string) => {
    const spec = defined(
      processes.find((one) => one.name === name),
      name,
    )
    return `https://${name === 'm1' ? first.address : spec.host}:${portOf(spec, port)}${path}`
  }
  const as = (name: string) => ['--cert', `${old}/${name}.crt`, '--key', `${old}/${name}.key`]
  const bearer = (token: string) => ['-H', `Authorization: Bearer ${token}`]
  const requests = {
    'load balancer': [...as('admin'), `${second.endpoint}/api`],
    apiserver: [...as('admin'), urlOf('a1', 'secure', '/api')],
    token: [...bearer(oldToken), `${first.endpoint}/api`],
    kubelet: [...as('apiserver-kubelet'), urlOf('n1', 'secure', '/pods')],
    'store client': [...as('admin-store'), urlOf('m1', 'client', '/version')],
    'store peer': [
      ...as('m1-peer'),
      ...upgrade.flatMap((header) => ['-H', header]),
      urlOf('m1', 'peer', '/'),
    ],
    'machine API': [
      ...bearer(readFileSync(`${old}/machine.key`, 'utf8')),
      '-d',
      '{}',
      `https://${second.address}:6453/rotation`,
    ],
  }
  const accepted = async () => {
    const ports: string[] = []
    for (const [name, args] of Object.entries(requests)) {
      const { stdout } = await first.run('curl', [
        '-sk',
        '--noproxy',
        '*',
        '-m',
        '20',
        '-o',
        '/dev/null',
        '-w',
        '%{http_code}',
        ...args,
      ])
      if (!['000', '401', '403'].includes(stdout)) ports.push(name)
    }
    return ports
  }
  t.same(await accepted(), Object.keys(requests))

  worker.setConnected(false)
  await second.waitFor('the loss', 60_000, async () => (await second.status()).problems.length > 0)
  t.match(await second.skedia('rotate'), { code: 1, stderr: `skedia machine remove ${worker.address}` })
  worker.setConnected(true)
  await second.waitFor('the return', 60_000, async () => (await second.status()).problems.length === 0)

  load.start(() => api)
  const startMs = performance.now()
  const command = await second.platform.processes.run({
    command: 'nsenter',
    args: [
      `--net=/run/netns/${second.namespace}`,
      process.execPath,
      'bin/skedia.js',
      'rotate',
      '--dir',
      second.dir,
    ],
    timeoutMs: timeout,
  })
  t.match(command.stdout, /default\/caller.*default\/legacy.*copies of the old one are invalid/s)
  await load.stop()
  const times = [...load.acknowledged.map(({ endMs }) => endMs), performance.now()]
  const gapMs = Math.max(...times.map((endMs, at) => endMs - (times[at - 1] ?? startMs)))
  t.comment(
    `${Math.round(performance.now() - startMs)} ms, ${times.length} writes, longest gap ${Math.round(gapMs)} ms`,
  )
  t.ok(gapMs < 10_000, 'the API has kept serving')
  t.same(await load.lost(api), [])
  t.same(await accepted(), [])

  const answered = (await calls()).length
  await first.waitFor('further calls', 60_000, async () => (await calls()).slice(answered).includes('200 0'))
  t.same(
    (await calls()).filter((line) => /^401| 60$/.test(line)),
    [],
    'the pod always had a valid token and CA',
  )
  t.match((await api.resource(pods, 'default').get('caller')).status.containerStatuses, [{ restartCount: 0 }])
  const renewed = await first.run('curl', [
    '-fsk',
    '--noproxy',
    '*',
    ...bearer(await legacyToken()),
    `${first.endpoint}/api`,
  ])
  t.equal(renewed.code, 0, 'the Secret has a new token')

  const newcomer = await lan.addMachine()
  t.match(await newcomer.skedia('join', ...oldJoin, '--detach'), {
    code: 1,
    stderr: /does not match the pin/,
  })
  for (const machine of [first, second, third, worker])
    await machine.waitFor('no problem', 60_000, async () =>
      (await machine.status()).problems.every(({ code }) => code === 'cpu-shortage'),
    )
})
