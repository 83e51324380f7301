/**
 * The process inside the namespaces. It starts a store, an apiserver and a kubelet, which are Kubernetes' if
 * it is given a kube-apiserver, and plays `input.txt` of its directory into `output.txt`.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import { execPath } from 'node:process'
import { parseArgs } from 'node:util'
import { events } from '../../../lib/api/core/event.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { createApiClient, createInformers } from '../../../lib/client/index.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { Semaphore } from '../../../lib/platform/async/semaphore.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { runAddress, startStubResolver } from '../../conformance/isolation.ts'
import { KubeApiserver } from '../../e2e/kube-apiserver.ts'
import { end, startChild, pollUntil } from '../../../harness/real/children.ts'
import { RealStoreCluster } from '../../../harness/real/store-cluster.ts'
import { recordedVersion } from '../cluster/control-plane.ts'
import { formatTranscript, parseTranscripts, type Transcript } from '../cluster/transcript.ts'
import { mirrors, TestImageRegistry } from './registry.ts'
import { testNodeName, NodeScenarioRun } from './run.ts'
import { UpstreamNode } from './upstream-node.ts'

const [directory = '', upstream] = parseArgs({ allowPositionals: true }).positionals
/** A recording mostly waits. */
const scenariosAtOnce = upstream ? 16 : 8
const port = 6443
const keys = `${directory}/apiserver`
const cgroupRoot = `/${basename(directory)}`
const skedia = (component: string) => [
  resolve('bin/skedia.js'),
  component,
  `--emulated-version=${recordedVersion}`,
]
const kubeletFlags = [
  `--kubeconfig=${keys}/kubeconfig`,
  `--client-ca-file=${keys}/ca.crt`,
  `--hostname-override=${testNodeName}`,
  `--node-ip=${runAddress}`,
  `--cgroup-root=${cgroupRoot}`,
  `--resolv-conf=${directory}/node-resolv.conf`,
  '--cluster-dns=10.96.0.10',
  '--cluster-domain=cluster.local',
  '--eviction-hard=memory.available<1Mi',
]
const nodeResolver = `# As a DHCP client and a VPN leave it.
search stale.test
nameserver ${runAddress}
nameserver 198.18.0.2 # second
search corp.test. lab.test corp.test
options timeout:1 edns0
options timeout:2
`

const platform = createNodePlatform({ component: 'upstream', logLevel: 'silent' })
const registry = new TestImageRegistry()
const store = new RealStoreCluster({
  program: upstream ? 'etcd' : 'skedia',
  dir: `${directory}/store`,
  basePort: 2379,
})
const server = new KubeApiserver(platform, {
  ...(upstream ? { binary: upstream } : { binary: execPath, leadingArgs: skedia('apiserver') }),
  dir: keys,
  port,
  etcdUrls: [store.clientUrl(0)],
  flags: [
    '--allow-privileged',
    `--kubelet-client-certificate=${keys}/leaf.crt`,
    `--kubelet-client-key=${keys}/leaf.key`,
    '--kubelet-preferred-address-types=InternalIP',
  ],
})
const parts: { close(): unknown }[] = [await startStubResolver(), registry, store, server]
try {
  writeFileSync(`${directory}/node-resolv.conf`, nodeResolver)
  await registry.start()
  await store.start(1)
  await server.start()
  await startKubelet()
  await pollUntil(
    'the node is Ready',
    async () => JSON.stringify(await server.request('GET', '/api/v1/nodes')).includes('KubeletReady'),
    { everyMs: 200 },
  )
  const played = await playAll(parseTranscripts(readFileSync(`${directory}/input.txt`, 'utf8')))
  writeFileSync(`${directory}/output.txt`, played.map(formatTranscript).join('\n'))
} finally {
  for (const part of parts.reverse()) await part.close()
}

async function startKubelet(): Promise<void> {
  if (upstream === undefined) {
    const args = [
      ...skedia('kubelet'),
      ...kubeletFlags,
      `--root-dir=${directory}/kubelet`,
      ...Object.entries(mirrors).map((pair) => `--registry-mirror=${pair.join('=')}`),
    ]
    const child = startChild({ path: execPath, args, name: 'kubelet', directory })
    parts.push({ close: () => end(child) })
    return
  }
  for (const controller of existsSync('/sys/fs/cgroup/cgroup.controllers')
    ? ['']
    : readdirSync('/sys/fs/cgroup'))
    mkdirSync(`/sys/fs/cgroup/${controller}${cgroupRoot}`, { recursive: true })
  const node = new UpstreamNode(`${dirname(upstream)}/kubelet`, `${keys}/kubeconfig`)
  parts.push(node)
  // Kubernetes' kubelet reports a failure only in the next sync, so sync often. Its default rate limits would
  // make pulls fail.
  const pace = { syncFrequency: '3s', registryPullQPS: 0, serializeImagePulls: false, eventRecordQPS: 1000 }
  await node.start({
    flags: kubeletFlags,
    configuration: { enableServer: true, cgroupsPerQOS: true, ...pace },
    mirrors,
    sharesMounts: true,
  })
}

async function playAll(scenarios: readonly Transcript[]): Promise<readonly Transcript[]> {
  const read = (name: string) => readFileSync(`${keys}/${name}`, 'utf8')
  const client = createApiClient(platform, {
    servers: [`https://127.0.0.1:${port}`],
    tls: {
      certificateAuthority: read('ca.crt'),
      certificate: read('leaf.crt'),
      privateKey: read('leaf.key'),
    },
    userAgent: 'scenario',
  })
  const tasks = new TaskGroup((error) => platform.fatal(error))
  parts.push(client, tasks)
  const informers = createInformers(platform, client, tasks)
  const allPods = informers.for(pods).orEmpty
  const allEvents = informers.for(events).orEmpty
  informers.start()
  const observe = (namespace: string) => {
    const [pod] = allPods.list(namespace)
    return pod && { pod, events: allEvents.list(namespace) }
  }
  const machine = { server, registry, clock: platform.clock, processes: platform.processes, observe }
  const turns = new Semaphore(scenariosAtOnce)
  const runs = scenarios.map(
    ({ snapshots, ...scenario }, index) =>
      new NodeScenarioRun(machine, index, upstream ? scenario : { ...scenario, snapshots }),
  )
  await Promise.all(runs.map((run) => turns.run(() => run.play(), tasks.signal)))
  return runs.map((run) => run.transcript())
}
