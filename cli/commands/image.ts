/** `skedia image`: the images that a cluster's nodes share. */
import type { Command } from 'commander'
import { humanDuration } from '../../lib/api/meta/time.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import {
  loadImageArchive,
  needsUserNamespace,
  ociArchitecture,
  runImageCommand,
} from '../../cluster/images/image-directory.ts'
import { importImage } from '../../cluster/images/image-import.ts'
import { pruneImages, removeImages } from '../../cluster/images/image-removal.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { type Image, openImageStore } from '../../kubelet/images/index.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { withInputFile } from '../../lib/platform/node/piped-input.ts'
import { renderTable } from '../output/table.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

interface ImageFlags extends ClusterFlags {
  readonly tag?: string
  readonly from?: string
  readonly all?: boolean
  readonly json?: boolean
}

export const image: Subcommand = {
  define: (command, choose) => {
    const child = (name: string, description: string): Command =>
      addClusterFlags(command.command(name).description(description)).option(
        '--json',
        'print the result as JSON',
      )
    const load = child('load', 'load an OCI layout (directory or tar) or a `docker save` archive')
    load
      .argument('<path...>', 'archives or directories; - reads an archive from standard input')
      .option('--tag <name>', 'name for an image that has none')
      .action((paths: string[]) => choose((shell) => runLoad(shell, load.opts<ImageFlags>(), paths)))
    const copy = child('import', "copy images from this machine's docker or podman")
    copy
      .argument('<image...>', 'image names, such as myapp:dev')
      .option('--from <program>', 'where to import from (default: docker, then podman)')
      .action((names: string[]) => choose((shell) => runImport(shell, copy.opts<ImageFlags>(), names)))
    const list = child('ls', "list the cluster's images, newest first")
    list.action(() => choose((shell) => runList(shell, list.opts<ImageFlags>())))
    const remove = child('rm', 'remove images that no pod uses')
    remove
      .argument('<image...>', 'names or ids')
      .action((names: string[]) => choose((shell) => runRemove(shell, remove.opts<ImageFlags>(), names)))
    const prune = child('prune', 'remove unused images that have no name or can be pulled again')
    prune
      .option('--all', 'also remove unused images that were loaded or imported')
      .action(() => choose((shell) => runRemove(shell, prune.opts<ImageFlags>(), undefined)))
  },
}

async function runLoad(shell: Shell, flags: ImageFlags, paths: readonly string[]): Promise<number> {
  if (flags.tag && paths.length > 1)
    throw new CliError({ code: 'E_USAGE', message: '--tag names one image, so it takes one archive' })
  const opened = openSelectedCluster(shell, flags)
  if (!needsImages(shell, flags)) return exitCodes.ok
  const names: string[] = []
  for (const path of paths)
    names.push(...(await withInputFile(path, (file) => loadOne(shell, flags, opened, file))))
  return reportLoaded(shell, flags, names)
}

function loadOne(
  shell: Shell,
  flags: ImageFlags,
  { platform, found }: ReturnType<typeof openSelectedCluster>,
  path: string,
): Promise<readonly string[]> {
  const absolute = path.startsWith('/') ? path : `${shell.cwd}/${path}`
  const archive = { path: absolute, ...(flags.tag ? { name: flags.tag } : {}) }
  return loadImageArchive(platform, shell, found, archive)
}

async function runImport(shell: Shell, flags: ImageFlags, names: readonly string[]): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  if (!needsImages(shell, flags)) return exitCodes.ok
  const programs = flags.from === undefined ? ['docker', 'podman'] : [flags.from]
  const images: string[] = []
  for (const name of names) images.push(...(await importImage(platform, shell, found, { name, programs })))
  return reportLoaded(shell, flags, images)
}

/**
 * Returns true on Linux, the only system that runs containers. Elsewhere it prints a note instead of failing,
 * so that a script which loads images can continue.
 */
function needsImages(shell: Shell, flags: ImageFlags): boolean {
  if (shell.platform.startsWith('linux ')) return true
  shell.stderr.write(' · nothing was loaded: pods are simulated on this system, and need no image\n')
  printNames(shell, flags, [])
  return false
}

async function reportLoaded(shell: Shell, flags: ImageFlags, names: readonly string[]): Promise<number> {
  printNames(shell, flags, names)
  const own = ociArchitecture(shell)
  for (const { names: all, architecture } of await listImages(shell, flags)) {
    const name = all.find((one) => names.includes(one))
    if (name && architecture && architecture !== own)
      shell.stderr.write(
        ` ! ${name} is for ${architecture}, and runs here only under emulation; build it with --platform linux/${own}\n`,
      )
  }
  return exitCodes.ok
}

/** Removes the named images. Without `names`, it prunes the unused ones. */
async function runRemove(
  shell: Shell,
  flags: ImageFlags,
  names: readonly string[] | undefined,
): Promise<number> {
  const site = { ...openSelectedCluster(shell, flags), shell }
  const args = names ? ['rm', '--', ...names] : ['prune', ...(flags.all ? ['--all'] : [])]
  const removed = needsUserNamespace(shell, site.found)
    ? await runImageCommand(site.platform, shell, site.found, args)
    : await (names ? removeImages(site, names) : pruneImages(site, flags.all === true))
  printNames(shell, flags, removed, 'removed ')
  if (removed.length === 0 && !flags.json) shell.stdout.write(' · nothing to remove\n')
  return exitCodes.ok
}

function printNames(shell: Shell, flags: ImageFlags, names: readonly string[], prefix = ''): void {
  shell.stdout.write(
    flags.json
      ? `${JSON.stringify({ v: 1, images: names })}\n`
      : names.map((name) => ` ✓ ${prefix}${name}\n`).join(''),
  )
}

function listImages(shell: Shell, flags: ImageFlags): Promise<readonly Image[]> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const directory = clusterPaths(found.dir).images
  return openImageStore(platform, { directory, architecture: ociArchitecture(shell) }).list()
}

async function runList(shell: Shell, flags: ImageFlags): Promise<number> {
  const images = (await listImages(shell, flags))
    .map(({ id, names, sizeBytes, addedMs = 0 }) => ({ id, names, sizeBytes, addedMs }))
    .sort((one, other) => other.addedMs - one.addedMs)
  if (flags.json) {
    const rows = images.map(({ addedMs, ...row }) => ({ ...row, addedAt: formatTime(addedMs) }))
    shell.stdout.write(`${JSON.stringify({ v: 1, images: rows })}\n`)
    return exitCodes.ok
  }
  const nowMs = openSelectedCluster(shell, flags).platform.clock.wallMs()
  const rows = images.flatMap(({ id, names, sizeBytes, addedMs }) =>
    (names.length > 0 ? names : ['<none>']).map((name) => [
      name,
      id.replace('sha256:', '').slice(0, 12),
      `${(sizeBytes / 1e6).toFixed(1)} MB`,
      humanDuration(nowMs - addedMs),
    ]),
  )
  shell.stdout.write(renderTable([['image', 'id', 'size', 'age'], ...rows]))
  return exitCodes.ok
}
