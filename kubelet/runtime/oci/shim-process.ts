/** Signals a container's shim. A shim is identified by its pid and start time, because pids are reused. */
import { sleep } from '../../../platform/clock.ts'
import type { Platform } from '../../../platform/platform.ts'
import type { Processes } from '../../../platform/processes.ts'
import { readJson, type StoredProcess } from './container-directory.ts'

type ShimIdentity = Pick<StoredProcess, 'shimPid' | 'shimStartTicks'>

const exitTimeoutMs = 10_000
const pollMs = 10

export function isShimAlive(processes: Processes, shim: ShimIdentity): boolean {
  return processes.find(shim.shimPid)?.startTicks === shim.shimStartTicks
}

export function signalShim(processes: Processes, shim: ShimIdentity, signal: string): void {
  if (isShimAlive(processes, shim)) processes.kill(shim.shimPid, signal)
}

/**
 * Kills the shim of the container in `bundle`, and any `runc create` in its process group.
 * @throws Error if it does not exit
 */
export async function killShim(
  { clock, files, processes }: Pick<Platform, 'clock' | 'files' | 'processes'>,
  bundle: string,
): Promise<void> {
  const shim =
    readJson<ShimIdentity>(files, `${bundle}/process.json`) ??
    readJson<ShimIdentity>(files, `${bundle}/shim.json`)
  if (shim === undefined) return
  const deadlineMs = clock.monotonicMs() + exitTimeoutMs
  while (isShimAlive(processes, shim)) {
    if (clock.monotonicMs() > deadlineMs) throw new Error(`shim ${shim.shimPid} did not exit after SIGKILL`)
    processes.kill(-shim.shimPid, 'SIGKILL')
    await sleep(clock, pollMs)
  }
}
