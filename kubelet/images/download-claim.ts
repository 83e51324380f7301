/**
 * Lets the kubelets that share an image store coordinate, so that only the first one downloads a layer. A
 * kubelet claims a layer by creating the file `<owner>-<hex>.claim`. Claims are only an optimization, because
 * two downloads of one layer do no harm.
 */
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { isAbandoned, ownPrefix } from './temporaries.ts'

type ClaimPlatform = Pick<Platform, 'clock' | 'files' | 'processes'>

const pollMs = 200
const renewMs = 5_000
/** A kubelet that is paused must not block the others. */
const expiryMs = 60_000

/**
 * Runs `work` when no other process has claimed `hex`. Calls for one `hex` in one process must not overlap.
 */
export async function withClaim(
  platform: ClaimPlatform,
  {
    directory,
    hex,
    signal,
  }: { readonly directory: string; readonly hex: string; readonly signal: AbortSignal },
  work: () => Promise<void>,
): Promise<void> {
  const { clock, files, processes } = platform
  const own = `${directory}/${ownPrefix(processes)}${hex}.claim`
  const renew = (): void => {
    timer = clock.setTimer(renewMs, renew)
    try {
      if (files.exists(own)) files.write(own, '.', { append: true })
    } catch {
      // The disk is full, which the download reports.
    }
  }
  let timer = clock.setTimer(renewMs, renew)
  try {
    for (;;) {
      files.write(own, '.', { append: true })
      const rivals = claimants(platform, directory, hex).filter((pid) => pid !== processes.pid)
      if (rivals.length === 0) return await work()
      // If two processes claim the layer at the same time, the one with the higher pid withdraws its claim.
      if (rivals.some((pid) => pid < processes.pid)) files.remove(own)
      await sleep(clock, pollMs, signal)
    }
  } finally {
    timer.cancel()
    files.remove(own)
  }
}

function claimants(
  { clock, files, processes }: ClaimPlatform,
  directory: string,
  hex: string,
): readonly number[] {
  return files
    .list(directory)
    .filter((name) => name.endsWith(`-${hex}.claim`) && !isAbandoned(processes, name))
    .filter(
      (name) => Math.abs(clock.wallMs() - (files.stat(`${directory}/${name}`)?.modifiedMs ?? 0)) < expiryMs,
    )
    .map((name) => Number.parseInt(name, 10))
}
