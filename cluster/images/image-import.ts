/** Imports images into a cluster with `docker save` or `podman save`. */
import { openImageStore } from '../../kubelet/images/index.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { CliError, describeError } from '../../lib/component/cli-error.ts'
import { fullDiskFixes } from '../../lib/component/disk-fixes.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { isOutOfSpace, loadClusterImages, ociArchitecture } from './image-directory.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import type { Shell } from '../host/shell.ts'

const saveTimeoutMs = 30 * 60_000
/**
 * Saves an image through a pipe, because Docker's snap may not write below a hidden directory such as
 * ~/.local, even through an inherited file descriptor. The script prints the exit code of `save`, because a
 * pipeline returns only the exit code of its last command.
 */
const saveThroughPipe = '{ "$0" save -- "$1"; echo "exit $?" >&2; } | cat >"$2"'

/** Uses the first of `programs` that has the image. @throws CliError with each program's error */
export async function importImage(
  platform: Platform,
  shell: Shell,
  found: FoundCluster,
  { name, programs }: { readonly name: string; readonly programs: readonly string[] },
): Promise<readonly string[]> {
  const config = { directory: clusterPaths(found.dir).images, architecture: ociArchitecture(shell) }
  const path = openImageStore(platform, config).temporaryPath()
  const failures: string[] = []
  for (const command of programs) {
    try {
      const { stderr } = await platform.processes.run({
        command: 'sh',
        args: ['-c', saveThroughPipe, command, name, path],
        timeoutMs: saveTimeoutMs,
      })
      const [, message = '', code] = /^(.*)exit (\d+)\n$/s.exec(stderr) ?? []
      if (code === '127') throw new Error(`${command} is not installed`)
      if (code !== '0') throw new Error(`${command} save failed: ${message.trim()}`)
      return await loadClusterImages(platform, shell, found, { path, name })
    } catch (error) {
      if (isOutOfSpace(error))
        throw new CliError({
          code: 'E_IMAGE',
          message: `cannot import ${name} from ${command}`,
          found: describeError(error),
          fixes: fullDiskFixes(found.dir),
          cause: error,
        })
      failures.push(describeError(error))
    } finally {
      platform.files.remove(path)
    }
  }
  throw new CliError({
    code: 'E_IMAGE',
    message: `cannot import ${name} from ${programs.join(' or ')}`,
    found: failures.join('; '),
    fixes: [
      ...programs.map((program) => ({ command: `${program} images`, why: 'list its images' })),
      { command: 'skedia image load image.tar', why: 'load an archive instead' },
    ],
  })
}
