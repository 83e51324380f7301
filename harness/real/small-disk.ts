/** An ext4 file system in a sparse file, which can be filled without harm to the machine. Needs root. */
import type { Platform } from '../../platform/platform.ts'

export interface SmallDisk {
  /** Uses up all free space. @returns a function that frees it */
  fill(): Promise<() => void>
  unmount(): Promise<unknown>
}

/** Enough for etcd's two preallocated 64 MB segments. */
const size = '320M'
const timeoutMs = 60_000

/** Mounts a new file system at `directory`, with its image next to it. @throws ProcessError */
export async function mountSmallDisk(
  { processes, files }: Pick<Platform, 'processes' | 'files'>,
  directory: string,
): Promise<SmallDisk> {
  const image = `${directory}.img`
  await processes.run({ command: 'mkfs.ext4', args: ['-q', '-m', '0', image, size], timeoutMs })
  await processes.run({ command: 'mount', args: ['-o', 'loop', image, directory], timeoutMs })
  let fills = 0
  return {
    fill: async () => {
      fills += 1
      const ballast = `${directory}/ballast-${fills}`
      // This fails with ENOSPC, but on ext4 the file keeps the blocks that it got.
      await processes.run({
        command: 'fallocate',
        args: ['-l', size, ballast],
        timeoutMs,
        allowFailure: true,
      })
      return () => files.remove(ballast)
    },
    unmount: () => processes.run({ command: 'umount', args: [directory], timeoutMs }),
  }
}
