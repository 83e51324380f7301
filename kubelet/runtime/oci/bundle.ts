/**
 * A container's OCI bundle on disk: the image's layers below a writable one, and `config.json`. The layers
 * are only read; what the container writes goes into `upper`, which is thrown away at its end.
 */
import type { Files } from '../../../platform/files.ts'
import type { Processes } from '../../../platform/processes.ts'
import type { ContainerMount, ContainerSpec } from '../oci-runtime.ts'
import { capabilitiesOf, type NodeRights } from './capabilities.ts'
import type { Cgroups } from './cgroups.ts'
import { configJson } from './config-json.ts'
import { writeJson } from './container-directory.ts'
import { grantedDevices, hostDevices } from './host-devices.ts'
import { resolveUser } from './image-user.ts'
import { type OpenedPath, openInside } from './open-inside.ts'
import { seccompDirsOf, seccompOf } from './seccomp.ts'

export interface BundlePlatform {
  readonly files: Files
  readonly processes: Processes
  readonly cgroups: Cgroups
  readonly rights: NodeRights
  readonly rootDir: string
  readonly architecture: string
}

const mountTimeoutMs = 120_000
const accountsBytesMax = 1_000_000

/**
 * Fills `directory`. Gives what the node cannot do as it was asked, in sentences for events.
 * @throws Error when a user is not in the image or a mount fails
 */
export async function makeBundle(
  platform: BundlePlatform,
  spec: ContainerSpec,
  place: { readonly directory: string; readonly cgroupsPath: string },
): Promise<readonly string[]> {
  const { files, cgroups, rights } = platform
  const { directory, cgroupsPath } = place
  if (spec.cdiDevices.length > 0)
    throw new Error(
      `a device plugin asks for the CDI device ${spec.cdiDevices[0]}, which needs a CRI runtime; have the plugin name device files`,
    )
  const hugePageLimits = spec.hugePageLimits.length > 0 && cgroups.has('hugetlb') ? spec.hugePageLimits : []
  for (const name of ['upper', 'work', 'rootfs']) files.makeDirectory(`${directory}/${name}`)
  const rootfs = await mountRoot(platform.processes, spec, directory)
  const user = resolveUser({
    user: spec.user,
    group: spec.group,
    supplementalGroups: spec.supplementalGroups,
    isStrict: spec.hasStrictGroups,
    passwd: imageText(rootfs, 'etc/passwd'),
    groups: imageText(rootfs, 'etc/group'),
  })
  const terminationFile = `${directory}/termination`
  files.write(terminationFile, '', { mode: 0o666 })
  files.chmod(terminationFile, 0o666)
  if (spec.hasStdin) files.makeFifo(`${directory}/stdin`)
  const imageVolumes = await makeImageVolumes(platform, spec, directory)
  const { granted, missing } = capabilitiesOf(spec.security, rights.capabilities)
  const wantedScore = spec.resources.oomScoreAdj
  const oomScoreAdj = Math.max(wantedScore, rights.oomScoreAdjMin)
  const config = configJson(
    { ...spec, mounts: [...spec.mounts, ...imageVolumes], hugePageLimits },
    {
      rootfs,
      cgroupsPath,
      cgroupVersion: cgroups.version,
      user,
      terminationFile,
      hasSharedMemoryMount: spec.mounts.some((mount) => mount.destination === '/dev/shm'),
      capabilities: granted,
      devices: [
        ...(spec.security.isPrivileged ? hostDevices('/dev') : []),
        ...spec.devices.flatMap(grantedDevices),
      ],
      oomScoreAdj,
      seccomp: seccompOf(
        files,
        seccompDirsOf(platform.rootDir),
        spec.security,
        granted,
        platform.architecture,
      ),
    },
  )
  writeJson(files, `${directory}/config.json`, config)
  return [
    ...(missing.length === 0
      ? []
      : [`the node's root has no ${missing.join(', ')}: the container runs without`]),
    ...(oomScoreAdj === wantedScore
      ? []
      : [
          `the node's root may not lower the out-of-memory score (no CAP_SYS_RESOURCE): it is ${oomScoreAdj} instead of ${wantedScore}`,
        ]),
    ...(hugePageLimits.length === 0 && spec.hugePageLimits.some(({ limit }) => limit > 0)
      ? ['the node has no hugetlb controller: huge pages are limited in volumes alone']
      : []),
    ...(spec.security.appArmor === 'runtime-default'
      ? ['the node has no default AppArmor profile: the container runs without one']
      : []),
  ]
}

/** Nothing happens when it is not mounted. */
export async function unmountRoot(
  { files, processes }: Pick<BundlePlatform, 'files' | 'processes'>,
  directory: string,
): Promise<void> {
  const rootfs = `${directory}/rootfs`
  if (!files.exists(rootfs)) return
  await processes.run({
    command: 'umount',
    args: ['-l', rootfs],
    timeoutMs: mountTimeoutMs,
    allowFailure: true,
  })
}

async function mountRoot(processes: Processes, spec: ContainerSpec, directory: string): Promise<string> {
  const rootfs = `${directory}/rootfs`
  // The kernel takes the highest layer first, and at most a page of options: hence the short names.
  const [top = ''] = spec.layers
  const parent = top.slice(0, top.lastIndexOf('/'))
  const names = spec.layers.map((layer) =>
    layer.startsWith(`${parent}/`) ? layer.slice(parent.length + 1) : layer,
  )
  const lower = names.reverse().join(':')
  const data = `lowerdir=${lower},upperdir=${directory}/upper,workdir=${directory}/work`
  await processes.run({
    command: 'mount',
    args: ['-t', 'overlay', `skedia-${spec.id.slice(0, 12)}`, '-o', data, rootfs],
    cwd: parent,
    timeoutMs: mountTimeoutMs,
  })
  return rootfs
}

/** Each starts with what the image has at its place, owner and mode included. */
async function makeImageVolumes(
  { files, processes }: BundlePlatform,
  spec: ContainerSpec,
  directory: string,
): Promise<readonly ContainerMount[]> {
  const mounts: ContainerMount[] = []
  for (const [index, destination] of spec.imageVolumes.entries()) {
    const source = `${directory}/volumes/${index}`
    files.makeDirectory(source)
    const original = openOrNothing(`${directory}/rootfs`, destination)
    if (original?.type === 'directory') {
      const args = ['--archive', '--no-target-directory', '--', `${original.path}/.`, source]
      await processes.run({ command: 'cp', args, timeoutMs: mountTimeoutMs }).finally(original.close)
    } else original?.close()
    mounts.push({ type: 'bind', source, destination, isReadOnly: false })
  }
  return mounts
}

function openOrNothing(rootfs: string, path: string): OpenedPath | undefined {
  try {
    return openInside(rootfs, path, { makesMissing: false, outward: 'rebase' })
  } catch {
    return undefined
  }
}

/**
 * A small file of the image, its links followed as the container would follow them; empty when there is none.
 */
function imageText(rootfs: string, path: string): string {
  const opened = openOrNothing(rootfs, path)
  try {
    return opened?.readText(accountsBytesMax) ?? ''
  } finally {
    opened?.close()
  }
}
