/** `skedia image load`, `import` and `ls`: the images that a cluster's nodes share. */

import { CliError, exitCodes } from '../../cluster/messages/cli-error.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import { loadClusterImages, ociArchitecture } from '../../cluster/directory/image-directory.ts'
import { importImage } from '../../cluster/directory/image-import.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { openImageStore } from '../../kubelet/images/index.ts'
import { messageOf } from '../../platform/assert.ts'
import { renderTable } from '../output/table.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from './cluster-flags.ts'

interface ImageFlags extends ClusterFlags {
  readonly tag?: string
  readonly from?: string
  readonly json?: boolean
}

export const image: Subcommand = {
  define: (command, choose) => {
    const load = command
      .command('load')
      .description('load an OCI layout (directory or tar) or a `docker save` archive')
    addClusterFlags(load)
      .argument('<path>', 'the archive or directory')
      .option('--tag <name>', 'name for an image that has none')
      .option('--json', 'print the result as JSON')
      .action((path: string) => choose((shell) => runLoad(shell, load.opts<ImageFlags>(), path)))
    const copy = command.command('import').description("copy images from this machine's docker or podman")
    addClusterFlags(copy)
      .argument('<image...>', 'image names, such as myapp:dev')
      .option('--from <program>', 'where to import from (default: docker, then podman)')
      .option('--json', 'print the result as JSON')
      .action((names: string[]) => choose((shell) => runImport(shell, copy.opts<ImageFlags>(), names)))
    const list = command.command('ls').description("list the cluster's images")
    addClusterFlags(list)
      .option('--json', 'print the result as JSON')
      .action(() => choose((shell) => runList(shell, list.opts<ImageFlags>())))
  },
}

async function runLoad(shell: Shell, flags: ImageFlags, path: string): Promise<number> {
  const { platform, found } = openCluster(shell, flags)
  if (!needsImages(shell, flags)) return exitCodes.ok
  const absolute = path.startsWith('/') ? path : `${shell.cwd}/${path}`
  try {
    const images = await loadClusterImages(platform, shell, found, {
      path: absolute,
      ...(flags.tag ? { name: flags.tag } : {}),
    })
    printLoaded(shell, flags, images)
    return exitCodes.ok
  } catch (error) {
    throw new CliError({
      code: 'E_IMAGE',
      message: `cannot load images from ${absolute}`,
      found: messageOf(error).replace(`cannot load ${absolute}: `, ''),
      fixes: [{ command: 'skedia image import NAME', why: 'import from docker or podman instead' }],
      cause: error,
    })
  }
}

async function runImport(shell: Shell, flags: ImageFlags, names: readonly string[]): Promise<number> {
  const { platform, found } = openCluster(shell, flags)
  if (!needsImages(shell, flags)) return exitCodes.ok
  const programs = flags.from === undefined ? ['docker', 'podman'] : [flags.from]
  const images: string[] = []
  for (const name of names) images.push(...(await importImage(platform, shell, found, { name, programs })))
  printLoaded(shell, flags, images)
  return exitCodes.ok
}

/** Only Linux runs containers. Elsewhere, a script that loads its images must still be able to go on. */
function needsImages(shell: Shell, flags: ImageFlags): boolean {
  if (shell.platform.startsWith('linux ')) return true
  shell.stderr.write(' · nothing was loaded: pods are simulated on this system, and need no image\n')
  printLoaded(shell, flags, [])
  return false
}

function printLoaded(shell: Shell, flags: ImageFlags, names: readonly string[]): void {
  shell.stdout.write(
    flags.json
      ? `${JSON.stringify({ v: 1, images: names })}\n`
      : names.map((name) => ` ✓ ${name}\n`).join(''),
  )
}

async function runList(shell: Shell, flags: ImageFlags): Promise<number> {
  const { platform, found } = openCluster(shell, flags)
  const store = openImageStore(platform, {
    directory: clusterPaths(found.dir).images,
    architecture: ociArchitecture(shell),
  })
  const images = await store.list()
  if (flags.json) {
    const rows = images.map(({ id, names, sizeBytes }) => ({ id, names, sizeBytes }))
    shell.stdout.write(`${JSON.stringify({ v: 1, images: rows })}\n`)
    return exitCodes.ok
  }
  const rows = images.flatMap((one) =>
    one.names.map((name) => [
      name,
      one.id.replace('sha256:', '').slice(0, 12),
      `${(one.sizeBytes / 1e6).toFixed(1)} MB`,
    ]),
  )
  shell.stdout.write(renderTable([['image', 'id', 'size'], ...rows]))
  return exitCodes.ok
}
