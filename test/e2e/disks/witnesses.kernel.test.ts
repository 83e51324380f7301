/** Each fault of real pods is complete for its whole duration, and counts only if its witness was seen. */
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { promisify } from 'node:util'
import t from 'tap'
import { resources, startCluster } from '../../../cli/exports/index.ts'
import { type ApplicationClient, deploy, describeRun, type Replica } from '../../../cli/exports/testing.ts'
import type { UntimedFault } from '../../../lib/faults/fault.ts'
import { testTimeoutMs as timeout } from '../cluster.ts'
import { requireLoopDisks } from './loop-devices.ts'

requireLoopDisks(t)
t.setTimeout(3 * timeout)
const runsDir = mkdtempSync(`${tmpdir()}/skedia-witnesses-`)
const cluster = await startCluster({
  members: 1,
  nodes: 2,
  runtime: 'runc',
  volumeType: 'disk',
  timeoutMs: 60_000,
})
t.teardown(() => cluster.close().then(() => rmSync(runsDir, { recursive: true })))

/** Appends each query to a log, and returns the log for an empty query. */
const server = String.raw`mkdir -p /tmp/cgi-bin; touch /data/log
  printf '#!/bin/sh\necho "\r"; [ -z "$QUERY_STRING" ] && cat /data/log || { echo $QUERY_STRING | cat >>/data/log && echo ok; }\n' >/tmp/cgi-bin/q
  chmod +x /tmp/cgi-bin/q; exec httpd -f -p 8080 -h /tmp`
const image = 'skedia.local/web:1'
const labels = { app: 'db' }
const container = {
  name: 'db',
  image,
  command: ['sh', '-c', server],
  ports: [{ containerPort: 8080 }],
  volumeMounts: [{ name: 'data', mountPath: '/data' }],
}
const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '32Mi' } } }
const onN1 = { terminationGracePeriodSeconds: 1, nodeSelector: { 'kubernetes.io/hostname': 'n1' } }
const podOf = (name: string, ...containers: readonly object[]) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name },
  spec: { ...onN1, containers },
})
await cluster.apply(
  {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'db' },
    spec: {
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { ...onN1, containers: [container] } },
      volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
    },
  },
  podOf('peer', { name: 'peer', image, command: ['sleep', '999'] }),
)
const app = await deploy(cluster, { selector: 'app=db' })

async function ask({ address }: Replica, query: string, signal: AbortSignal): Promise<string> {
  return (await fetch(`http://${address}/cgi-bin/q?${query}`, { signal })).text()
}

/** `padding` makes each entry of the log longer. */
function clientWith(padding: string): ApplicationClient {
  return {
    runsDir,
    timeoutMs: 500,
    write: async (replica, value, signal) => (await ask(replica, `${padding}v${value}.`, signal)) === 'ok\n',
    read: async (replica, signal) => (await ask(replica, '', signal)).match(/(?<=v)\d+(?=\.)/g) ?? [],
  }
}

async function inPod(pod: string, script: string): Promise<string> {
  const args = ['--kubeconfig', cluster.kubeconfigPath, 'exec', pod, '--', 'sh', '-c', script]
  return (await promisify(execFile)('kubectl', args, { timeout: 20_000 })).stdout
}

async function connects(pod: string, address: string): Promise<boolean> {
  return (await inPod(pod, `echo | nc -w 1 ${address} >/dev/null 2>&1; echo $?`)) === '0\n'
}

/** Runs `observe` while the fault is active. */
async function during<T>(fault: UntimedFault, observe: () => Promise<T>): Promise<T> {
  let hasBegun = false
  const schedule = [{ ...fault, atMs: 0, durationMs: 4000 }]
  const running = cluster.faults.run(schedule, {
    onInjection: () => {
      hasBegun = true
    },
  })
  await cluster.waitFor('the fault', () => hasBegun)
  try {
    return await observe()
  } finally {
    await running
  }
}

const target = 'pod/db-0'

t.test('each fault of a pod reports its witness, and stops its writes to the end', { timeout }, async (t) => {
  const faults = [
    { kind: 'kill' },
    { kind: 'pause' },
    { kind: 'isolate' },
    { kind: 'drop', percent: 100 },
  ] as const
  const schedule = faults.map((fault, at) => ({ ...fault, target, atMs: 300 + 4000 * at, durationMs: 2000 }))
  const run = await app.test(schedule, clientWith(''))
  t.match(
    describeRun(run),
    /✓ held.*ran skedia.local\/web:1, at the revision db-.*stayed down.*no CPU time(.*[1-9]\d* packets were dropped){2}.*4 of 4 faults/s,
  )
  for (const { kind, startMs, endMs } of run.application?.faults ?? []) {
    const inside = run.application?.attempts.filter(
      ({ callMs, returnMs }) => callMs > startMs + 100 && returnMs < startMs + 1900,
    )
    t.ok(endMs - startMs >= 2000 && inside?.length, kind)
    t.notOk(
      inside?.some(({ outcome }) => outcome === 'acknowledged'),
      kind,
    )
  }
})

t.test('a partition that no packet meets does not count', { timeout }, async (t) => {
  const split = { kind: 'split', target, with: [], from: ['pod/peer'], atMs: 300, durationMs: 500 } as const
  const run = await app.test([split], clientWith(''))
  t.match(
    describeRun(run),
    /inconclusive.*split at .* does not count, because no packet was dropped.*0 of 1 faults/s,
  )
})

t.test('a full disk counts once the advice is followed, and a write meets it', { timeout }, async (t) => {
  const schedule = [{ kind: 'full-disk', target, atMs: 300, durationMs: 1000 }] as const
  await inPod('db-0', ': >/data/log')
  t.match(describeRun(await app.test(schedule, clientWith(''))), /inconclusive.*store larger values/s)
  t.match(
    describeRun(await app.test(schedule, clientWith('x'.repeat(2000)))),
    /✓ held.*(write of db-0 failed|disk was full)/s,
  )
})

t.test(
  'a cut and a partition also stop the packets that lack the address of the pod',
  { timeout },
  async (t) => {
    const linkLocal = /fe80[^/]*/.exec(await inPod('db-0', 'ip -6 addr show eth0'))?.[0]
    const reaches = () => connects('peer', `${linkLocal}%eth0 8080`)
    await cluster.waitFor('the link-local address', reaches)
    t.notOk(await during({ kind: 'isolate', direction: 'both', target }, reaches))
    t.notOk(await during({ kind: 'split', target, with: [], from: ['rest'] }, reaches))
    t.ok(await cluster.waitFor('the healed link', reaches))
  },
)

t.test('a container that waits for its restart does not start in a paused pod', { timeout }, async (t) => {
  const sidecar = { name: 'sidecar', image, command: ['sleep', '999'] }
  await cluster.apply(podOf('crashing', sidecar, { name: 'db', image, command: ['false'] }))
  const statusOf = async () => {
    const { status } = await cluster.client.resource(resources.pods, 'default').get('crashing')
    return status?.containerStatuses?.find(({ name }) => name === 'db')
  }
  await cluster.waitFor(
    'a back-off',
    async () => (await statusOf())?.state?.waiting?.reason === 'CrashLoopBackOff',
  )
  const before = (await statusOf())?.restartCount
  // The pause lasts longer than the kubelet's back-off of 10 s.
  const paused = cluster.faults.run([{ kind: 'pause', target: 'pod/crashing', atMs: 0, durationMs: 13_000 }])
  await cluster.sleep(12_000)
  t.equal((await statusOf())?.restartCount, before)
  const [injection] = await paused
  t.same(injection?.witness, { isSeen: true, text: 'it used no CPU time' })
  await cluster.waitFor('the restart', async () => (await statusOf())?.restartCount !== before)
})

t.test('a partition of nodes also stops their link-local packets', { timeout }, async (t) => {
  for (const nodeName of ['n1', 'n2']) {
    const pod = podOf(nodeName, { name: 'web', image, command: ['httpd', '-f', '-p', '8090'] })
    await cluster.apply({ ...pod, spec: { ...pod.spec, nodeName, nodeSelector: {}, hostNetwork: true } })
  }
  const linkLocal = await cluster.waitFor(
    'an address',
    async () => /fe80[^/]*/.exec(await inPod('n2', 'ip -6 addr show eth0'))?.[0],
  )
  const reaches = () => connects('n1', `${linkLocal}%eth0 8090`)
  await cluster.waitFor('the link-local address', reaches)
  t.notOk(await during({ kind: 'split', target: 'node/n1', with: [], from: ['rest'] }, reaches))
})
