/** A cluster's images: one store that all of its nodes share. */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { findStaticBusybox, hasHttpd, isStaticExecutable } from '../../lib/platform/host/programs.ts'
import { runInUserNamespace } from '../host/user-namespace.ts'
import { isDiskFull } from '../host/messages/disk-errors.ts'
import { fullDiskFixes } from '../../lib/component/disk-fixes.ts'
import { findVirtualHost, insideVirtualHost } from '../network/rootless/virtual-host.ts'
import { CliError, describeError, type Fix } from '../../lib/component/cli-error.ts'
import type { Shell } from '../host/shell.ts'

/** The machine's architecture as OCI names it. */
export function ociArchitecture(shell: Shell): string {
  const name = shell.platform.split(' ')[1] ?? 'x64'
  return name === 'x64' ? 'amd64' : name
}

/** Exists once the sample images are built. */
export function sampleMarkerOf(dir: string): string {
  return `${clusterPaths(dir).images}/.first-images-static`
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
  const marker = sampleMarkerOf(dir)
  // A power cut can leave the marker empty, and with releases before 0.6.0 the images too.
  if (platform.files.stat(marker)?.sizeBytes) return undefined
  const busyboxPath = findStaticBusybox(platform.files, shell.env)
  if (busyboxPath === undefined)
    return `cannot build skedia.local/web:1 without a static busybox · ${shell.program} doctor`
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
  if (hasHttpd(platform.files, busyboxPath)) return undefined
  return `skedia.local/web:1 cannot serve HTTP, because ${busyboxPath} lacks httpd`
}

/** The work of `skedia image load`. @throws CliError */
export function loadImageArchive(
  platform: Platform,
  shell: Shell,
  found: FoundCluster,
  archive: { readonly path: string; readonly name?: string },
): Promise<readonly string[]> {
  return loadClusterImages(platform, shell, found, archive).catch((error: unknown) => {
    throw new CliError({
      code: 'E_IMAGE',
      message: `cannot load images from ${archive.path}`,
      found: error instanceof CliError ? error.found : messageOf(error),
      fixes: isOutOfSpace(error)
        ? fullDiskFixes(found.dir)
        : [{ command: 'skedia image import NAME', why: 'import from docker or podman instead' }],
      cause: error,
    })
  })
}

/** Archives are written and unpacked by other programs, which pass on only the text of their errors. */
export function isOutOfSpace(error: unknown): boolean {
  return isDiskFull(error) || /no space left|disk quota exceeded|ENOSPC/i.test(describeError(error))
}

/** Loads an OCI layout or a docker archive, and returns the names of its images. */
export async function loadClusterImages(
  platform: Platform,
  shell: Shell,
  found: FoundCluster,
  archive: { readonly path: string; readonly name?: string },
): Promise<readonly string[]> {
  if (needsUserNamespace(shell, found))
    return runImageCommand(platform, shell, found, [
      'load',
      archive.path,
      ...(archive.name ? [`--tag=${archive.name}`] : []),
    ])
  const { loadImages } = await import('../../kubelet/images/index.ts')
  const config = { directory: clusterPaths(found.dir).images, architecture: ociArchitecture(shell) }
  return (await loadImages(platform, config, archive)).flatMap((image) => image.names)
}

/** Layers contain files of many owners, which an ordinary user can change only inside a user namespace. */
export function needsUserNamespace({ uid }: Shell, { cluster }: FoundCluster): boolean {
  return cluster.runtime.rootless === true && uid !== 0
}

/** Runs `skedia image` in a user namespace, and returns the names that it prints. @throws CliError */
export async function runImageCommand(
  platform: Platform,
  shell: Shell,
  { dir }: FoundCluster,
  [subcommand = '', ...args]: readonly string[],
): Promise<readonly string[]> {
  const command = [
    shell.nodePath,
    shell.entry,
    'image',
    subcommand,
    `--dir=${dir}`,
    '--json',
    ...args,
  ] as const
  // Only the virtual host shows which layers are mounted.
  const { stdout, stderr } =
    subcommand !== 'load' && findVirtualHost(platform, dir)
      ? await insideVirtualHost(platform, dir).processes.run({
          command: shell.nodePath,
          args: command.slice(1),
          timeoutMs: 30 * 60_000,
          allowFailure: true,
        })
      : await runInUserNamespace(platform, command)
  const result: {
    readonly images?: readonly string[]
    readonly message?: string
    readonly found?: string
    readonly fix?: readonly Fix[]
  } = JSON.parse(stdout || '{}')
  const { images, message = `skedia image ${subcommand} failed`, found = stderr, fix = [] } = result
  if (images === undefined) throw new CliError({ code: 'E_IMAGE', message, found, fixes: fix })
  return images
}
