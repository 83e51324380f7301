/** Starts and signals shims. A shim is identified by its pid and start time, because pids are reused. */
import { sleep } from '../../../lib/platform/clock.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { Processes } from '../../../lib/platform/processes.ts'
import { readState } from '../../state/state-files.ts'
import type { StoredProcess } from './container-directory.ts'
import { runtimeTimeoutMs } from './runc.ts'
import { createFailure, type ShimOptions, shimArguments } from './shim.ts'

type ShimIdentity = Pick<StoredProcess, 'shimPid' | 'shimStartTicks'>

const exitTimeoutMs = 10_000
const pollMs = 10

/**
 * Starts a shim, which creates the container. The container's process waits for `runc start`.
 * @throws Error with the runtime's message
 */
export async function startShim(processes: Processes, options: ShimOptions): Promise<StoredProcess> {
  const args = shimArguments(options)
  const result = await processes.run({
    command: 'perl',
    args,
    timeoutMs: runtimeTimeoutMs,
    allowFailure: true,
  })
  const [pid, shimPid] = /^ok (\d+) (\d+)/.exec(result.stdout)?.slice(1).map(Number) ?? []
  if (pid === undefined || shimPid === undefined)
    throw new Error(createFailure(result.stderr || `exit ${result.code}`))
  const ticks = (id: number): number => processes.find(id)?.startTicks ?? 0
  return { pid, pidStartTicks: ticks(pid), shimPid, shimStartTicks: ticks(shimPid) }
}

export function isShimAlive(processes: Processes, shim: ShimIdentity): boolean {
  return processes.find(shim.shimPid)?.startTicks === shim.shimStartTicks
}

/** The pid of the shim of the container in `bundle`, if it is running. */
export function runningShimOf(
  { files, processes }: Pick<Platform, 'files' | 'processes'>,
  bundle: string,
): number | undefined {
  const shim = readState<ShimIdentity>(files, `${bundle}/shim.json`)
  return shim && isShimAlive(processes, shim) ? shim.shimPid : undefined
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
    readState<ShimIdentity>(files, `${bundle}/process.json`) ??
    readState<ShimIdentity>(files, `${bundle}/shim.json`)
  if (shim === undefined) return
  const deadlineMs = clock.monotonicMs() + exitTimeoutMs
  while (isShimAlive(processes, shim)) {
    if (clock.monotonicMs() > deadlineMs) throw new Error(`shim ${shim.shimPid} did not exit after SIGKILL`)
    processes.kill(-shim.shimPid, 'SIGKILL')
    await sleep(clock, pollMs)
  }
}
