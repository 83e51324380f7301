/**
 * Runs pods on the built-in runtime or on a private containerd, and collects what each process sees of
 * itself.
 */
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import type { PodSpec } from '../../lib/api/types.ts'
import {
  createCriNodeHost,
  createLinuxNodeHost,
  loadImages,
  machineArchitecture,
  type NodeHost,
} from '../../kubelet/index.ts'
import { Containerd } from '../../kubelet/testing/containerd.ts'
import { RealNode, script } from '../../kubelet/testing/real-node.ts'
import { imageName, imageUsers } from './container-generator.ts'
import { archiveOf, type TarEntry, writeImage } from './layer-archive.ts'

/** The lines that a container prints, or `failed to start`. */
export type ContainerView = readonly string[]

/** `/capable/cat` has the file capability NET_BIND_SERVICE, and `/setuid/cat` belongs to root. */
const report = `
for cat in /bin/cat /capable/cat /setuid/cat; do
  $cat /proc/self/status 2>&1 | grep -E '^(Umask|[UG]id|Groups|Cap...|NoNewPrivs|Seccomp):|permitted' | sed "s|^|$cat |"
done
env | sed 's/^/env /'
stat -L -c 'stat %n %a %u:%g' . / /data /home/app /new /dev/shm /dev/termination-log /etc/hosts 2>/dev/null
stat -c 'device %n %F %a %t:%T' /dev/*
awk '{ for (at = 7; $at != "-"; ) at++; print "mount", $5, $6, $(at + 1) }' /proc/self/mountinfo`

const volumes = [
  { name: 'disk', emptyDir: {} },
  { name: 'memory', emptyDir: { medium: 'Memory' } },
  { name: 'info', downwardAPI: { items: [{ path: 'name', fieldRef: { fieldPath: 'metadata.name' } }] } },
]

/** Returns a view for each container of each pod. Both runtimes are driven by Skedia's kubelet. */
export async function viewsOf(
  runtime: 'skedia' | 'containerd',
  specs: readonly PodSpec[],
): Promise<ContainerView[][]> {
  const node: RealNode = new RealNode<NodeHost>(() =>
    containerd
      ? createCriNodeHost(node.platform, { ...node.machine, endpoint: containerd.socket })
      : createLinuxNodeHost(node.platform, { ...node.machine, runtimeRoot: `${node.dir}/runc` }),
  )
  const containerd = runtime === 'containerd' ? new Containerd(node) : undefined
  try {
    await containerd?.start()
    await addImages(node, containerd)
    await node.start()
    const views: ContainerView[][] = []
    for (const [index, spec] of specs.entries()) views.push(await run(node, `p${index}`, spec))
    return views
  } finally {
    await node.stop()
    await containerd?.kill()
    await node.remove()
  }
}

async function run(node: RealNode, name: string, spec: PodSpec): Promise<ContainerView[]> {
  const containers = spec.containers.map((one) => ({ ...one, ...script(report) }))
  await node.create(name, { ...spec, hostname: 'pod', containers, volumes })
  const { status } = await node.untilPod(
    name,
    'to end',
    (pod) =>
      isPodTerminal(pod) ||
      Boolean(
        pod.status?.containerStatuses?.every(({ state }) => state?.terminated ?? state?.waiting?.message),
      ),
  )
  const views: ContainerView[] = []
  for (const container of containers) {
    const { state } = status?.containerStatuses?.find((one) => one.name === container.name) ?? {}
    const hasRun = state?.terminated && state.terminated.reason !== 'StartError'
    const log = hasRun ? await node.logOf(name, container.name) : '- - - failed to start'
    views.push(
      log
        .trim()
        .split('\n')
        .map((line) => line.split(/\s+/).slice(3).join(' ').trim())
        .sort(),
    )
  }
  await node.deletePod(name, 1)
  return views
}

async function addImages(node: RealNode, containerd: Containerd | undefined): Promise<void> {
  const { platform, machine, dir } = node
  const read = (path: string): Buffer => Buffer.from(platform.files.readBytes(path))
  const libraries = (await node.shell('ldd /bin/cat')).match(/\/\S+/g)
  const text = (name: string, content: string): TarEntry => ({
    type: 'file',
    name,
    body: Buffer.from(content),
  })
  const archive = archiveOf([
    { type: 'file', name: 'bin/busybox', body: read('/bin/busybox') },
    ...['sh', 'cat', 'grep', 'sed', 'env', 'stat', 'awk'].map(
      (name): TarEntry => ({ type: 'symlink', name: `bin/${name}`, target: 'busybox' }),
    ),
    // Use the host's `cat` and its libraries, because BusyBox would drop the privileges of a setuid file.
    ...(libraries ?? []).map((name): TarEntry => ({ type: 'file', name, body: read(name) })),
    { type: 'file', name: 'capable/cat', body: read('/bin/cat'), attribute: 'security.capability' },
    { type: 'file', name: 'setuid/cat', body: read('/bin/cat'), mode: 0o4755 },
    { type: 'directory', name: 'home/app', owner: 1000 },
    { type: 'directory', name: 'target' },
    { type: 'symlink', name: 'link', target: '/target' },
    text('etc/passwd', 'root:x:0:0::/root:/bin/sh\napp:x:1000:1001::/home/app:/bin/sh\n'),
    text('etc/group', 'root:x:0:\nwheel:x:10:root\nstaff:x:50:app\napp:x:1001:\naudio:x:63:root,app\n'),
  ])
  const architecture = machineArchitecture()
  for (const [index, User] of imageUsers.entries()) {
    const path = `${dir}/image-${index}`
    writeImage(path, { name: imageName(index), architecture, archives: [archive], config: { User } })
    await node.shell(`tar -C ${path} -cf ${path}.tar .`)
    if (containerd) await containerd.ctr('images', 'import', `${path}.tar`)
    else await loadImages(platform, { directory: `${machine.rootDir}/images`, architecture }, { path })
  }
}

/** The lines that only containerd's view has, with a minus, and those that only Skedia's has, with a plus. */
export function viewDifferencesOf(theirs: ContainerView, ours: ContainerView): readonly string[] {
  return [
    ...theirs.filter((line) => !ours.includes(line)).map((line) => `- ${line}`),
    ...ours.filter((line) => !theirs.includes(line)).map((line) => `+ ${line}`),
  ]
}

/** The capabilities that containers get by default, and those that the generator adds. */
const commonCapabilities = 0xa80c35fbn

/**
 * Removes the parts of a view that depend on the machine: its devices, kernel features, file systems and rare
 * capabilities.
 */
export function portable(view: ContainerView): ContainerView {
  return view
    .filter(
      (line) => !/^device (?!\/dev\/(null|tty|shm|fd|kmsg) )|^mount \/(proc|sys)\/(?!sys |keys )/.test(line),
    )
    .map((line) =>
      line
        .replace(/^(mount \S+ r[ow])(?:\S*(,noexec))?.*/, '$1$2')
        .replace(/^(device \/dev\/kmsg) .*/, '$1')
        .replace(/(?<= Cap...: )\w+/, (mask) => (BigInt(`0x${mask}`) & commonCapabilities).toString(16)),
    )
}
