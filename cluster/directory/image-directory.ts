/** A cluster's images: one store that all of its nodes share. */
import type { Platform } from '../../platform/platform.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import type { FoundCluster } from './location.ts'
import { findStaticBusybox, isStaticExecutable } from '../host/prerequisites.ts'
import { runInUserNamespace } from '../rootless/user-namespace.ts'
import { findVirtualHost, insideVirtualHost } from '../rootless/virtual-host.ts'
import type { Shell } from '../host/shell.ts'

/** The machine's architecture as OCI names it. */
export function ociArchitecture(shell: Shell): string {
  const name = shell.platform.split(' ')[1] ?? 'x64'
  return name === 'x64' ? 'amd64' : name
}

/**
 * Builds `skedia.local/web:1` and `:2` if they are missing. Returns a note if it cannot; a cluster works
 * without them.
 */
export async function ensureSampleImages(
  platform: Platform,
  shell: Shell,
  dir: string,
): Promise<string | undefined> {
  const { images } = clusterPaths(dir)
  const marker = `${images}/.first-images-static`
  if (platform.files.exists(marker)) return undefined
  const busyboxPath = findStaticBusybox(shell, platform.files)
  if (busyboxPath === undefined)
    return 'cannot build skedia.local/web:1 without a static busybox · skedia doctor'
  const { buildWebImages, openImageStore, webImageNames } = await import('../../kubelet/images/index.ts')
  const config = { directory: images, architecture: ociArchitecture(shell) }
  // Earlier releases accepted a dynamically linked busybox, which cannot run in the image.
  const store = openImageStore(platform, config)
  for (const name of webImageNames) {
    const image = await store.find(name)
    const busybox = `${image?.layers[0]}/bin/busybox`
    if (image && platform.files.exists(busybox) && !isStaticExecutable(platform.files, busybox))
      await store.remove(image.id)
  }
  const host = findVirtualHost(platform, dir) ? insideVirtualHost(platform, dir) : platform
  await buildWebImages(host, { ...config, busyboxPath })
  platform.files.write(marker, `${webImageNames.join(' ')}\n`)
  return undefined
}

/** Loads an OCI layout or a docker archive, and returns the names of its images. */
export async function loadClusterImages(
  platform: Platform,
  shell: Shell,
  { cluster, dir }: FoundCluster,
  archive: { readonly path: string; readonly name?: string },
): Promise<readonly string[]> {
  if (!cluster.runtime.rootless || shell.uid === 0) {
    const { loadImages } = await import('../../kubelet/images/index.ts')
    const config = { directory: clusterPaths(dir).images, architecture: ociArchitecture(shell) }
    return (await loadImages(platform, config, archive)).flatMap((image) => image.names)
  }
  // Unpacking sets file owners, which an ordinary user can do only inside a user namespace.
  const args = [
    'image',
    'load',
    archive.path,
    `--dir=${dir}`,
    '--json',
    ...(archive.name ? [`--tag=${archive.name}`] : []),
  ]
  const { stdout, stderr } = await runInUserNamespace(platform, [shell.nodePath, shell.entry, ...args])
  const result: { readonly images?: readonly string[]; readonly found?: string } = JSON.parse(stdout || '{}')
  if (result.images === undefined) throw new Error(result.found ?? stderr)
  return result.images
}
