/** An ext4 file system in a sparse file, which can be filled without harm to the machine. Needs root. */
import type { Platform } from '../../platform/platform.ts'

export interface SmallDisk {
  /** Takes all free space. @returns the function that gives it back */
  fill(): Promise<() => void>
  unmount(): Promise<unknown>
}

/** Room for etcd's two preallocated segments of 64 MB. */
const size = '320M'
const timeoutMs = 60_000

/** Mounts a new one at `directory`; its image lies beside it. @throws ProcessError */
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
      // It fails for lack of space, and ext4 lets the file keep all that there was.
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
