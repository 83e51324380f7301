/** A cluster's images: one store that all of its nodes share. */
import type { Platform } from '../platform/platform.ts'
import { clusterPaths } from './cluster-file.ts'
import type { Shell } from './shell.ts'

/** The machine's architecture as OCI names it. */
export function ociArchitecture(shell: Shell): string {
  const name = shell.platform.split(' ')[1] ?? 'x64'
  return name === 'x64' ? 'amd64' : name
}

/**
 * Makes `skedia.local/web:1` and `:2` where they are missing. Gives what stood in the way, fit for a note;
 * a cluster without them is a cluster all the same.
 */
export async function ensureFirstImages(
  platform: Platform,
  shell: Shell,
  dir: string,
): Promise<string | undefined> {
  const { images } = clusterPaths(dir)
  const marker = `${images}/.first-images`
  if (platform.files.exists(marker)) return undefined
  const busybox = ['/bin/busybox', '/usr/bin/busybox'].find((path) => platform.files.exists(path))
  if (busybox === undefined)
    return 'skedia.local/web:1 is not there, because busybox is missing (apt-get install busybox-static)'
  const { buildWebImages } = await import('../kubelet/images/index.ts')
  await buildWebImages(platform, {
    directory: images,
    architecture: ociArchitecture(shell),
    busyboxPath: busybox,
  })
  platform.files.write(marker, 'skedia.local/web:1 skedia.local/web:2\n')
  return undefined
}
