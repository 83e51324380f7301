/**
 * Builds a container's OCI bundle: an overlayfs root filesystem and `config.json`. The image layers are
 * read-only. Writes go to `upper`, which is deleted when the container exits.
 */
import type { Files } from '../../../lib/platform/files.ts'
import type { Processes } from '../../../lib/platform/processes.ts'
import { isInUserNamespace } from '../../../lib/platform/host/user-namespace.ts'
import type { ContainerMount, ContainerSpec, ResolvedUser } from '../oci-runtime.ts'
import { capabilitiesOf, type NodePrivileges } from './capabilities.ts'
import type { Cgroups } from './cgroups.ts'
import { configJson } from './config-json.ts'
import { writeJson } from './container-directory.ts'
import { grantedDevices, hostDevices } from './host-devices.ts'
import { resolveUser } from './image-user.ts'
import { type OpenedPath, openInside } from './open-inside.ts'
import { adaptForRootless } from './rootless.ts'
import { seccompDirsOf, seccompOf } from './seccomp.ts'
import { type MountedContainer, writeLauncher } from './user-namespace.ts'

export interface BundlePlatform {
  readonly files: Files
  readonly processes: Processes
  readonly cgroups: Cgroups
  readonly privileges: NodePrivileges
  readonly rootDir: string
  readonly architecture: string
}

const mountTimeoutMs = 120_000
const accountsBytesMax = 1_000_000

interface Bundle {
  readonly user: ResolvedUser
  /** Settings that the node cannot honor. */
  readonly warnings: readonly string[]
}

/**
 * Creates the bundle in `directory`.
 * @throws Error if the user does not exist in the image or a mount fails
 */
export async function makeBundle(
  platform: BundlePlatform,
  spec: ContainerSpec,
  paths: { readonly directory: string; readonly cgroupsPath: string },
): Promise<Bundle> {
  const { files, cgroups, privileges, rootDir, architecture } = platform
  const { directory, cgroupsPath } = paths
  const hugePageLimits = spec.hugePageLimits.length > 0 && cgroups.has('hugetlb') ? spec.hugePageLimits : []
  for (const name of ['upper', 'work', 'rootfs']) files.makeDirectory(`${directory}/${name}`)
  const rootfs = await mountRoot(platform, spec, directory)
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
  const { granted, missing } = capabilitiesOf(spec.security, privileges.capabilities)
  const oomScoreAdj = Math.max(spec.resources.oomScoreAdj, privileges.oomScoreAdjMin)
  const mounted = await adaptToUserNamespace(platform, directory, {
    spec: { ...spec, mounts: [...spec.mounts, ...imageVolumes], hugePageLimits },
    rootfs,
    terminationFile,
  })
  const config = configJson(mounted.spec, {
    rootfs: mounted.rootfs,
    cgroupsPath,
    cgroupVersion: cgroups.version,
    missingControllers: cgroups.missing,
    user,
    terminationFile: mounted.terminationFile,
    hasSharedMemoryMount: spec.mounts.some((mount) => mount.destination === '/dev/shm'),
    capabilities: granted,
    devices: [
      ...(spec.security.isPrivileged ? hostDevices('/dev') : []),
      ...spec.devices.flatMap(grantedDevices),
    ],
    oomScoreAdj,
    seccomp: seccompOf(files, seccompDirsOf(rootDir), spec.security, granted, architecture),
  })
  writeJson(files, `${directory}/config.json`, config)
  const warnings = warningsOf(spec, { missing, oomScoreAdj, hasHugePageLimits: hugePageLimits.length > 0 })
  return { user, warnings }
}

async function adaptToUserNamespace(
  platform: BundlePlatform,
  directory: string,
  container: MountedContainer,
): Promise<MountedContainer> {
  const { id, namespaces } = container.spec
  if (namespaces.user === undefined)
    return { ...container, spec: adaptForRootless(platform.files, container.spec) }
  // Unmount the root file system, because the launcher mounts it again with the pod's ID mapping.
  await platform.processes.run({ command: 'umount', args: [container.rootfs], timeoutMs: mountTimeoutMs })
  return writeLauncher(platform, container, {
    directory,
    rootMountName: rootMountNameOf(id),
    user: namespaces.user,
  })
}

function warningsOf(
  spec: ContainerSpec,
  applied: {
    readonly missing: readonly string[]
    readonly oomScoreAdj: number
    readonly hasHugePageLimits: boolean
  },
): readonly string[] {
  const { missing, oomScoreAdj, hasHugePageLimits } = applied
  const warnings: string[] = []
  if (missing.length > 0)
    warnings.push(`cannot grant capabilities that the kubelet lacks: ${missing.join(', ')}`)
  if (missing.some((name) => name.startsWith('CAP_CAP_')))
    warnings.push('write the names in capabilities.add without the prefix CAP_')
  if (oomScoreAdj !== spec.resources.oomScoreAdj)
    warnings.push(
      `oom_score_adj is ${oomScoreAdj} instead of ${spec.resources.oomScoreAdj} because the kubelet lacks CAP_SYS_RESOURCE`,
    )
  if (!hasHugePageLimits && spec.hugePageLimits.some(({ limit }) => limit > 0))
    warnings.push('the node has no hugetlb controller: huge page limits apply only to volumes')
  if (spec.security.appArmor === 'runtime-default')
    warnings.push('the node has no default AppArmor profile: the container runs unconfined')
  return warnings
}

/** The source that the mount table shows for a container's root file system. */
function rootMountNameOf(id: string): string {
  return `skedia-${id.slice(0, 12)}`
}

async function mountRoot(platform: BundlePlatform, spec: ContainerSpec, directory: string): Promise<string> {
  const target = `${directory}/rootfs`
  const escaped = directory.replace(/[,:\\]/g, '\\$&')
  const options = `upperdir=${escaped}/upper,workdir=${escaped}/work`
  await mountOverlay(platform, { source: rootMountNameOf(spec.id), layers: spec.layers, options, target })
  return target
}

/** `layers` are listed lowest first. */
export async function mountOverlay(
  { files, processes }: Pick<BundlePlatform, 'files' | 'processes'>,
  {
    source,
    layers,
    options,
    target,
  }: Readonly<Record<'source' | 'options' | 'target', string> & { layers: readonly string[] }>,
): Promise<void> {
  // overlayfs lists the top layer first. Mount options must fit in one page, so the paths are relative.
  const top = layers.at(-1) ?? ''
  const parent = top.slice(0, top.lastIndexOf('/'))
  const names = layers.map((layer) =>
    layer.startsWith(`${parent}/`) ? layer.slice(parent.length + 1) : layer,
  )
  // overlayfs rejects a repeated layer. The topmost occurrence shadows the others anyway.
  const lower = [...new Set(names.reverse())].join(':')
  // Only the host's root may use the default `trusted.overlay.*` attributes.
  const data = `lowerdir=${lower},${options}${isInUserNamespace(files) ? ',userxattr' : ''}`
  await processes.run({
    // util-linux 2.39 and later default to fsconfig(2), which limits an option to 256 bytes.
    command: 'env',
    args: ['LIBMOUNT_FORCE_MOUNT2=always', 'mount', '-t', 'overlay', source, '-o', data, target],
    cwd: parent,
    timeoutMs: mountTimeoutMs,
  })
}

/** Each volume starts as a copy of the image's directory, including ownership and modes. */
async function makeImageVolumes(
  { files, processes }: BundlePlatform,
  spec: ContainerSpec,
  directory: string,
): Promise<readonly ContainerMount[]> {
  const mounts: ContainerMount[] = []
  // tar is used because cp(1) has no portable way to copy a directory that is known only by its descriptor.
  const archive = `${directory}/volume.tar`
  const flags = ['--file', archive, '--numeric-owner', '--xattrs', '--xattrs-include=*', '--sparse', '.']
  const tar = (mode: string, cwd: string) =>
    processes.run({ command: 'tar', args: [mode, ...flags], cwd, timeoutMs: mountTimeoutMs })
  for (const [index, destination] of spec.imageVolumes.entries()) {
    const source = `${directory}/volumes/${index}`
    files.makeDirectory(source)
    const original = tryOpen(`${directory}/rootfs`, destination)
    if (original?.type === 'directory') {
      await tar('--create', original.path).finally(original.close)
      await tar('--extract', source)
      files.remove(archive)
    } else {
      original?.close()
    }
    mounts.push({ type: 'bind', source, destination, isReadOnly: false })
  }
  return mounts
}

function tryOpen(rootfs: string, path: string): OpenedPath | undefined {
  try {
    return openInside(rootfs, path, { createsMissing: false, onEscape: 'rebase' })
  } catch {
    return undefined
  }
}

/** Reads a small file from the image, resolving symlinks within it. Returns '' if the file is missing. */
function imageText(rootfs: string, path: string): string {
  const opened = tryOpen(rootfs, path)
  try {
    return opened?.readText(accountsBytesMax) ?? ''
  } finally {
    opened?.close()
  }
}
