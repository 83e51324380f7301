/** Tests the kubelet with runc, overlayfs, cgroups and CNI. Needs root. */
import t from 'tap'
import { persistentVolumeClaims } from '../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../lib/api/core/persistent-volume.ts'
import { isPodReady } from '../lib/api/core/pod-conditions.ts'
import { pods } from '../lib/api/core/pod.ts'
import { runtimeClasses } from '../lib/api/node/runtime-class.ts'
import { resourceClaims } from '../lib/api/resource/resource-claim.ts'
import { defined } from '../lib/platform/assert.ts'
import { encodeSparseMessage } from '../lib/platform/encoding/protobuf/sparse.ts'
import { skip } from '../lib/platform/testing/skip.ts'
import { methods } from './csi/messages.ts'
import { resolveCdi } from './devices/cdi.ts'
import { draMethods, watchDeviceHealth } from './devices/messages.ts'
import { podResourcesMethods } from './devices/pod-resources.ts'
import { writeLayout } from './images/image-build.ts'
import {
  stopContainersGracefully,
  buildWebImages,
  createLinuxNodeHost,
  loadImages,
  machineArchitecture,
  type NodeHost,
} from './index.ts'
import type { Method } from './rpc/method.ts'
import { listenRpc, RpcClient } from './rpc/socket-rpc.ts'
import { hasFeature, type OciRuntime } from './runtime/oci-runtime.ts'
import { containerLogBytesMax } from './runtime/oci/container-logs.ts'
import { testCleanUp, testRuntime } from './runtime/runtime.conformance.ts'
import { LogSource } from './streaming/logs.ts'
import { maskedFrame } from './streaming/stream-client.fixture.ts'
import { testContainer } from './testing/pod-fixtures.ts'
import { RealNode, script } from './testing/real-node.ts'

const node: RealNode<NodeHost<OciRuntime>> = new RealNode(async () => ({
  ...(await createLinuxNodeHost(node.platform, {
    ...node.machine,
    runtimeRoot: `${node.dir}/runc`,
    runtimeHandlers: { second: 'runc' },
  })),
  resolveCdi: (grant) => resolveCdi(node.platform.files, grant, [node.dir]),
}))

t.before(async () => {
  await buildWebImages(node.platform, {
    directory: `${node.machine.rootDir}/images`,
    architecture: machineArchitecture(),
  })
  await node.start()
})

t.teardown(async () => {
  await node.stop()
  await node.remove()
})

testRuntime(node)

t.test('the exit code, stdout, stderr and an unterminated line are recorded', async (t) => {
  await node.create('job', {
    containers: [testContainer('c', script('echo out; echo err >&2; printf tail; exit 3'))],
  })
  t.match(await node.endOf('job'), { exitCode: 3, reason: 'Error' })
  const lines = (await node.logOf('job')).split('\n').map((line) => line.split(' ').slice(1).join(' '))
  t.same(lines.filter((line) => line !== '').sort(), ['stderr F err', 'stdout F out', 'stdout P tail'])
})

t.test('a container gets an image volume, a variable from a file and its hostnameOverride', async (t) => {
  const volumeMounts = [{ name: 'shared', mountPath: '/shared' }]
  await node.create('modern', {
    hostnameOverride: 'db.example.com',
    volumes: [
      { name: 'shared', emptyDir: {} },
      { name: 'model', image: { reference: 'skedia.local/web:2' } },
    ],
    initContainers: [testContainer('i', { ...script(`echo "A='from a file'" >/shared/env`), volumeMounts })],
    containers: [
      testContainer('c', {
        ...script(
          'echo $A; cat /proc/sys/kernel/hostname; test -d /model/bin && echo found; (: >/model/x) 2>/dev/null || echo read-only',
        ),
        env: [{ name: 'A', valueFrom: { fileKeyRef: { volumeName: 'shared', path: 'env', key: 'A' } } }],
        volumeMounts: [{ name: 'model', mountPath: '/model' }],
      }),
    ],
  })
  await node.endOf('modern')
  t.same(await node.linesOf('modern'), ['from a file', 'db.example.com', 'found', 'read-only'])
})

t.test('a DRA driver prepares a shared claim for each pod, and releases it after the last', async (t) => {
  const calls: string[] = []
  const driver = 'gpu.example.com'
  const socket = `${node.machine.rootDir}/plugins_registry/gpu.sock`
  const { metadata } = node.api.set(resourceClaims, {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    metadata: { name: 'gpu' },
    spec: {},
    status: {
      allocation: { devices: { results: [{ request: 'r', driver, pool: 'n1', device: 'a' }] } },
      reservedFor: ['gpu-a', 'gpu-b'].map((name) => ({ resource: 'pods', name, uid: `uid-${name}` })),
    },
  })
  const { prepare, unprepare } = draMethods('v1.DRAPlugin')
  const device = { poolName: 'n1', deviceName: 'a' }
  const answers: readonly (readonly [Method, Record<string, unknown>])[] = [
    [methods.GetInfo, { type: 'DRAPlugin', name: driver, supportedVersions: ['v1.DRAPlugin'] }],
    [methods.NotifyRegistrationStatus, {}],
    [
      prepare,
      {
        claims: [
          { uid: metadata.uid, result: { devices: [{ ...device, cdiDeviceIds: ['example.com/gpu=a'] }] } },
        ],
      },
    ],
    [unprepare, { claims: [{ uid: metadata.uid, result: {} }] }],
  ]
  const containerEdits = { env: ['GPU=a=1'], deviceNodes: [{ path: '/dev/gpu0', hostPath: '/dev/zero' }] }
  node.platform.files.write(
    `${node.dir}/gpu.json`,
    JSON.stringify({ kind: 'example.com/gpu', devices: [{ name: 'a', containerEdits }] }),
  )
  const listener = await listenRpc(node.platform.network, socket, (call) => {
    const report = { devices: [{ device, health: 'Unhealthy' as const, message: 'too hot' }] }
    if (call.path === watchDeviceHealth.path)
      return call.send(encodeSparseMessage(watchDeviceHealth.response, report))
    const [method, answer] = defined(
      answers.find(([{ path }]) => path === call.path),
      call.path,
    )
    call.onMessage = () => {
      calls.push(method.name)
      call.reply(encodeSparseMessage(method.response, answer))
    }
  })
  t.teardown(() => listener.close())
  const resourceClaimsOfPod = [{ name: 'gpu', resourceClaimName: 'gpu' }]
  const using = (text: string) => ({
    resourceClaims: resourceClaimsOfPod,
    containers: [testContainer('c', { ...script(text), resources: { claims: [{ name: 'gpu' }] } })],
  })
  await node.create('gpu-a', using('sleep 600'))
  const { status } = await node.untilPod('gpu-a', 'to run', isPodReady)
  t.same(status?.containerStatuses?.[0]?.allocatedResourcesStatus, [
    {
      name: 'claim:gpu',
      resources: [{ resourceID: 'example.com/gpu=a', health: 'Unhealthy', message: 'too hot' }],
    },
  ])
  const lister = new RpcClient(node.platform.network, `${node.machine.rootDir}/pod-resources/kubelet.sock`)
  t.teardown(() => lister.close())
  const used = {
    name: 'gpu-a',
    containers: [{ claims: [{ name: 'gpu', devices: [{ driver, ...device }] }] }],
  }
  t.match(await lister.call(podResourcesMethods.get, { name: 'gpu-a', namespace: 'default' }), { pod: used })
  t.match((await lister.call(podResourcesMethods.list, {})).pods?.at(-1), used)
  t.match((await lister.call(podResourcesMethods.alphaList, {})).pods?.at(-1), { name: 'gpu-a' })
  await node.create('gpu-b', using('echo $GPU; test -c /dev/gpu0 && echo device'))
  await node.endOf('gpu-b')
  t.same(await node.linesOf('gpu-b'), ['a=1', 'device'])
  await node.deletePod('gpu-b', 1)
  t.same(calls.slice(2), ['NodePrepareResources', 'NodePrepareResources'])
  await node.deletePod('gpu-a', 1)
  t.same(calls.slice(4), ['NodeUnprepareResources'])
})

t.test('a recursive read-only mount covers the mounts below it', async (t) => {
  if (!hasFeature(await node.host.runtime.info(), 'recursiveReadOnlyMounts'))
    return skip(t, 'needs Linux 5.12 and runc 1.1')
  const inner = `${node.dir}/outer/inner`
  await node.shell(`mkdir -p ${inner} && mount -t tmpfs none ${inner}`)
  t.teardown(() => node.shell(`umount ${inner}`))
  const volumeMounts = [
    { name: 'v', mountPath: '/plain', readOnly: true },
    { name: 'v', mountPath: '/deep', readOnly: true, recursiveReadOnly: 'Enabled' },
  ]
  await node.create('deep', {
    volumes: [{ name: 'v', hostPath: { path: `${node.dir}/outer` } }],
    containers: [
      testContainer('c', {
        ...script('for d in plain deep; do touch /$d/inner/x 2>/dev/null && echo $d; done'),
        volumeMounts,
      }),
    ],
  })
  await node.endOf('deep')
  t.notMatch(await node.logOf('deep'), 'deep')
  t.match(await node.logOf('deep'), 'plain')
})

t.test('a local volume on a blank block device is formatted once', async (t) => {
  const device = await node.shell(
    `truncate -s 16M ${node.dir}/disk && losetup --find --show ${node.dir}/disk`,
  )
  if (device === '') return skip(t, 'no loop device is available')
  t.teardown(() => node.shell(`losetup --detach ${device}`))
  const claim = node.api.set(persistentVolumeClaims, {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'disk', annotations: { 'pv.kubernetes.io/bind-completed': 'yes' } },
    spec: { volumeName: 'disk' },
    status: { phase: 'Bound' },
  })
  const spec = { local: { path: device }, claimRef: { uid: claim.metadata.uid } }
  node.api.set(persistentVolumes, {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: 'disk' },
    spec,
  })
  for (const name of ['first', 'second']) {
    await node.create(name, {
      volumes: [{ name: 'disk', persistentVolumeClaim: { claimName: 'disk' } }],
      containers: [
        testContainer('c', {
          ...script(`echo ${name} >>/disk/log; cat /disk/log`),
          volumeMounts: [{ name: 'disk', mountPath: '/disk' }],
        }),
      ],
    })
    await node.endOf(name)
  }
  t.same(await node.linesOf('second'), ['first', 'second'])
})

t.test('a container that exceeds its memory limit is OOMKilled', async (t) => {
  const resources = { limits: { memory: '24Mi' } }
  await node.create('hungry', {
    containers: [
      testContainer('c', { ...script('dd if=/dev/zero of=/dev/null bs=200M count=1'), resources }),
    ],
  })
  t.match(await node.endOf('hungry'), { exitCode: 137, reason: 'OOMKilled' })
})

t.test('standard input reaches the container, and ends when it is closed', async (t) => {
  await node.create('input', {
    containers: [testContainer('c', { ...script('cat; echo over'), stdin: true, stdinOnce: true })],
  })
  await node.untilPod('input', 'to run', isPodReady)
  const id = (await node.host.runtime.list()).find((one) => one.podName === 'input')?.id ?? ''
  await node.host.runtime.writeInput(id, new TextEncoder().encode('hello\n'))
  await node.host.runtime.closeInput(id)
  t.match(await node.endOf('input'), { exitCode: 0 })
  const lines = (await node.logOf('input')).split('\n').map((line) => line.split(' ').slice(1).join(' '))
  t.same(lines.slice(0, 2), ['stdout F hello', 'stdout F over'])
})

t.test('exec and attach deliver the input of a client that closes at once, and then its end', async (t) => {
  const main = testContainer('c', { command: ['wc', '-c'], stdin: true, stdinOnce: true })
  await node.create('copy', { containers: [main] })
  await node.untilPod('copy', 'to run', isPodReady)
  // Channel 0 is stdin.
  const sendAndClose = (size: number) => [
    maskedFrame(2, new Uint8Array(1 + size)),
    maskedFrame(8, new Uint8Array()),
  ]
  const copy = encodeURIComponent('tee /tmp/f && wc -c </tmp/f >/proc/1/fd/1')
  const streams = 'default/copy/c?stdin=true&stdout=true'
  for (const size of [1000, 5 << 20]) {
    await node.stream(`/exec/${streams}&command=sh&command=-c&command=${copy}`, sendAndClose(size))
    await node.until(`${size} bytes`, async () => (await node.linesOf('copy')).includes(String(size)))
  }
  await node.stream(`/attach/${streams}`, sendAndClose(7))
  t.match(await node.endOf('copy'), { exitCode: 0 })
  t.same(await node.linesOf('copy'), ['1000', '5242880', '7'])
})

t.test('a container with a TTY can be resized and receives Ctrl-C', async (t) => {
  await node.create('terminal', {
    containers: [
      testContainer('c', {
        ...script('trap "exit 5" INT; read go; stty size; while :; do sleep 0.1; done'),
        stdin: true,
        tty: true,
      }),
    ],
  })
  await node.untilPod('terminal', 'to run', isPodReady)
  const id = (await node.host.runtime.list()).find((one) => one.podName === 'terminal')?.id ?? ''
  const type = (keys: string) => node.host.runtime.writeInput(id, new TextEncoder().encode(keys))
  await node.host.runtime.resize(id, { width: 99, height: 33 })
  await type('\n')
  await node.until('the size', async () =>
    (await node.logOf('terminal')).includes('33 99') ? true : undefined,
  )
  await type('\x03')
  t.match(await node.endOf('terminal'), { exitCode: 5 })
})

t.test("a RuntimeClass's handler chooses the runtime", async (t) => {
  node.api.set(runtimeClasses, {
    apiVersion: 'node.k8s.io/v1',
    kind: 'RuntimeClass',
    metadata: { name: 'other' },
    handler: 'second',
  })
  await node.create('other', { runtimeClassName: 'other' })
  await node.untilPod('other', 'to run', isPodReady)
  t.same(node.platform.files.list(`${node.dir}/skedia-second`), [await node.idOf('other')])
})

t.test("a resize that restarts the container raises the pod's limits too", async (t) => {
  const sized = (cpu: string, memory: string) => [
    testContainer('c', {
      ...script('dd if=/dev/zero of=/dev/null bs=48M count=1 && echo fits || echo killed; sleep 1000'),
      resources: { limits: { cpu, memory }, requests: { cpu, memory } },
      resizePolicy: [{ resourceName: 'memory', restartPolicy: 'RestartContainer' }],
    }),
  ]
  await node.create('resized', { restartPolicy: 'Always', containers: sized('200m', '24Mi') })
  await node.until('the first attempt', () => node.idOf('resized').then((id) => id !== ''))
  const containers = sized('400m', '96Mi')
  node.api.change(pods, 'default', 'resized', (pod) => ({ ...pod, spec: { ...pod.spec, containers } }))
  await t.resolves(node.until('the larger limit', async () => (await node.logOf('resized')).includes('fits')))
  await node.deletePod('resized', 1)
})

t.test('with hostUsers: false, root is unprivileged on the host and still owns its files', async (t) => {
  if (!hasFeature(await node.host.runtime.info(), 'userNamespaces'))
    return skip(t, 'needs Linux 6.3 and user namespaces')
  const path = `${node.dir}/mapped`
  const check = `touch /root-file /data/file /memory/file; touch /readonly/file 2>/dev/null || echo refused
    stat -c %u /bin/busybox /root-file /data/file /etc/hosts | sort -u; cat /proc/1/comm; touch /done; sleep 1000`
  await node.create('mapped', {
    hostUsers: false,
    shareProcessNamespace: true,
    volumes: [
      { name: 'data', hostPath: { path, type: 'DirectoryOrCreate' } },
      { name: 'memory', emptyDir: { medium: 'Memory' } },
    ],
    containers: [
      testContainer('c', {
        ...script(check),
        readinessProbe: { exec: { command: ['cat', '/done'] }, periodSeconds: 1, timeoutSeconds: 30 },
        volumeMounts: [
          { name: 'data', mountPath: '/data' },
          { name: 'memory', mountPath: '/memory' },
          { name: 'memory', mountPath: '/readonly', readOnly: true },
        ],
      }),
    ],
  })
  await node.untilPod('mapped', 'to run', isPodReady)
  t.same(await node.linesOf('mapped'), ['refused', '0', 'pause'])
  t.equal(await node.shell(`stat -c %u ${path}/file`), '0', 'a volume stores unshifted IDs')
  await node.stop()
  await node.start()
  const { output } = await node.host.runtime.exec(await node.idOf('mapped'), ['cat', '/proc/self/uid_map'], {
    timeoutMs: 60_000,
  })
  t.match(output, /^ +0 +[1-9]\d{4,} +65536\n$/)
  await node.deletePod('mapped', 1)
})

t.test('an image may have many layers and repeat one', async (t) => {
  const { platform, dir, machine } = node
  const architecture = machineArchitecture()
  const layerOf = (path: string, content: string | Uint8Array) => [
    { type: 'file', path, content, mode: 0o755 } as const,
  ]
  const versions = Array.from({ length: 21 }, (_, index) => layerOf('version', `${index % 20}\n`))
  const layers = [layerOf('cat', platform.files.readBytes('/bin/busybox')), ...versions]
  const image = 'skedia.local/layers:1'
  await writeLayout(platform, `${dir}/layout`, [
    { name: image, architecture, layers, config: { Cmd: ['/cat', '/version'] } },
  ])
  await loadImages(
    platform,
    { directory: `${machine.rootDir}/images`, architecture },
    { path: `${dir}/layout` },
  )
  await node.create('layers', { containers: [testContainer('c', { image })] })
  await node.endOf('layers')
  t.same(await node.linesOf('layers'), ['0'])
})

t.test('the mirror pod of a host process has its log, and no exec', async (t) => {
  const { files } = node.platform
  const logFile = `${node.dir}/m1.log`
  const isShown = async () => node.api.get(pods, 'kube-system', 'store-m1') !== undefined
  files.write(
    logFile,
    '{"time":"2026-01-01T00:00:00Z","msg":"old"}\n{"time":"2026-01-03T00:00:00Z","msg":"new"}\n',
  )
  files.write(
    node.machine.hostProcessesFile,
    JSON.stringify([{ name: 'm1', component: 'store', image: 'store:1', nodeName: 'n1', logFile }]),
  )
  await node.until('the mirror', isShown)
  const log = await node.stream('/containerLogs/kube-system/store-m1/store?sinceTime=2026-01-02T00:00:00Z')
  t.same(log.match(/old|new/g), ['new'])
  t.match(await node.stream('/exec/kube-system/store-m1/store?command=ls'), 'mirrors a host process')
  files.remove(node.machine.hostProcessesFile)
  await node.until('the mirror to go', async () => !(await isShown()))
})

t.test('a followed log has every line although the shim rotates it twice', async (t) => {
  const print = `awk 'BEGIN { for (n = 1; n <= 3000; n++) printf "%d %08000d\\n", n, 0 }'`
  await node.create('chatty', {
    containers: [testContainer('c', script(`until [ -e /tmp/go ]; do sleep 0.1; done; ${print}`))],
  })
  await node.untilPod('chatty', 'to run', isPodReady)
  const id = await node.idOf('chatty')
  const unlimited = { tailLines: undefined, limitBytes: undefined, sinceMs: undefined }
  const source = new LogSource(node.host.runtime, id, {
    isFollowed: true,
    hasTimestamps: false,
    ...unlimited,
  })
  await node.host.runtime.exec(id, ['touch', '/tmp/go'], { timeoutMs: 60_000 })
  let text = ''
  for (let chunk = await source.read(); chunk; chunk = await source.read())
    text += Buffer.from(chunk).toString()
  t.ok(text.length > 2 * containerLogBytesMax)
  t.equal(text.match(/^\d+/gm)?.join(), Array.from({ length: 3000 }, (_, at) => at + 1).join())
})

t.test(
  'node shutdown runs preStop, sends the stop signal, and stops sidecars and critical pods last',
  async (t) => {
    const path = `${node.dir}/order`
    const volumeMounts = [{ name: 'order', mountPath: '/order' }]
    const listening = (signal: string) => ({
      ...script(`trap "echo ${signal} >> /order; exit" ${signal}; echo up >> /order; sleep 1000 & wait`),
      volumeMounts,
    })
    const lifecycle = {
      stopSignal: 'SIGUSR1',
      preStop: { exec: { command: ['sh', '-c', 'echo $WORD >> /order'] } },
    }
    await node.create('last', {
      terminationGracePeriodSeconds: 60,
      volumes: [{ name: 'order', hostPath: { path, type: 'FileOrCreate' } }],
      initContainers: [testContainer('sidecar', { ...listening('TERM'), restartPolicy: 'Always' })],
      containers: [
        testContainer('c', { ...listening('USR1'), lifecycle, env: [{ name: 'WORD', value: 'hook' }] }),
      ],
    })
    await node.create('critical', {
      priority: 2_000_000_000,
      priorityClassName: 'system-cluster-critical',
      volumes: [{ name: 'order', hostPath: { path, type: 'FileOrCreate' } }],
      containers: [testContainer('c', { ...listening('USR2'), lifecycle: { stopSignal: 'SIGUSR2' } })],
    })
    for (const name of ['last', 'critical']) await node.untilPod(name, 'to run', isPodReady)
    await node.until('all traps', async () => node.platform.files.readText(path) === 'up\nup\nup\n')
    await node.stop()
    const { processes } = node.platform
    const run: typeof processes.run = (call) => {
      t.notMatch(call.args.join(' '), 'WORD', 'the hook is not among the arguments')
      return processes.run(call)
    }
    await stopContainersGracefully({ ...node.platform, processes: { ...processes, run } }, [
      node.machine.rootDir,
    ])
    t.equal(node.platform.files.readText(path), 'up\nup\nup\nhook\nUSR1\nTERM\nUSR2\n')
    await node.start()
  },
)

testCleanUp(node, ['containers', 'exits', 'sandboxes'])
