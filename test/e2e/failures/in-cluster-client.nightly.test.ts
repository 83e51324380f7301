/**
 * A pod that watches through the `kubernetes` Service, while each apiserver freezes in turn. A NetworkPolicy
 * allows it only the ports of that Service's endpoints.
 */
import { existsSync } from 'node:fs'
import t from 'tap'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { networkPolicies } from '../../../lib/api/networking/network-policy.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { readText } from '../../../lib/platform/connections/http-text.ts'
import { stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { adminClient } from '../../bench/cluster/workload.ts'
import { E2eCluster, testTimeoutMs } from '../cluster.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')
if (!existsSync('/usr/bin/curl')) skipFile(t, 'needs curl')

const basePort = 29_500
const cluster = new E2eCluster('in-cluster-client', basePort)
const account = '/var/run/secrets/kubernetes.io/serviceaccount'
/** The sample image has no TLS client, so the pod borrows the host's. */
const borrowed = ['usr', 'lib', 'lib64'].filter((name) => existsSync(`/${name}`))
/** Like client-go, it keeps its connection for as long as that stays open. */
const watching = `while sleep 0.1; do /usr/bin/curl -sN --cacert ${account}/ca.crt \
  -H "Authorization: Bearer $(cat ${account}/token)" \
  "https://$KUBERNETES_SERVICE_HOST/api/v1/namespaces/default/configmaps?watch=true"; done`
const spec = {
  terminationGracePeriodSeconds: 1,
  volumes: borrowed.map((name) => ({ name, hostPath: { path: `/${name}` } })),
  containers: [
    {
      name: 'main',
      image: 'skedia.local/web:1',
      command: ['/bin/sh', '-c', watching],
      volumeMounts: borrowed.map((name) => ({ name, mountPath: `/${name}`, readOnly: true })),
    },
  ],
}

t.setTimeout(3 * testTimeoutMs)
t.teardown(() => cluster.purge())

void t.test('a pod leaves a frozen apiserver within 5 s', { timeout: 2 * testTimeoutMs }, async (t) => {
  await cluster.create()
  const { clock } = cluster.platform
  const connect = (number: number) => adminClient(cluster, `https://127.0.0.1:${basePort + number}`, 'test')
  const clients = { a1: connect(1), a2: connect(2) }
  t.teardown(() => Object.values(clients).forEach((client) => client.close()))
  const binding = 'create rolebinding view --clusterrole=view --serviceaccount=default:default'
  t.equal((await cluster.run('kubectl', binding.split(' '))).code, 0)
  const ports = [1, 2].map((number) => ({ port: basePort + number }))
  await clients.a1.resource(networkPolicies, 'default').create({
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'only-the-endpoints' },
    spec: { podSelector: {}, policyTypes: ['Egress'], egress: [{ ports }] },
  })
  await clients.a1
    .resource(pods, 'default')
    .create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'watcher' }, spec })
  const announce = async (via: keyof typeof clients, name: string): Promise<void> => {
    await clients[via]
      .resource(configMaps, 'default')
      .create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })
    await cluster.waitFor(`the pod to see ${name}`, 60_000, async () => {
      const log = await clients[via].raw({
        method: 'GET',
        path: '/api/v1/namespaces/default/pods/watcher/log',
      })
      return (await readText(log.body)).includes(name)
    })
  }
  for (const [frozen, other] of [
    ['a1', 'a2'],
    ['a2', 'a1'],
  ] as const) {
    await cluster.waitFor(
      'a healthy cluster',
      60_000,
      async () => (await cluster.status()).problems.length === 0,
    )
    await announce(other, `before-${frozen}`)
    const pid = defined(cluster.pids().get(frozen), frozen)
    const startMs = clock.monotonicMs()
    process.kill(pid, 'SIGSTOP')
    await announce(other, `during-${frozen}`).finally(() => process.kill(pid, 'SIGCONT'))
    const tookMs = Math.round(clock.monotonicMs() - startMs)
    t.ok(tookMs < stretchMs(5000, clock.slowdown()), `${tookMs} ms while ${frozen} was frozen`)
  }
})
