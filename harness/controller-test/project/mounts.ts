/** Keeps the files of the container's volumes up to date in a directory, as the kubelet does. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path'
import type { Volume } from '../../../lib/api/types.ts'
import { volumeContent, type VolumeSources } from '../../../kubelet/volumes/volume-content.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { removeTree } from '../../../lib/platform/node/remove-tree.ts'
import type { MountPoint } from '../sandbox/root-script.ts'
import type { Project } from './project.ts'

export interface ProjectMount extends MountPoint {
  /** Contents by path within the mount. The path is empty if the mount is a file. */
  files(sources: MountSources): Readonly<Record<string, string | Uint8Array>>
}

export interface MountSources extends VolumeSources {
  /** The files of the ServiceAccount's volume. */
  readonly account: Readonly<Record<string, string>>
}

const accountPath = '/var/run/secrets/kubernetes.io/serviceaccount'
/** controller-runtime's default. */
const certificatePath = '/tmp/k8s-webhook-server/serving-certs'

export function mountsOf({
  workload: { template, container },
  webhookPorts,
  certificateFiles,
}: Project): ProjectMount[] {
  const mounts = (container.volumeMounts ?? [])
    .map(({ name, mountPath, subPath }): ProjectMount | undefined => {
      const volume = template.spec?.volumes?.find((one) => one.name === name)
      const path = normalize(`/${mountPath}/.`)
      if (volume?.configMap || volume?.secret || volume?.projected || volume?.downwardAPI)
        return { path, isFile: Boolean(subPath), files: (sources) => filesOf(volume, sources, subPath) }
      // Other volumes start empty. Skip one at an existing path such as /tmp, where it would hide the user's
      // own files.
      return existsSync(path) && !path.startsWith('/tmp/')
        ? undefined
        : { path, isFile: false, files: () => ({}) }
    })
    .filter(isDefined)
  const defaults: ProjectMount[] = [{ path: accountPath, isFile: false, files: ({ account }) => account }]
  // Mount the default certificate directory. A controller may write its own certificates there, which
  // parallel runs must not share.
  const hasUserFiles = existsSync(certificatePath) && readdirSync(certificatePath).length > 0
  if (webhookPorts.length > 0 || !hasUserFiles)
    defaults.push({ path: certificatePath, isFile: false, files: () => certificateFiles })
  return [...defaults.filter(({ path }) => !mounts.some((mount) => mount.path === path)), ...mounts]
}

function filesOf(volume: Volume, sources: MountSources, subPath = ''): Record<string, Uint8Array> {
  const files = (volumeContent(volume, sources) ?? []).filter(
    ({ path }) => subPath === '' || path === subPath,
  )
  return Object.fromEntries(files.map(({ path, content }) => [subPath === '' ? path : '', content]))
}

/** Empties the mounted directories. They stay in place, because a bind mount follows the inode. */
export function clearMounts(root: string, mounts: readonly ProjectMount[]): void {
  for (const { path } of mounts.filter(({ isFile }) => !isFile))
    for (const name of readdirSync(join(root, path))) {
      const holdsMount = mounts.some((other) => `${other.path}/`.startsWith(`${path}/${name}/`))
      if (!holdsMount) removeTree(join(root, path), name)
    }
}

/** @throws VolumeError that names a missing ConfigMap, Secret or key */
export function writeMount(root: string, mount: ProjectMount, sources: MountSources): void {
  for (const [name, content] of Object.entries(mount.files(sources))) {
    const path = join(root, mount.path, name)
    if (existsSync(path) && readFileSync(path).equals(Buffer.from(content))) continue
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content)
  }
}
