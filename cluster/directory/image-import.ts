/** Imports images into a cluster with `docker save` or `podman save`. */
import { openImageStore } from '../../kubelet/images/index.ts'
import type { Platform } from '../../platform/platform.ts'
import { ProcessError } from '../../platform/processes.ts'
import { CliError, describeError } from '../messages/cli-error.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { loadClusterImages, ociArchitecture } from './image-directory.ts'
import type { FoundCluster } from './location.ts'
import type { Shell } from '../host/shell.ts'

const saveTimeoutMs = 30 * 60_000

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
      await platform.processes.run({
        command,
        args: ['save', '-o', path, '--', name],
        timeoutMs: saveTimeoutMs,
      })
      return await loadClusterImages(platform, shell, found, { path, name })
    } catch (error) {
      const isMissing = error instanceof ProcessError && error.code === 'ENOENT'
      failures.push(isMissing ? `${command} is not installed` : describeError(error))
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
