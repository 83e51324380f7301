/** Tests that every real runtime must pass. Later tests use the pods of earlier ones. */
import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { claimBoundTo, volumeBoundTo } from '../../lib/api/core/volume-binding.ts'
import type { Named } from '../../lib/api/persisted.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../lib/api/types.ts'
import { testContainer } from '../testing/pod-fixtures.ts'
import { type RealNode, script } from '../testing/real-node.ts'
import { dongles, TestDevicePlugin } from '../testing/test-device-plugin.ts'

export function testRuntime(node: RealNode): void {
  for (const group of [starting, ending, configuration, sharing, devices]) group(node)
}

function starting(node: RealNode): void {
  void t.test("the web image serves its pod's name at the pod IP", async (t) => {
    // Without the probe a pod is ready once its process runs, which may be before the server listens.
    const readinessProbe = { httpGet: { port: 8080 }, periodSeconds: 1 }
    await node.create('web', { containers: [testContainer('web', { readinessProbe })] })
    const pod = await node.untilPod('web', 'to be ready', isPodReady)
    const body = await node.shell(`busybox wget -Y off -qO- http://${pod.status?.podIP}:8080/`)
    t.equal(body, 'web version 1 on pod web')
    t.match(
      await node.logOf('web', 'web'),
      /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d+(Z|[+-]\d\d:\d\d) stdout F web version 1 listening on port 8080 as web\n/,
    )
  })

  void t.test('a missing executable fails the pod with StartError', async (t) => {
    await node.create('typo', { containers: [testContainer('c', { command: ['/no-such-program'] })] })
    const message = /no-such-program.*no such file/
    t.match(await node.endOf('typo'), { exitCode: 128, reason: 'StartError', message })
  })

  void t.test('exec returns output and exit code, and is rejected for an exited container', async (t) => {
    const query = new URLSearchParams(
      ['sh', '-c', 'echo "$# $HOSTNAME"; exit 4', 'sh', ''].map((word): [string, string] => [
        'command',
        word,
      ]),
    )
    const exec = (path: string) => node.stream(`/exec/default/${path}?stdout=true&${query.toString()}`)
    t.match(await exec('web/web'), /1 web\n.*"ExitCode","message":"4"/s)
    t.match(await exec('typo/c'), 'container "c" in pod "typo" is not running: it ended with exit code 128')
    t.ok((await node.host.runtime.usage(await node.idOf('web', 'web')))?.memoryBytes, 'usage is reported')
  })

  void t.test('exec of a missing program is an error, and no exit code', async (t) => {
    for (const tty of [false, true]) {
      const frames = await node.stream(`/exec/default/web/web?stdout=true&tty=${tty}&command=missing`)
      t.match(frames, /"Failure".*executable file not found.*"InternalError"/)
    }
  })

  void t.test(
    'a privileged pod with limits runs and has the host devices, even if the kubelet lacks capabilities',
    async (t) => {
      const resources = { limits: { cpu: '1', memory: '64Mi' } }
      const commands = script('test -c /dev/kmsg && echo $(ls /dev | wc -l)')
      await node.create('strong', {
        containers: [testContainer('c', { ...commands, resources, securityContext: { privileged: true } })],
      })
      t.match(await node.endOf('strong'), { exitCode: 0 })
      const count = Number((await node.logOf('strong')).split(' ').at(-1))
      t.ok(count >= Number(await node.shell('ls /dev | wc -l')) - 2, `${count} devices`)
    },
  )
}

function ending(node: RealNode): void {
  void t.test('an exit while the kubelet is down is reported after its restart', async (t) => {
    const { files } = node.platform
    const path = `${node.dir}/late`
    const wait = script(
      'until test -e /late/go; do sleep 0.1; done; printf bye > /dev/termination-log; rm /late/go; exit 7',
    )
    await node.create('late', {
      volumes: [{ name: 'v', hostPath: { path } }],
      containers: [testContainer('c', { ...wait, volumeMounts: [{ name: 'v', mountPath: '/late' }] })],
    })
    await node.untilPod('late', 'to run', isPodReady)
    await node.stop()
    files.write(`${path}/go`, '')
    await node.until('the container to end', async () => !files.exists(`${path}/go`))
    await node.start()
    t.match(await node.endOf('late'), { exitCode: 7, reason: 'Error', message: 'bye' })
    t.match(
      await node.host.runtime.list('uid-web'),
      [{ attempt: 0, state: 'running' }],
      'other containers kept running',
    )
  })

  void t.test('SIGKILL follows SIGTERM only after the grace period', async (t) => {
    const { clock } = node.platform
    for (const [name, trap] of Object.entries({ polite: 'exit 0', deaf: '' })) {
      await node.create(name, {
        containers: [testContainer('c', script(`trap "${trap}" TERM; echo trapped; sleep 1000 & wait`))],
      })
      await node.untilPod(name, 'to run', isPodReady)
      await node.until('the trap', async () => (await node.logOf(name)).includes('trapped'))
    }
    await t.resolves(node.deletePod('polite', 3600), 'a container that handles SIGTERM is deleted early')
    const startMs = clock.monotonicMs()
    await node.deletePod('deaf', 1)
    t.ok(clock.monotonicMs() - startMs >= 1000, 'a container that ignores SIGTERM gets the full grace period')
  })
}

function configuration(node: RealNode): void {
  void t.test('volumes, environment, user and read-only root follow the pod spec', async (t) => {
    await node.api.client.resource(configMaps, 'default').create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: 'settings', namespace: 'default' },
      data: { colour: 'blue' },
    })
    const commands = [
      'echo "$COLOUR $(cat /settings/colour) $(id -u):$(id -g)"',
      'touch /root-is-writable 2>/dev/null || echo read-only',
      'echo shared > /shared/file && cat /shared/file',
      'grep -c "$(hostname)" /etc/hosts',
      'cat /proc/1/oom_score_adj',
      'touch /deep/mine && stat -c %g /shared/a/b/mine',
    ].join('\n')
    await node.create('looks', {
      securityContext: { fsGroup: 4000 },
      volumes: [
        { name: 'settings', configMap: { name: 'settings' } },
        { name: 'shared', emptyDir: {} },
      ],
      containers: [
        testContainer('c', {
          ...script(commands),
          env: [{ name: 'COLOUR', valueFrom: { configMapKeyRef: { name: 'settings', key: 'colour' } } }],
          volumeMounts: [
            { name: 'settings', mountPath: '/settings' },
            { name: 'shared', mountPath: '/shared' },
            { name: 'shared', mountPath: '/deep', subPath: 'a/b' },
          ],
          securityContext: { runAsUser: 1234, runAsGroup: 2345, readOnlyRootFilesystem: true },
        }),
      ],
    })
    t.match(await node.endOf('looks'), { exitCode: 0, reason: 'Completed' })
    t.same(await node.linesOf('looks'), ['blue blue 1234:2345', 'read-only', 'shared', '1', '1000', '4000'])
  })

  void t.test('a mount path with a trailing slash does not hide the volumes below it', async (t) => {
    const volumeMounts = [
      { name: 'settings', mountPath: '/app/conf' },
      { name: 'app', mountPath: '/app/' },
    ]
    await node.create('slash', {
      volumes: [
        { name: 'settings', configMap: { name: 'settings' } },
        { name: 'app', emptyDir: {} },
      ],
      containers: [testContainer('c', { ...script('cat /app/conf/colour'), volumeMounts })],
    })
    t.match(await node.endOf('slash'), { exitCode: 0 })
  })
}

function sharing(node: RealNode): void {
  void t.test(
    'containers of a pod share address, volumes and processes, and its init container comes first',
    async (t) => {
      const volumeMounts = [{ name: 'shared', mountPath: '/shared' }]
      const poll = 'until wget -qO- http://localhost:8080/; do sleep 0.1; done; cat /shared/who; sleep 1000'
      await node.create('two', {
        shareProcessNamespace: true,
        initContainers: [testContainer('i', { ...script('echo first > /shared/who'), volumeMounts })],
        volumes: [{ name: 'shared', emptyDir: { medium: 'Memory' } }],
        containers: [testContainer('c', { ...script(poll), volumeMounts }), testContainer('web')],
      })
      await node.untilPod('two', 'to be ready', isPodReady)
      const find = async () =>
        (await node.host.runtime.list()).find((one) => one.podName === 'two' && one.containerName === 'c')
      const logText = await node.until('the response', async () => {
        const log = await node.logOf('two')
        return log.includes('first') ? log : undefined
      })
      t.match(logText, /web version 1 on pod two/)
      const { output, exitCode } = await node.host.runtime.exec(
        (await find())?.id ?? '',
        ['sh', '-c', 'ps | grep -q [h]ttpd && cat /shared/who; exit 4'],
        { timeoutMs: 5000 },
      )
      t.same({ output, exitCode }, { output: 'first\n', exitCode: 4 })
      await node.deletePod('two', 0)
    },
  )
}

function devices(node: RealNode): void {
  void t.test("a container has its plugin's device, its block volume and its huge pages", async (t) => {
    // Major 60 is reserved for local use, so these devices have no driver.
    const char = `${node.dir}/char`
    const block = `${node.dir}/block`
    await node.shell(`mknod ${char} c 60 1; mknod ${block} b 60 2`)
    const devices = [{ hostPath: char, containerPath: '/dev/dongle', permissions: 'r' }]
    const plugin = new TestDevicePlugin(node.platform.network, `${node.machine.rootDir}/device-plugins`, {
      devices,
    })
    t.teardown(() => plugin.close())
    await plugin.register()
    await node.until(
      'the node to offer the devices',
      async () => (await node.api.client.resource(nodes).get('n1')).status.allocatable?.[dongles] === '3',
    )
    const claim: PersistentVolumeClaim = {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name: 'raw', namespace: 'default', uid: 'raw' },
    }
    const volume: Named<PersistentVolume> = {
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name: 'raw' },
      spec: { local: { path: block }, volumeMode: 'Block' },
    }
    node.api.set(persistentVolumes, volumeBoundTo(volume, claim))
    node.api.set(persistentVolumeClaims, claimBoundTo(claim, volume))
    const limits = { [dongles]: '2', 'hugepages-2Mi': '4Mi' }
    await node.create('devices', {
      volumes: [
        { name: 'raw', persistentVolumeClaim: { claimName: 'raw' } },
        { name: 'huge', emptyDir: { medium: 'HugePages' } },
      ],
      containers: [
        testContainer('c', {
          ...script(
            'exec 2>&1; echo $DONGLES; cat /dev/dongle; tee /dev/dongle; stat -c "%F %T" /dev/raw; grep " /huge " /proc/mounts',
          ),
          resources: { limits, requests: limits },
          volumeDevices: [{ name: 'raw', devicePath: '/dev/raw' }],
          volumeMounts: [{ name: 'huge', mountPath: '/huge' }],
        }),
      ],
    })
    await node.endOf('devices')
    t.match(await node.linesOf('devices'), [
      'b,c',
      /No such device/,
      /not permitted/,
      'block special file 2',
      /hugetlbfs.*pagesize=2M,size=4194304/,
    ])
  })
}

/** Must run last. `directories` are the runtime's subdirectories of the kubelet's root. */
export function testCleanUp(node: RealNode, directories: readonly string[]): void {
  const { files } = node.platform
  const { rootDir, cgroupRoot, bridge } = node.machine
  void t.test('deleting all pods leaves nothing behind', async (t) => {
    await Promise.all((await node.pods.list()).items.map((pod) => node.deletePod(pod.metadata.name, 1)))
    await node.until(
      'the last checkpoint to go',
      async () => files.list(`${rootDir}/checkpoints`).length === 0,
    )
    t.same([await node.host.runtime.list(), await node.host.network.list()], [[], []])
    for (const name of [...directories, 'logs', 'log-names', '../log/pods', '../log/containers', 'pods'])
      t.same(files.list(`${rootDir}/${name}`), [], name)
    t.equal(await node.shell(`grep ${node.dir} /proc/self/mountinfo`), '')
    t.equal(
      await node.shell(
        `ls -d /sys/fs/cgroup/*${cgroupRoot}/kubepods/*/pod* /sys/fs/cgroup${cgroupRoot}/kubepods/*/pod*`,
      ),
      '',
    )
    t.equal(await node.shell(`ip -o link show master ${bridge}`), '')
    t.same(
      files.list(`${rootDir}/ipam/skedia`).filter((name) => name.startsWith('10.')),
      [],
    )
  })
}
